package pop

import "context"

// HasRecords reports whether there is POP state for a master to load.
func (e *Engine) HasRecords() bool { return e.used() }

// OffsetRemover removes a group's consumer offsets for the deletion whose record ends at End (group.Progress). It keeps the
// offsets of the positions that were created after that deletion, which would otherwise be dropped with them.
type OffsetRemover struct {
	Engine *Engine
	End    int64
}

// RemoveGroup implements group.Progress.
func (p OffsetRemover) RemoveGroup(name string) {
	s := p.Engine.current.Load()
	if s == nil {
		p.Engine.Offsets.RemoveGroup(name)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Offsets.RemoveGroup(name)
	for _, q := range s.queues {
		if q.Group == name && q.after >= p.End {
			s.overwriteOffset(q)
		}
	}
}

// Persist implements extension.Persister.
func (p OffsetRemover) Persist() error { return p.Engine.Offsets.Persist() }

// AwaitState waits until a master that has POP records has loaded them. ForgetTopic does not reach a load in progress.
func (e *Engine) AwaitState(ctx context.Context) error {
	_, err := e.administered(ctx)
	return err
}

package topic

import (
	"context"
	"maps"
	"slices"

	"github.com/quorate/quorate/internal/broker/core/tombstone"
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/message/names"
)

// DeletionLog orders the deletions of topics against the CommitLog.
type DeletionLog interface {
	// DeleteTopic returns once the topic and its dependents are deleted.
	DeleteTopic(ctx context.Context, name string) error
	// AwaitTopic waits for a deletion that is in progress.
	AwaitTopic(ctx context.Context, name string) error
	// Applied returns a CommitLog offset up to which the topic and group tables reflect every deletion.
	Applied() (int64, error)
	// MayHide fails while a replica would ignore a maximum age.
	MayHide() error
}

// Recreations is told before deleted topics are created again, and can refuse that.
type Recreations interface {
	Recreate(topics []Config) error
}

// SetRecreations must precede concurrent use of the table.
func (t *Table) SetRecreations(r Recreations) { t.recreations = r }

// Tombstones names the topics that accept no writes because of a deletion.
func (t *Table) Tombstones() *tombstone.Set { return &t.tombstones }

// publishDeleted requires the turn. The broker writes to its internal topics whether or not the table has them.
func (t *Table) publishDeleted() {
	deleted := map[string]bool{}
	for name := range t.state.Deleted {
		if t.state.Topics[name] == nil && !names.Is(name, names.Internal) {
			deleted[name] = true
		}
	}
	t.tombstones.SetDeleted(deleted)
}

func (s *Snapshot) marked(name string) bool {
	_, marked := s.Deleted[name]
	return marked
}

// recordRecreations requires the turn.
func (t *Table) recordRecreations(e *edit) error {
	if t.recreations == nil || e.adopted || e.replayed {
		return nil
	}
	var again []Config
	for _, name := range e.topics.Keys() {
		if c := e.topics.Get(name); c != nil && t.state.Topics[name] == nil && t.tombstones.Check(name) != nil {
			again = append(again, *c)
		}
	}
	if len(again) == 0 {
		return nil
	}
	return t.recreations.Recreate(again)
}

// Recreate applies the record of a re-creation, which ends at a CommitLog offset. Later deletions and updates stay.
func (t *Table) Recreate(cs []Config, end int64) error {
	return t.change(func(e *edit) error {
		e.replayed = true
		e.ensure(slices.DeleteFunc(slices.Clone(cs), func(c Config) bool { return e.deleted.Get(c.Name) >= end }))
		return nil
	})
}

// Restore creates those of the topics that are missing and were not deleted.
func (t *Table) Restore(cs []Config) error {
	return t.change(func(e *edit) error {
		e.ensure(slices.DeleteFunc(slices.Clone(cs), func(c Config) bool { return t.tombstones.Check(c.Name) != nil }))
		return nil
	})
}

// Apply carries out the deletion whose record ends at a CommitLog offset, and reports whether it did: one that was complete
// before leaves a topic of the same name alone. Nothing may be written to the topic meanwhile.
func (c *Copy) Apply(name string, end int64) (applied bool, err error) {
	t := c.Table
	t.turn <- struct{}{}
	defer func() { <-t.turn }()
	e := t.begin()
	if done := e.deleted.Get(name); done > end || done == end && e.topics.Get(name) != nil {
		return false, nil
	}
	// The topic goes before its offsets, or consumers would start over. The mark comes after them, or a replica that sees it could
	// fetch them again.
	e.topics.Delete(name)
	if err := t.commit(e); err != nil {
		return false, err
	}
	c.Progress.RemoveTopic(name)
	e = t.begin()
	e.deleted.Set(name, end)
	if err := t.commit(e); err != nil {
		return false, err
	}
	c.Meter.ForgetTopic(name)
	if err := c.Progress.Persist(); err != nil {
		return false, err
	}
	return true, c.Queues.DeleteTopicBefore(name, end)
}

// Unmark forgets the deletions and purges after a CommitLog offset. A replica then copies the master's whole table again.
func (t *Table) Unmark(after int64) error {
	return t.change(func(e *edit) error {
		for name, end := range t.state.Deleted {
			if end > after {
				e.deleted.Delete(name)
			}
		}
		for name, p := range t.state.Purged {
			if p.End > after {
				e.purged.Delete(name)
			}
		}
		return nil
	})
}

// LowerMarks moves deletions and purges back to where the CommitLog has ended since, so that they cover no later message.
func (t *Table) LowerMarks(ends map[string]int64, logEnd int64) error {
	return t.change(func(e *edit) error {
		for name, end := range t.state.Deleted {
			limit, lowered := ends[name]
			if !lowered {
				limit = logEnd
			}
			if limit < end {
				e.deleted.Set(name, limit)
			}
		}
		for name, p := range t.state.Purged {
			if p.End > logEnd {
				e.purged.Set(name, hiding.Purge{End: logEnd, Offset: min(p.Offset, logEnd), Millis: p.Millis})
			}
		}
		return nil
	})
}

// LastDeletion returns the highest CommitLog offset of a deletion or purge, or 0.
func (t *Table) LastDeletion() (end int64) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for at := range maps.Values(t.state.Deleted) {
		end = max(end, at)
	}
	for p := range maps.Values(t.state.Purged) {
		end = max(end, p.End)
	}
	return end
}

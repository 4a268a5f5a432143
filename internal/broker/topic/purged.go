package topic

import (
	"strings"
	"time"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/hiding"
)

// Hiding returns what hides a topic's messages: its purges and deletions, and its maximum age or 0.
func (t *Table) Hiding(name string) (p hiding.Purge, maxAge time.Duration) {
	if !t.Hides() {
		return p, 0
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	if c := t.state.Topics[name]; c != nil {
		maxAge = hiding.MaxAge(c.Attributes)
	}
	return t.state.Purged[name], maxAge
}

// Hides is false while no topic has had a purge, a deletion or a maximum age since the broker's start.
func (t *Table) Hides() bool { return t.hides.Load() }

// noteHiding sets Hides if one of the named topics hides messages. It requires the turn.
func (t *Table) noteHiding(names []string) {
	for _, name := range names {
		if c := t.state.Topics[name]; t.state.Purged[name].End > 0 || c != nil && hiding.MaxAge(c.Attributes) > 0 {
			t.hides.Store(true)
			return
		}
	}
}

// DroppedBefore returns the CommitLog offset before which the messages that wait for a topic are never delivered, because of a deletion
// or a full purge. A retry, which p identifies, is also dropped with its original topic.
func (t *Table) DroppedBefore(name string, p message.Properties) int64 {
	original := hiding.Original(name, p)
	t.mu.RLock()
	defer t.mu.RUnlock()
	return max(t.state.Deleted[name], t.state.Purged[name].Offset, t.state.Purged[original].Offset)
}

// Purge applies the record of a purge or deletion to some topics, durably. It may be repeated.
func (t *Table) Purge(p hiding.Purge, names ...string) error {
	return t.change(func(e *edit) error {
		for _, name := range names {
			e.purge(name, p)
		}
		return nil
	})
}

func (e *edit) purge(name string, p hiding.Purge) {
	have := e.purged.Get(name)
	if merged := have.Merge(p); merged != have && !strings.HasPrefix(name, lmqPrefix) { // no record has an LMQ as its topic
		e.purged.Set(name, merged)
	}
}

// ForgetPurges removes the entries of deleted topics that hide no record from a CommitLog offset on.
func (t *Table) ForgetPurges(oldest int64) error {
	return t.change(func(e *edit) error {
		e.adopted = true // a replica has no use for the master's copy
		for name, p := range t.state.Purged {
			if p.End <= oldest && t.state.Topics[name] == nil {
				e.purged.Delete(name)
			}
		}
		return nil
	})
}

// adoptPurges takes those of the master's purges that this replica's log has reached. An earlier adoption would hide the messages
// that take the place of the missing records after a failover.
func (c *Copy) adoptPurges(e *edit, d *told) (waiting bool) {
	for name, p := range d.Purged {
		switch have := e.purged.Get(name); {
		case CheckExisting(name) != nil, have.Merge(p) == have:
		case c.Queues.Dispatched().Load() < max(p.End, p.Offset):
			waiting = true
		default:
			e.purge(name, p)
		}
	}
	return waiting
}

// checkMaxAge refuses a request for a new maximum age while a replica would ignore it.
func (h *Handlers) checkMaxAge(requested *Config) error {
	value, sets := requested.Attributes["+"+hiding.MaxAgeAttribute]
	if have := h.Table.Get(requested.Name); !sets || have != nil && have.Attributes[hiding.MaxAgeAttribute] == value {
		return nil
	}
	return h.Log.MayHide()
}

package topic

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/base/watermark"
)

// deletedMax bounds the deletions that a table remembers; those of the oldest ends are forgotten first.
const deletedMax = 4096

// Delete removes a topic while the log ends at end, and remembers both: replicas are told, since what a master does not
// mention is not deleted anywhere (I23). The end tells a replica which of its queues were meant when the topic was made again
// since. It persists before it returns.
func (t *Table) Delete(name string, end int64) error {
	return t.change(func(e *edit) error {
		e.remove(name, end)
		return nil
	})
}

// DeletedAt returns where the CommitLog ended when a topic was last deleted, or 0.
func (t *Table) DeletedAt(name string) int64 {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.state.Deleted[name]
}

func (e *edit) remove(name string, end int64) {
	if _, known := e.deleted.Lookup(name); !known || e.topics.Get(name) != nil {
		e.deleted.Set(name, end)
		e.topics.Delete(name)
	}
}

// delete removes a topic with its consumer offsets and queues, durably. It keeps the turn throughout, so that a send cannot
// create the topic again and then lose its queue. Offsets go before queues: a crash in between must not skip new messages.
func (h *Handlers) delete(name string) error {
	t := h.Table
	t.turn <- struct{}{}
	defer func() { <-t.turn }()
	e := t.begin()
	e.remove(name, h.Queues.Appended().Load())
	if err := t.commit(e); err != nil {
		return err
	}
	h.Progress.RemoveTopic(name)
	h.Meter.ForgetTopic(name)
	if err := h.Progress.Persist(); err != nil {
		return err
	}
	return h.Queues.DeleteTopic(name)
}

// CopiedQueues is what a replica's store does about a deletion (store.Store).
type CopiedQueues interface {
	Dispatched() *watermark.Watermark
	DeleteTopicBefore(topic string, end int64) error
}

// Copy keeps a replica's topics like its master's (metasync.Table): what was deleted there goes here too, with its queues and
// progress, as soon as the replica has come as far in the log; then what the master has is taken over.
type Copy struct {
	Table    *Table
	Queues   CopiedQueues
	Progress Progress
	Meter    interface{ ForgetTopic(topic string) }
}

// Adopt takes a master's answer to GET_ALL_TOPIC_CONFIG.
func (c *Copy) Adopt(content []byte) (leftOut map[string]error, err error) {
	var d told
	if err := fastjson.Unmarshal(content, &d); err != nil {
		return nil, fmt.Errorf("parse the master's topics: %w", err)
	}
	t := c.Table
	t.turn <- struct{}{}
	defer func() { <-t.turn }()
	waiting, failed := c.deleteAll(&d)
	leftOut, err = t.adopt(&d)
	if err = errors.Join(failed, err); err == nil && !waiting {
		t.cursor = d.Span.Advance(t.cursor)
	}
	t.behind.Store(waiting || d.Span != nil && t.cursor != d.Span.To)
	return leftOut, err
}

// Cursor is the position in the master's changes up to which this replica has applied them.
func (c *Copy) Cursor() string {
	c.Table.turn <- struct{}{}
	defer func() { <-c.Table.turn }()
	return c.Table.cursor
}

// Behind reports whether the last Copy.Adopt left something for the next, such as a deletion that the log has not reached.
func (t *Table) Behind() bool { return t.behind.Load() }

// deleteAll applies the master's deletions and purges. It updates the table last, so that an interrupted deletion is repeated.
func (c *Copy) deleteAll(d *told) (waiting bool, failed error) {
	e := c.Table.begin()
	e.adopted = true
	waiting = c.adoptPurges(e, d)
	for name, end := range d.Deleted {
		done, known := e.deleted.Lookup(name)
		again := e.topics.Get(name) != nil && d.Topics[name] == nil // made and deleted once more, with nothing written between
		if known && done >= end && !again || CheckExisting(name) != nil || end < 0 {
			continue
		}
		if c.Queues.Dispatched().Load() < end {
			waiting = true
			delete(d.Topics, name) // created again since: the deletion must not come after it
			continue
		}
		if err := c.Queues.DeleteTopicBefore(name, end); err != nil {
			failed = errors.Join(failed, fmt.Errorf("replicate the deletion of topic %s: %w", name, err))
			continue
		}
		c.Progress.RemoveTopic(name)
		c.Meter.ForgetTopic(name)
		e.deleted.Set(name, end)
		e.topics.Delete(name)
	}
	if len(e.deleted.Keys()) == 0 {
		return waiting, errors.Join(failed, c.Table.commit(e))
	}
	err := c.Progress.Persist()
	if err == nil {
		err = c.Table.commit(e)
	}
	return waiting, errors.Join(failed, err)
}

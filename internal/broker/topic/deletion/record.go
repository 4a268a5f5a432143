package deletion

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/store"
)

// Topic holds the records, in queue 0.
const Topic = names.Deletions

// scanBytes is the size of one read of the undispatched end of the CommitLog.
const scanBytes = 256 << 10

// Record is the body of a message in Topic. It takes effect as a whole.
type Record struct {
	Topics  []string `json:"topics,omitempty"`  // deleted, with their queues and consumer offsets
	Group   string   `json:"group,omitempty"`   // deleted
	Offsets bool     `json:"offsets,omitempty"` // the group's consumer offsets are deleted too
	// OffsetsOf loses its consumer offsets and POP state. The group and the topic stay.
	OffsetsOf *Subscription `json:"offsetsOf,omitempty"`
	// Created are deleted topics that exist again from here on.
	Created []topic.Config `json:"created,omitempty"`
	Purge   *Purge         `json:"purge,omitempty"`
}

// Purge hides the messages of a topic that stays.
type Purge struct {
	Topic string `json:"topic"`
	// Before is a store time in milliseconds that restricts the purge to earlier messages. With 0, waiting messages are dropped too.
	Before int64 `json:"before,omitempty"`
}

// drops returns the topic whose waiting messages a purge drops, or "".
func (r *Record) drops() string {
	if r.Purge == nil || r.Purge.Before > 0 {
		return ""
	}
	return r.Purge.Topic
}

// Subscription is one consumer group on one topic.
type Subscription struct {
	Group string `json:"group"`
	Topic string `json:"topic"`
}

// group returns the consumer group that the record changes, or "".
func (r *Record) group() string {
	if r.OffsetsOf != nil {
		return r.OffsetsOf.Group
	}
	return r.Group
}

// decode checks the names, because they become paths and keys.
func decode(body []byte) (r Record, err error) {
	if err := json.Unmarshal(body, &r); err != nil {
		return Record{}, fmt.Errorf("%w: %w", logread.ErrDamaged, err)
	}
	if err := r.check(); err != nil {
		return Record{}, fmt.Errorf("%w: %w", logread.ErrDamaged, err)
	}
	return r, nil
}

func (r *Record) check() (err error) {
	for _, name := range r.Topics {
		if name == Topic {
			return fmt.Errorf("topic %s holds the broker's record of deletions", Topic)
		}
		err = errors.Join(err, topic.CheckExisting(name))
	}
	for _, c := range r.Created {
		if min(c.ReadQueues, c.WriteQueues) < 0 || max(c.ReadQueues, c.WriteQueues) > topic.QueuesMax {
			return fmt.Errorf("topic %q: queue numbers must be from 0 to %d", c.Name, topic.QueuesMax)
		}
		err = errors.Join(err, topic.CheckExisting(c.Name))
	}
	if s := r.OffsetsOf; s != nil {
		err = errors.Join(err, topic.CheckExisting(s.Group), topic.CheckExisting(s.Topic))
	}
	if r.Group != "" {
		err = errors.Join(err, topic.CheckExisting(r.Group))
	}
	if r.Purge != nil {
		err = errors.Join(err, topic.CheckExisting(r.Purge.Topic))
	}
	return err
}

// stored is a record with its CommitLog offsets. That of a damaged record is empty.
type stored struct {
	Record
	begin, end int64
	millis     int64 // store time; only of a dispatched record
	damage     error
}

// dispatched visits the retained records that begin at from or later and end by limit, which must be dispatched.
func (l *Log) dispatched(from, limit int64, visit func(stored) (more bool, err error)) error {
	log := l.deps.Store
	first, err := log.QueueFrom(Topic, 0, from)
	if err != nil {
		return fmt.Errorf("read the ConsumeQueue of %s: %w", Topic, err)
	}
	_, end := log.QueueBounds(Topic, 0)
	_, err = logread.Range{Topic: Topic, From: first, End: end}.Entries(log, func(at logread.Source, e store.QueueEntry) (bool, error) {
		if e.Filler() {
			return true, nil
		}
		s := stored{begin: e.PhysicalOffset, end: e.PhysicalOffset + int64(e.Size)}
		if s.end > limit {
			return false, nil
		}
		r, release, err := logread.Read(log, at, e)
		if err == nil {
			s.millis = r.StoreTimestamp
			s.Record, err = decode(r.Body)
			release()
		}
		switch {
		case errors.Is(err, store.ErrRecordExpired):
			return true, nil
		case errors.Is(err, logread.ErrDamaged):
			s.damage = err
		case err != nil:
			return false, err
		}
		return visit(s)
	})
	return err
}

// unapplied returns the records after the applied offset, confirmed or not.
func (l *Log) unapplied() (found []stored, err error) {
	log := l.deps.Store
	dispatched := log.Dispatched().Load()
	err = l.dispatched(l.applied.Load(), dispatched, func(s stored) (bool, error) {
		found = append(found, s)
		return true, nil
	})
	tail := logread.Scanner{Log: log, Policy: logread.FollowSizes, Offset: dispatched, End: log.Appended().Load()}
	if err != nil || tail.Offset >= tail.End {
		return found, err
	}
	tail.Buffer = make([]byte, scanBytes)
	for r := new(message.Record); ; {
		if more, err := tail.Next(r); !more || err != nil {
			return found, err
		}
		if string(r.Topic) == Topic && r.PhysicalOffset >= l.applied.Load() {
			s := stored{begin: r.PhysicalOffset, end: r.PhysicalOffset + int64(r.Size)}
			s.Record, s.damage = decode(r.Body)
			found = append(found, s)
		}
	}
}

// DeletedSince reports whether a deletion of a consumer group is pending, or was stored at or after a time. It reads every retained record.
func (l *Log) DeletedSince(group string, since time.Time) (deleted bool, err error) {
	waiting, err := l.unapplied()
	if deleted = slices.ContainsFunc(waiting, func(s stored) bool { return s.Group == group }); deleted || err != nil {
		return deleted, err
	}
	err = l.dispatched(0, l.deps.Store.Dispatched().Load(), func(s stored) (bool, error) {
		deleted = s.Group == group && s.millis >= since.UnixMilli()
		return !deleted, nil
	})
	return deleted, err
}

// Package visible leaves out the messages that a deletion, a purge or a topic's maximum age hides (docs/development/adr/0055-hiding.md).
// Everything that serves consumers or reports to operators reads through its Store.
//
// One goroutine searches the archive for the first visible messages of queues.
package visible

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/broker/backup/archive"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/store"
)

// Topics knows what hides the messages of each topic (topic.Table).
type Topics interface {
	Hiding(name string) (p hiding.Purge, maxAge time.Duration)
	Hides() bool
}

// Clock is the time from which ages count (wallclock.Clock).
type Clock interface {
	Now() time.Time
	Doubt() error
}

// Store is safe for concurrent use. The store that it embeds also returns hidden messages, and so do HoldRecord and StoreTime.
type Store struct {
	*archive.Store

	topics Topics
	clock  Clock
	logger *slog.Logger
	firsts firsts
}

// New returns a Store that searches the archive only while Search runs.
func New(stored *archive.Store, topics Topics, clock Clock, logger *slog.Logger) *Store {
	s := &Store{Store: stored, topics: topics, clock: clock, logger: logger}
	s.firsts.due = lifecycle.NewSignal()
	return s
}

// start trusts the clock, so it is for decisions that a later read can take back. A lite topic has the start of its parent.
func (s *Store) start(topic string) hiding.Start {
	if parent, _, lite := names.SplitLiteQueue(topic); lite {
		topic = parent
	}
	p, maxAge := s.topics.Hiding(topic)
	if maxAge == 0 {
		return hiding.Start{Purge: p}
	}
	return hiding.StartAt(p, maxAge, s.clock.Now().UnixMilli())
}

// certain leaves the maximum age out of a start while the clock is in doubt. A consumer that has skipped a message does not return to it.
func (s *Store) certain(start hiding.Start) hiding.Start {
	if start.Cutoff > 0 && s.clock.Doubt() != nil {
		start.Cutoff = 0
	}
	return start
}

// Hides reports whether a record is hidden for certain, so that it needs no further delivery.
func (s *Store) Hides(r *message.Record) bool {
	return s.topics.Hides() && hiding.Judge(r, func(topic string) hiding.Start { return s.certain(s.start(topic)) }) != hiding.Visible
}

// Mixes reports whether a queue may have hidden messages after visible ones, because they come from several topics.
func (s *Store) Mixes(topic string) bool {
	if !s.topics.Hides() {
		return false
	}
	_, _, lite := names.SplitLiteQueue(topic)
	return strings.HasPrefix(topic, names.RetryPrefix) || names.IsLMQ(topic) && !lite
}

// judge takes a record that cannot be decoded for visible, and leaves the error to its reader.
func (s *Store) judge(encoded []byte) hiding.Cause {
	if !s.topics.Hides() {
		return hiding.Visible
	}
	r, err := message.DecodeRecord(encoded, false)
	if err != nil {
		return hiding.Visible
	}
	return hiding.Judge(&r, s.start)
}

var errHidden = fmt.Errorf("%w: its topic was deleted or purged, or it exceeds the topic's maximum age", store.ErrRecordNotFound)

// RecordAt fails with store.ErrRecordNotFound for a hidden record.
func (s *Store) RecordAt(offset int64) (store.View, error) {
	return s.unlessHidden(s.Store.RecordAt(offset))
}

// QueryRecord fails with store.ErrRecordNotFound for a hidden record.
func (s *Store) QueryRecord(offset int64) (store.View, error) {
	return s.unlessHidden(s.Store.QueryRecord(offset))
}

func (s *Store) unlessHidden(v store.View, err error) (store.View, error) {
	if err == nil && s.releaseHidden(v) {
		return store.View{}, errHidden
	}
	return v, err
}

// releaseHidden releases a view of one record if that is hidden, and reports whether it was.
func (s *Store) releaseHidden(v store.View) bool {
	hidden := s.judge(v.Bytes) != hiding.Visible
	if hidden {
		v.Release()
	}
	return hidden
}

// Query leaves out hidden records.
func (s *Store) Query(topic, key string, maxNum int, begin, end int64) (store.QueryResult, error) {
	return s.withoutHidden(s.Store.Query(topic, key, maxNum, max(begin, s.start(topic).Cutoff), end))
}

// QueryTag leaves out hidden records.
func (s *Store) QueryTag(topic, tag string, maxNum int, begin, end int64) (store.QueryResult, error) {
	return s.withoutHidden(s.Store.QueryTag(topic, tag, maxNum, max(begin, s.start(topic).Cutoff), end))
}

func (s *Store) withoutHidden(found store.QueryResult, err error) (store.QueryResult, error) {
	found.Views = slices.DeleteFunc(found.Views, s.releaseHidden)
	return found, err
}

// Statistics is to Store what archive.Statistics is to archive.Store.
type Statistics struct{ *Store }

// StoreTime returns -1 for a time that the archive cannot provide now.
func (s Statistics) StoreTime(topic string, queueID int32, offset int64) (int64, error) {
	return archive.Statistics{Store: s.Store.Store}.StoreTime(topic, queueID, offset)
}

package visible

import (
	"github.com/quorate/quorate/internal/broker/backup/archive"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/store"
	"github.com/quorate/quorate/internal/store/consumequeue"
	"github.com/quorate/quorate/internal/store/lmq"
)

// ErrClock fails a read that could neither return nor skip a message, because only a clock that is in doubt makes it too old.
var ErrClock = protocol.Errorf(protocol.SystemError,
	"cannot apply the topic's maximum age until the replica group confirms this broker's clock; retry, and see quorate cluster health")

// Get responds to an offset among hidden messages with store.NoMatchedMessage, and the offset at which to continue. A Java consumer would
// drop its queue for 10 s after store.OffsetTooSmall.
func (s *Store) Get(topic string, queueID int32, offset int64, maxCount, maxBytes int, f store.Filter, into *store.GetResult) error {
	return s.get(consumequeue.Key{Topic: topic, ID: queueID}, offset, f, into, func(f store.Filter) error {
		return s.Store.Get(topic, queueID, offset, maxCount, maxBytes, f, into)
	})
}

// GetWide is to Get what store.Store.GetWide is to store.Store.Get.
func (s *Store) GetWide(topic string, queueID int32, offset int64, maxCount, maxBytes int, f store.Filter, into *store.GetResult) error {
	return s.get(consumequeue.Key{Topic: topic, ID: queueID}, offset, f, into, func(f store.Filter) error {
		return s.Store.GetWide(topic, queueID, offset, maxCount, maxBytes, f, into)
	})
}

// get reads before it looks for the queue's start, so a consumer that keeps up pays only for a look at its first record.
func (s *Store) get(key consumequeue.Key, offset int64, f store.Filter, into *store.GetResult, read func(store.Filter) error) error {
	if !s.topics.Hides() {
		return read(f)
	}
	var mixed *mixedFilter
	if s.Mixes(key.Topic) {
		mixed = &mixedFilter{store: s, selected: f}
		f = mixed
	}
	err := read(f)
	if mixed != nil && mixed.inDoubt {
		return refuse(offset, into)
	}
	start := s.start(key.Topic)
	if start == (hiding.Start{}) || err != nil && !archive.Missed(err) {
		return err
	}
	first, _ := hiddenPrefix(start, key.Topic, into)
	if err == nil && first == hiding.Visible && (into.Count > 0 || offset >= into.MaxOffset) {
		return nil
	}
	certain := s.certain(start)
	_, hiddenEnd := hiddenPrefix(certain, key.Topic, into)
	if first != hiding.Visible && hiddenEnd == 0 {
		return refuse(offset, into)
	}
	next, end := s.first(key, certain, hiddenEnd)
	if next = max(next, hiddenEnd); first == hiding.Visible && next <= max(offset, into.NextBegin) {
		return err
	}
	into.Release()
	*into = store.GetResult{Status: store.NoMatchedMessage, NextBegin: next, MinOffset: next, MaxOffset: max(end, next), Views: into.Views}
	if first == hiding.Aged {
		into.Aged = next - offset
	}
	return nil
}

func refuse(offset int64, into *store.GetResult) error {
	into.Release()
	*into = store.GetResult{NextBegin: offset, Views: into.Views}
	return ErrClock
}

// hiddenPrefix returns the cause that hides the first record of a result, and the queue offset after its leading hidden records, or 0.
func hiddenPrefix(start hiding.Start, topic string, got *store.GetResult) (first hiding.Cause, end int64) {
	for _, v := range got.Views {
		for rest := v.Bytes; len(rest) > 0; {
			r, err := message.DecodeRecord(rest, false)
			cause := start.Judge(&r)
			if err != nil || cause == hiding.Visible {
				return first, end
			}
			if lmq.Renumber(&r, topic); end == 0 {
				first = cause
			}
			end, rest = r.QueueOffset+1, rest[r.Size:]
		}
	}
	return first, end
}

// mixedFilter rejects the hidden records of a queue whose messages come from several topics.
type mixedFilter struct {
	store    *Store
	selected store.Filter // the reader's own, or nil
	inDoubt  bool         // it has rejected a record by a clock that is in doubt
}

func (f *mixedFilter) MatchTagsCode(code int64) bool {
	return f.selected == nil || f.selected.MatchTagsCode(code)
}

func (f *mixedFilter) MatchRecord(record []byte) bool {
	cause := f.store.judge(record)
	f.inDoubt = f.inDoubt || cause == hiding.Aged && f.store.clock.Doubt() != nil
	return cause == hiding.Visible && (f.selected == nil || f.selected.MatchRecord(record))
}

package visible

import (
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/store"
	"github.com/quorate/quorate/internal/store/consumequeue"
)

// HiddenEnd returns the offset after the hidden and expired messages at the start of a queue, or 0 if its topic hides nothing. It may search
// the local store, and returns a lower offset until a search of the archive has ended.
func (s *Store) HiddenEnd(topic string, queueID int32) int64 {
	start := s.certain(s.start(topic))
	if start == (hiding.Start{}) {
		return 0
	}
	first, _ := s.first(consumequeue.Key{Topic: topic, ID: queueID}, start, 0)
	return first
}

// QueueBounds begins at HiddenEnd.
func (s *Store) QueueBounds(topic string, queueID int32) (minOffset, maxOffset int64) {
	minOffset, maxOffset, _ = s.ReadQueueBounds(topic, queueID) // ReadFailed reports the error
	return minOffset, maxOffset
}

// ReadQueueBounds is QueueBounds for callers that must not take an unreadable LMQ for an empty one.
func (s *Store) ReadQueueBounds(topic string, queueID int32) (minOffset, maxOffset int64, err error) {
	first := s.HiddenEnd(topic, queueID) // before the end, which it must not exceed
	minOffset, maxOffset, err = s.Store.ReadQueueBounds(topic, queueID)
	return max(minOffset, min(first, maxOffset)), maxOffset, err
}

// KnownQueueBounds is QueueBounds without a search, so it reads no file. Unless current, minOffset may be too low.
func (s *Store) KnownQueueBounds(topic string, queueID int32) (minOffset, maxOffset int64, current bool) {
	start := s.certain(s.start(topic))
	minOffset, maxOffset = s.Store.QueueBounds(topic, queueID)
	if start == (hiding.Start{}) || minOffset >= maxOffset {
		return minOffset, maxOffset, true
	}
	f, known := s.firsts.lookUp(consumequeue.Key{Topic: topic, ID: queueID}, start)
	return min(max(f.offset, minOffset), maxOffset), maxOffset, known && (f.until >= start.Cutoff || f.offset >= maxOffset)
}

// QueueEntries returns no entry from a hidden offset, as from an expired one.
func (s *Store) QueueEntries(topic string, queueID int32, offset int64, into []store.QueueEntry) (int, error) {
	if offset >= 0 && offset < s.HiddenEnd(topic, queueID) {
		return 0, nil
	}
	return s.Store.QueueEntries(topic, queueID, offset, into)
}

// OffsetByTime searches the visible messages.
func (s *Store) OffsetByTime(topic string, queueID int32, timestamp int64, upper bool) (int64, error) {
	offset, err := s.Store.OffsetByTime(topic, queueID, timestamp, upper)
	switch first := s.HiddenEnd(topic, queueID); {
	case err != nil || offset >= first:
		return offset, err
	case upper:
		return 0, nil
	default:
		return first, nil
	}
}

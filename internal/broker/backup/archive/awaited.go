package archive

import (
	"fmt"

	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/store"
)

// ErrAwaited fails a read below a queue's local minimum while this broker expects to fetch those messages from another member. It
// is an ErrUnavailable, so that every reader keeps its position and retries.
var ErrAwaited error = awaitedError{}

type awaitedError struct{}

func (awaitedError) Error() string {
	return "this broker lacks unexpired messages that another member of its replica group may have; retry, and see quorate cluster health"
}

func (awaitedError) Unwrap() error { return ErrUnavailable }

// awaits reports whether a topic's messages before the local log may come back from another member, and are not in the archive.
func (s *Store) awaits(topic string) bool {
	if !s.AwaitsRefill() || !names.IsLMQ(topic) && !s.AwaitsFiles() { // only an LMQ also waits for its index
		return false
	}
	v := s.view(topic)
	return v.complete && (len(v.files) == 0 || v.files[0].Begin >= s.Begin())
}

// getLocal is the local store's Get, unless that would move the reader past awaited messages.
func (s *Store) getLocal(topic string, queueID int32, offset int64, maxCount, maxBytes int, wide bool, f store.Filter, into *store.GetResult) error {
	get := s.Store.Get
	if wide {
		get = s.Store.GetWide
	}
	if err := get(topic, queueID, offset, maxCount, maxBytes, f, into); err != nil || offset >= into.MinOffset && !into.Expired {
		return err
	}
	awaited := s.awaits(topic)
	if low, _ := s.Store.QueueBounds(topic, queueID); !awaited && low >= into.MinOffset { // otherwise a refill ended during the read
		return nil
	}
	into.Release()
	*into = store.GetResult{NextBegin: offset, Views: into.Views}
	return ErrAwaited
}

// checkTime fails if the first message at or after a time may be awaited. offset is the local result of that search.
func (s *Store) checkTime(topic string, queueID int32, timestamp, offset int64) error {
	if local, _ := s.Store.QueueBounds(topic, queueID); local > 0 && offset <= local && s.awaits(topic) && timestamp <= s.Stats().EarliestStoreTime {
		return fmt.Errorf("search %s/%d by time: %w", topic, queueID, ErrAwaited)
	}
	return nil
}

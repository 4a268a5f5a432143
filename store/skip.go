package store

import (
	"fmt"

	"github.com/quorate/quorate/internal/names"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store/consumequeue"
)

// SkipMax is the largest gap after retained records of a queue. Each of its offsets takes a ConsumeQueue entry.
const SkipMax = 20_000_000

// skipFlag marks a QueueRepair that SkipQueue wrote. Its end is another broker's, so the length of this CommitLog does not bound it.
const skipFlag = 1

// NextOffset returns the offset that the next record of a queue gets.
func (s *Store) NextOffset(k consumequeue.Key) int64 { return s.counters.of(k.Topic, k.ID).Next() }

// SkipQueue raises the offset of a queue's next record, and keeps the earlier records readable. write appends the record that does the
// same on replicas. Nothing else may append to the queue meanwhile.
func (s *Store) SkipQueue(e QueueEnd, write func(*message.Message) error) error {
	counter := s.counters.of(e.Topic, e.ID)
	end := counter.Next()
	if _, expired := s.ExpiredQueueEnd(e.Key); !e.valid() || e.End <= end || end > 0 && !expired && e.End-end > SkipMax {
		return fmt.Errorf("%w: queue %s/%d cannot skip from offset %d to %d; a gap has at most %d offsets", ErrMessageIllegal, e.Topic, e.ID, end, e.End, SkipMax)
	}
	m := QueueRepair([]QueueEnd{e})
	m.Flag, m.StoredAt = skipFlag, max(counter.Last(), s.StoreTime(e.Topic, e.ID, end-1), 1)
	if err := write(m); err != nil {
		return err
	}
	counter.CompareAndSwap(end, e.End)
	return nil
}

// mirrored reports whether the CommitLog may have records with the store times of another broker.
func (s *Store) mirrored() bool {
	_, end := s.QueueBounds(names.Mirror, 0)
	return end > 0
}

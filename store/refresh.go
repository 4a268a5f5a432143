package store

import (
	"fmt"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store/consumequeue"
	"github.com/quorate/quorate/store/index"
)

// RefreshEntries gives the ConsumeQueue entries of good records their tags codes, durably. It precedes ReplaceLog with the same
// records. An entry that was dispatched from damaged bytes or from a stand-in has a valid checksum but the wrong code. Filters
// ignore that code only while the record is listed as damaged, and would skip the message once it is repaired.
func (s *Store) RefreshEntries(records []byte) error {
	for len(records) > 0 {
		r, err := message.DecodeRecord(records, true)
		if err != nil {
			return nil //nolint:nilerr // a filler, or bytes that ReplaceLog rejects
		}
		if err := s.refreshEntry(&r); err != nil {
			return fmt.Errorf("correct entry %d of ConsumeQueue %s/%d: %w", r.QueueOffset, r.Topic, r.QueueID, err)
		}
		records = records[r.Size:]
	}
	return nil
}

func (s *Store) refreshEntry(r *message.Record) error {
	q := s.queues.Lookup(string(r.Topic), r.QueueID)
	if q == nil || !indexed(r) {
		return nil
	}
	var units consumequeue.Units
	if low, high := q.Bounds(); r.QueueOffset < low || r.QueueOffset >= high || q.Read(r.QueueOffset, 1, &units) != nil || units.Len() == 0 {
		return nil //nolint:nilerr // an entry that cannot be read is listed as damaged, and its rebuild needs the repaired record
	}
	if u := units.At(0); u.PhysicalOffset != r.PhysicalOffset || u.Size != r.Size || s.acceptsTagsCode(r, u.TagsCode, false) {
		return nil
	}
	if err := s.queues.WriteBack(); err != nil {
		return err
	}
	files := q.Snapshot()
	if r.QueueOffset >= files.Written {
		return consumequeue.ErrChanged
	}
	entry := QueueEntry{PhysicalOffset: r.PhysicalOffset, Size: r.Size, TagsCode: s.tagsCode(r, index.NamesOf(r.Properties))}
	if err := files.Replace(r.QueueOffset, []QueueEntry{entry}, files.Min); err != nil {
		return err
	}
	return s.syncQueues()
}

package lightqueue

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/names"
	"github.com/quorate/quorate/message"
)

// Indexed is a record as the index describes it.
type Indexed struct {
	Offset int64 // in the CommitLog
	Size   int32
	// Properties put a record into the same LMQs, at the same offsets.
	Properties message.Properties
}

// RecordsIn lists the records in a CommitLog range that an LMQ refers to, in the order of the log. It reads only the index, so it can
// describe records that are damaged. It visits the head of every queue.
func (x *Index) RecordsIn(ctx context.Context, begin, end int64) ([]Indexed, error) {
	cuts, complete := x.version()
	if !complete {
		return nil, ErrBehind
	}
	type places struct {
		size            int32
		queues, offsets []string
	}
	found := map[int64]*places{}
	var failed error
	err := x.Scan(ctx, names.LMQPrefix, "", Visitor{
		Head: func(queue string, h Head) bool {
			if h.Mention > begin && h.firstAt < end {
				failed = x.entriesIn(queue, h, begin, end, func(offset int64, e Entry) {
					p := cmp.Or(found[e.PhysicalOffset], &places{size: e.Size})
					p.queues, p.offsets = append(p.queues, queue), append(p.offsets, strconv.FormatInt(offset, 10))
					found[e.PhysicalOffset] = p
				})
			}
			return failed == nil
		},
		Position: func(string, string, Position, int64) bool { return true },
	})
	if err = cmp.Or(err, failed); err != nil {
		return nil, err
	}
	if now, complete := x.version(); !complete || now != cuts {
		return nil, ErrBehind
	}
	records := make([]Indexed, 0, len(found))
	for offset, p := range found {
		properties := message.Properties(nil).Append(names.DispatchProperty, strings.Join(p.queues, ","))
		records = append(records, Indexed{offset, p.size, properties.Append(names.DispatchOffsetsProperty, strings.Join(p.offsets, ","))})
	}
	slices.SortFunc(records, func(a, b Indexed) int { return cmp.Compare(a.Offset, b.Offset) })
	return records, nil
}

// version returns how often entries were truncated, and false while the index is being rebuilt.
func (x *Index) version() (cuts int64, complete bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.cuts, x.unknown != rebuilding
}

// entriesIn visits the entries of one queue whose records begin in a CommitLog range.
func (x *Index) entriesIn(queue string, h Head, begin, end int64, visit func(offset int64, e Entry)) error {
	q, failed := x.Resolve(queue, h)
	if failed != nil {
		return failed
	}
	at := func(offset int64) Entry { // an entry that has expired meanwhile sorts first
		b, err := q.AppendEntries(nil, offset, 1)
		if failed = cmp.Or(failed, err); len(b) == 0 {
			return Entry{PhysicalOffset: -1}
		}
		return decodeEntry(b)
	}
	offset := q.First + int64(sort.Search(int(q.End-q.First), func(i int) bool { return at(q.First+int64(i)).PhysicalOffset >= begin }))
	for ; offset < q.End && failed == nil; offset++ {
		e := at(offset)
		if e.PhysicalOffset >= end {
			break
		}
		if e.PhysicalOffset >= begin && e.Size != fillerSize {
			visit(offset, e)
		}
	}
	return failed
}

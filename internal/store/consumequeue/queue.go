package consumequeue

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"

	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/base/watermark"
)

// Queue is the index of one (topic, queue id). Readers are concurrent; the Table's one dispatcher appends.
type Queue struct {
	topic string
	id    int32
	// serial counts the queues in the order of their creation, which spreads them over Table.sumsCache.
	serial uint32
	table  *Table
	// identity is a checksum of topic and id, for salt.
	identity uint32

	mu sync.Mutex
	// Units, not bytes. Files hold [first, written), memory holds [tailBegin, end); written >= tailBegin, so that
	// together they are whole. min is the first unit whose record the log still has.
	first, min, end    int64
	written, tailBegin int64
	tail               []byte
	maxPhysical        int64 // physical end of the last record
	arrived            *watermark.Watermark
	deleted            bool
	// open is the sum of the incomplete block that ends at written. It is not saved: after a start, a read compares these few
	// entries with their records. changes counts the events that remove or replace entries. Both change under Table.writeMu.
	open     sum
	changes  uint32
	boundary boundary
	// recordSums belong to the last entries before end. They stay here until their block is completely written.
	recordSums []byte

	// Owned by the Table's dispatcher and writer, under Table.dirtyMu.
	dirty, touched bool
}

// Topic and ID name the queue.
func (q *Queue) Topic() string { return q.topic }

// ID is the queue id.
func (q *Queue) ID() int32 { return q.id }

// Bounds returns the first offset whose record the log still has, and the end, exclusive.
func (q *Queue) Bounds() (minOffset, maxOffset int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.min, q.end
}

// Known is what a later start should find.
func (q *Queue) Known() Known {
	q.mu.Lock()
	defer q.mu.Unlock()
	k := Known{First: q.first, Min: q.min, End: q.end, Last: q.maxPhysical}
	if b := q.boundary; b.offset == q.min && b.changes == q.changes {
		k.Oldest = b.physical
	}
	return k
}

// Exists reports whether the queue ever held a unit; one that is only waited for does not exist.
func (q *Queue) Exists() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.end > 0
}

// MaxPhysical is the physical end of the queue's last record, 0 for an empty queue.
func (q *Queue) MaxPhysical() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.maxPhysical
}

// Arrived is the watermark of the queue's end. It closes when the queue is deleted or cut.
func (q *Queue) Arrived() *watermark.Watermark {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.arrived == nil {
		q.arrived = &watermark.Watermark{}
		if q.deleted {
			q.arrived.Close(ErrDeleted)
		} else {
			q.arrived.Advance(q.end)
		}
	}
	return q.arrived
}

// Units is a run of encoded units; a caller keeps one and reads into it again and again.
type Units struct {
	b    []byte
	span span
}

// UnitsOf are the units in bytes of a queue's file, which begin with one.
func UnitsOf(b []byte) Units { return Units{b: b} }

// Len is the number of units.
func (u *Units) Len() int { return len(u.b) / UnitSize }

// At returns the i-th unit.
func (u *Units) At(i int) Unit { return decodeUnit(u.b[i*UnitSize:]) }

// Read fills into with up to n units from offset on. It does not allocate when into has room. An offset outside [first, end)
// reads nothing. After VerifyWith, it fails if the first unit is damaged, and may stop early: before a damaged unit, or after
// it has compared many units with their records.
func (q *Queue) Read(offset int64, n int, into *Units) error {
	return q.readAll(offset, n, into, q.table.records != nil)
}

// ReadUnverified is Read that believes the files, and so never reads a record.
func (q *Queue) ReadUnverified(offset int64, n int, into *Units) error {
	return q.readAll(offset, n, into, false)
}

func (q *Queue) readAll(offset int64, n int, into *Units, verified bool) error {
	into.b, into.span.compared = into.b[:0], 0
	for n > 0 && into.span.compared < comparedBytesMax {
		got, err := q.read(offset, n, into, verified)
		if !errors.Is(err, ErrChanged) && (err != nil || got == 0) {
			return err
		}
		offset += int64(got)
		n -= got
	}
	return nil
}

// read appends units from one place: the tail, or one file.
func (q *Queue) read(offset int64, n int, into *Units, verified bool) (int, error) {
	q.mu.Lock()
	if offset < q.first || offset >= q.end || q.deleted {
		q.mu.Unlock()
		return 0, nil
	}
	if offset >= q.tailBegin {
		n = min(n, int(q.end-offset))
		at := (offset - q.tailBegin) * UnitSize
		into.b = append(into.b, q.tail[at:at+int64(n)*UnitSize]...)
		q.mu.Unlock()
		return n, nil
	}
	n = int(min(int64(n), q.tailBegin-offset, q.table.units-offset%q.table.units))
	s := q.snapshot()
	q.mu.Unlock()
	if verified {
		return s.readVerified(offset, offset+int64(n), into)
	}
	had := len(into.b)
	into.b = append(into.b, make([]byte, n*UnitSize)...)
	if err := q.readFile(offset, into.b[had:], false); err != nil {
		into.b = into.b[:had]
		return 0, q.readError(offset, err)
	}
	return n, nil
}

// readFile fills b with the units from offset on, which lie in one file.
func (q *Queue) readFile(offset int64, b []byte, uncached bool) error {
	t := q.table
	o, err := t.files.acquire(fileKey{q, offset / t.units * t.cfg.FileSize}, false)
	if err != nil {
		return err
	}
	defer t.files.release(o)
	read := vfs.File.ReadAt
	if uncached {
		read = vfs.ReadUncached
	}
	if n, err := read(o.f, b, offset%t.units*UnitSize); n < len(b) {
		return err
	}
	return nil
}

// readError explains a failed read of the entry at offset. It returns nil if the entry was deleted during the read.
func (q *Queue) readError(offset int64, err error) error {
	if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, io.EOF) {
		return fmt.Errorf("read ConsumeQueue %s/%d: %w", q.topic, q.id, err)
	}
	if k := q.Known(); offset < k.First || offset >= k.End {
		return nil
	}
	return fmt.Errorf("read ConsumeQueue %s/%d at offset %d: a file is missing or too short; the broker rebuilds it from the CommitLog: %w",
		q.topic, q.id, offset, err)
}

// unitAt reads one unit without verifying it; ok is false outside the queue.
func (q *Queue) unitAt(offset int64, into *Units) (u Unit, ok bool, err error) {
	if err := q.ReadUnverified(offset, 1, into); err != nil || into.Len() == 0 {
		return Unit{}, false, err
	}
	return into.At(0), true, nil
}

// OffsetByTime finds an offset by store time (RocketMQ BoundaryType): lower, the first one at or after timestamp, or the
// end; upper, the last one at or before it, or 0. storeTime answers for a unit, negative when its record is gone.
func (q *Queue) OffsetByTime(timestamp int64, upper bool, storeTime func(Unit) int64) (int64, error) {
	return SearchByTime(q, timestamp, upper, storeTime)
}

// Reader is a Queue, or an LMQ.
type Reader interface {
	Bounds() (minOffset, maxOffset int64)
	Read(offset int64, n int, into *Units) error
}

// SearchByTime is Queue.OffsetByTime for any Reader.
func SearchByTime(q Reader, timestamp int64, upper bool, storeTime func(Unit) int64) (int64, error) {
	low, high := q.Bounds()
	if low >= high {
		return 0, nil
	}
	first := low
	var units Units
	// low ends as the first offset whose time is above (upper) or not below (lower) the timestamp.
	for low < high {
		mid := low + (high-low)/2
		if err := q.Read(mid, 1, &units); err != nil {
			return 0, err
		}
		t := int64(-1)
		if units.Len() > 0 && !units.At(0).Filler() {
			t = storeTime(units.At(0))
		} else if units.Len() > 0 && units.At(0).TagsCode > 0 { // see FillTo
			t = units.At(0).TagsCode
		}
		if t < timestamp || (upper && t == timestamp) {
			low = mid + 1
		} else {
			high = mid
		}
	}
	switch {
	case !upper:
		return low, nil
	case low == first:
		return 0, nil
	}
	return low - 1, nil
}

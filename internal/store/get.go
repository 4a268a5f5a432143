package store

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/store/commitlog"
	"github.com/quorate/quorate/internal/store/consumequeue"
	"github.com/quorate/quorate/internal/store/damage"
	"github.com/quorate/quorate/internal/store/lmq"
	"github.com/quorate/quorate/internal/store/logsum"
	"github.com/quorate/quorate/internal/store/segment"
)

// GetStatus is the outcome of a Get (RocketMQ GetMessageStatus).
type GetStatus int

// Statuses, as RocketMQ names them.
const (
	Found GetStatus = iota
	NoMatchedMessage
	MessageWasRemoving
	OffsetFoundNull
	OffsetOverflowBadly
	OffsetOverflowOne
	OffsetTooSmall
	NoMatchedLogicQueue
	NoMessageInQueue
	OffsetReset
)

var statusNames = [...]string{
	"FOUND", "NO_MATCHED_MESSAGE", "MESSAGE_WAS_REMOVING", "OFFSET_FOUND_NULL", "OFFSET_OVERFLOW_BADLY",
	"OFFSET_OVERFLOW_ONE", "OFFSET_TOO_SMALL", "NO_MATCHED_LOGIC_QUEUE", "NO_MESSAGE_IN_QUEUE", "OFFSET_RESET",
}

// String is the name that RocketMQ puts into the remark.
func (s GetStatus) String() string {
	if s < 0 || int(s) >= len(statusNames) {
		return "UNKNOWN"
	}
	return statusNames[s]
}

// Filter decides about candidates of a Get. Nil takes all. TagsCode sees the consume-queue entry; Record the record bytes (exact tags).
type Filter interface {
	MatchTagsCode(code int64) bool
	MatchRecord(record []byte) bool
}

// GetResult is what a Get found. The caller releases every view. A view holds one or more whole records, back to back; all
// views in order are the body of a pull answer.
type GetResult struct {
	Status             GetStatus
	NextBegin          int64
	MinOffset          int64
	MaxOffset          int64
	Views              []View
	Bytes              int
	Count              int
	SuggestFromReplica bool
	// Expired means that retention deleted records during the read, which NextBegin may have passed.
	Expired bool
	// Aged counts the offsets before NextBegin that a layer above the store has skipped, because they exceed the topic's maximum age.
	Aged int64
}

// Release gives back all views. It may be called again, and on a zero result.
func (g *GetResult) Release() {
	for i, v := range g.Views {
		v.Release()
		g.Views[i] = View{}
	}
	g.Views = g.Views[:0]
}

// Bounds of a Get that are not configuration (DefaultMessageStore.MAX_PULL_MSG_SIZE and its lower bound).
const (
	getBytesMax = 128 << 20
	getBytesMin = 100
	// scanEntriesMax bounds the queue entries that one Get loads, whatever maxFilterMessageSize is.
	scanEntriesMax = 1 << 16
	// filterBytesMax is how much a Get reads before it stops replacing records that its filter rejected.
	filterBytesMax = 1 << 20
	// viewBytesMax bounds one buffer of a result.
	viewBytesMax = 4 << 20
	// spanMax and spanDensity: records in files that lie closer than that are read at once, the bytes between them as well.
	spanMax     = 256 << 10
	spanDensity = 6
	// spanGapMax ends a span at a gap that costs more to copy than another read does.
	spanGapMax = 16 << 10
)

// pick is a record that a Get takes.
type pick struct {
	offset int64 // physical
	size   int32
	next   int64 // queue offset behind it
}

// getter is the scratch of one Get.
type getter struct {
	topic string
	queue int32
	wide  bool
	units consumequeue.Units
	picks []pick
	span  []byte
	sums  logsum.Cursor
	// copies has the same checksums in the order of the queue. An LMQ has none.
	copies consumequeue.RecordSums
}

var getters = sync.Pool{New: func() any { return new(getter) }}

// Get reads records of one queue from offset on: at most maxCount and maxBytes (and RocketMQ's transfer limits), at least
// one when one matches. Only confirmed and dispatched records are seen. into is reused when it has capacity; what it held
// must be released before. With an error into holds nothing.
func (s *Store) Get(topic string, queueID int32, offset int64, maxCount, maxBytes int, f Filter, into *GetResult) error {
	return s.getQueue(topic, queueID, offset, maxCount, maxBytes, false, f, into)
}

// GetWide is Get for a consumer that is catching up. The defaults of RocketMQ's transfer limits do not apply; see ReadConfig.Transfer.
func (s *Store) GetWide(topic string, queueID int32, offset int64, maxCount, maxBytes int, f Filter, into *GetResult) error {
	return s.getQueue(topic, queueID, offset, maxCount, maxBytes, true, f, into)
}

func (s *Store) getQueue(topic string, queueID int32, offset int64, maxCount, maxBytes int, wide bool, f Filter, into *GetResult) error {
	*into = GetResult{Views: into.Views[:0], NextBegin: offset}
	q, err := s.reader(topic, queueID)
	if err != nil {
		return err
	}
	if q == nil {
		into.Status, into.NextBegin = NoMatchedLogicQueue, 0
		return nil
	}
	into.MinOffset, into.MaxOffset = q.Bounds()
	switch {
	case into.MaxOffset == 0:
		into.Status, into.NextBegin = NoMessageInQueue, 0
	case offset < into.MinOffset:
		into.Status, into.NextBegin = OffsetTooSmall, into.MinOffset
	case offset == into.MaxOffset:
		into.Status = OffsetOverflowOne
	case offset > into.MaxOffset:
		into.Status, into.NextBegin = OffsetOverflowBadly, into.MaxOffset
	default:
		g := getters.Get().(*getter)
		g.topic, g.queue, g.wide, g.sums = topic, queueID, wide, s.log.Checksums().Cursor()
		g.copies.Reset(q)
		err := s.get(q, offset, maxCount, min(max(maxBytes, getBytesMin), getBytesMax, s.resultBytesMax()), f, into, g)
		g.copies.Reset(nil)
		getters.Put(g)
		if err != nil {
			into.Release()
			return s.noteRead(err)
		}
	}
	return nil
}

func (s *Store) get(q consumequeue.Reader, offset int64, maxCount, maxBytes int, f Filter, into *GetResult, g *getter) error {
	scan := min(max(s.reading.Load().ScanBytesMax/consumequeue.UnitSize, maxCount), scanEntriesMax)
	n := scan
	if f == nil {
		n = min(scan, max(maxCount, 1))
	}
	if err := q.Read(offset, n, &g.units); err != nil {
		return err
	}
	into.Status = NoMatchedMessage
	if g.units.Len() == 0 { // retention took it between the two looks
		into.Status, into.Expired = OffsetFoundNull, true
		if !s.isLight(g.topic, g.queue) { // the next Get knows where an LMQ begins
			into.NextBegin = s.rollQueue(offset)
		}
		return nil
	}
	if !g.units.At(0).Valid() {
		return s.damaged(pick{offset: offset}, fmt.Errorf("%w: entry %d of ConsumeQueue %s/%d is invalid; %s", ErrCorrupt, offset, g.topic, g.queue, rebuildAdvice))
	}
	end := s.confirmed.Load()
	var lastPhysical int64
	removing := false
	// Records that the filter rejects leave room in the result, which further rounds fill.
	for read, more := 0, true; more; {
		last, next := s.choose(offset, maxCount, maxBytes, f, end, into, g)
		lastPhysical, into.NextBegin = max(lastPhysical, last), next
		unfiltered := into.Count + len(g.picks)
		gone, err := s.collect(f, into, g)
		if err != nil {
			return err
		}
		removing = removing || gone
		if more = into.Count < unfiltered && into.NextBegin == next && !gone; more {
			read += viewSize(g.picks)
			more = read < filterBytesMax
		}
	}
	switch {
	case into.Count > 0:
		into.Status = Found
	case removing:
		into.Status = MessageWasRemoving
	}
	into.Expired = removing
	into.SuggestFromReplica = end-lastPhysical > s.memory()
	return nil
}

// rebuildAdvice is the remedy for a corrupt ConsumeQueue.
const rebuildAdvice = "stop the broker and delete the queue's directory; the next startup rebuilds it"

// rollQueue is the first offset of the next file of a queue.
func (s *Store) rollQueue(offset int64) int64 {
	units := (s.cfg.ConsumeQueueFileSize + consumequeue.UnitSize - 1) / consumequeue.UnitSize
	return (offset/units + 1) * units
}

// Limit puts the limits of reads in force, which must be valid; the next Get keeps to them.
func (s *Store) Limit(r ReadConfig) { s.reading.Store(&r) }

// memory is how far behind the end of the log a record counts as in memory (StoreUtil, accessMessageInMemoryMaxRatio).
func (s *Store) memory() int64 {
	r := s.reading.Load()
	return r.PhysicalMemory / 100 * int64(r.MemoryRatio)
}

// choose goes over the units from into.NextBegin on and picks records until a limit is reached. next is the offset behind the last one looked at.
func (s *Store) choose(offset int64, maxCount, maxBytes int, f Filter, end int64, into *GetResult, g *getter) (lastPhysical, next int64) {
	next, bytes, count := into.NextBegin, into.Bytes, into.Count
	limits, memoryBegin := s.reading.Load(), end-s.memory()
	var spots []damage.Entry // the tags code of a damaged record may have been computed from the damage
	if f != nil {
		spots = s.damage.Entries()
	}
	first, units := int(next-offset), g.units.Len()
	picks, n := slices.Grow(g.picks[:0], min(max(units-first, 0), max(maxCount, 1))), 0
	picks = picks[:cap(picks)] // filled in place, which is several times faster than appending
	for i := first; i < units; i++ {
		u := g.units.At(i)
		countMax, bytesMax := limits.Transfer(u.PhysicalOffset >= memoryBegin, g.wide)
		if count+n > 0 && (count+n >= min(maxCount, countMax) || bytes+int(u.Size) > min(maxBytes, bytesMax)) { // RocketMQ's isTheBatchFull
			break
		}
		if bytes >= maxBytes || !u.Valid() { // the next Get reports an invalid entry
			break
		}
		next = offset + int64(i) + 1
		if u.Filler() {
			continue
		}
		lastPhysical = u.PhysicalOffset
		if f != nil && !f.MatchTagsCode(u.TagsCode) && u.TagsCode != standInTagsCode && !inLogSpot(spots, u.PhysicalOffset) {
			continue
		}
		picks[n] = pick{u.PhysicalOffset, u.Size, next}
		n, bytes = n+1, bytes+int(u.Size)
	}
	g.picks = picks[:n]
	return lastPhysical, next
}

// collect copies the picked records into views. removing tells that some are gone.
func (s *Store) collect(f Filter, into *GetResult, g *getter) (removing bool, err error) { //nolint:gocognit // one loop, whose exits are its cases
	var view View
	used := 0
	for i := 0; i < len(g.picks); {
		p := g.picks[i]
		if int(p.size) > viewBytesMax { // no memory for what a damaged entry claims
			switch err := s.begins(p, g); {
			case errors.Is(err, commitlog.ErrNotFound):
				if err := s.gone(p); err != nil {
					return removing, into.stop(view, used, p, err)
				}
				removing = true
				i++
				continue
			case err != nil:
				return removing, into.stop(view, used, p, err)
			}
		}
		if used+int(p.size) > len(view.Bytes) {
			into.add(view, used)
			used = 0
			if view, err = s.newView(into.Bytes, viewSize(g.picks[i:]), s.cfg.ResultsBytesMax); err != nil {
				return removing, into.stop(view, used, p, err)
			}
		}
		n, err := s.readPicks(g, i, view.Bytes[used:])
		if errors.Is(err, commitlog.ErrNotFound) {
			if err := s.gone(p); err != nil {
				return removing, into.stop(view, used, p, err)
			}
			removing = true
			i++
			continue
		}
		if err != nil {
			return removing, into.stop(view, used, p, err)
		}
		// With a filter, what does not match is taken out again.
		from, inMemory := used, s.log.InMemory(p.offset) // if the first record still is, so were all
		for _, p := range g.picks[i : i+n] {
			record := view.Bytes[from : from+int(p.size)]
			from += int(p.size)
			// The copy is tied to this place in this queue, so a match also proves the topic and the queue offset.
			if inMemory || !logsum.Proves(record, p.offset, g.copies.Of(p.next-1)) {
				if err := s.intact(record, p, g, inMemory); err != nil {
					return removing, into.stop(view, used, p, err)
				}
			}
			if damage.IsPlaceholder(record) || f != nil && !f.MatchRecord(record) {
				continue
			}
			if used += len(record); used < from {
				copy(view.Bytes[used-len(record):], record)
			}
			into.Count++
		}
		i += n
	}
	into.add(view, used)
	return removing, nil
}

// viewSize is the size of the leading picks that share one buffer.
func viewSize(picks []pick) (size int) {
	for _, p := range picks {
		if size > 0 && size+int(p.size) > viewBytesMax {
			break
		}
		size += int(p.size)
	}
	return size
}

// intact checks that a record is what its queue entry says. What comes from a file is checked to the last byte:
// clients do not look, and a wrong size would make them misread all that follows. Its place in the queue, which clients commit
// as their progress, is compared too; light queues (%LMQ%) alone point at records of others.
func (s *Store) intact(record []byte, p pick, g *getter, inMemory bool) error {
	size, magic := message.RecordHead(record)
	if !logsum.Marked(record) && (inMemory && size == p.size && message.IsRecordMagic(magic) ||
		g.sums.IsRecordAt(record, p.offset, g.topic, g.queue, p.next-1)) {
		return nil
	}
	return s.examine(record, p, g)
}

// examine accepts the record of a light queue, and otherwise says what is wrong.
func (s *Store) examine(record []byte, p pick, g *getter) error {
	err := g.misfit(record, p)
	if err == nil {
		return nil
	}
	switch found := s.log.Examine(p.offset); {
	case errors.Is(found, logsum.ErrDamaged):
		return s.logError(p.offset, found)
	case found == nil && s.readWhole(record, p.offset) == nil: // a repair may have finished since the first read
		g.sums = s.log.Checksums().Cursor()
		if err = g.misfit(record, p); err == nil {
			return nil
		}
	}
	file := p.offset / s.cfg.CommitLogFileSize * s.cfg.CommitLogFileSize
	return s.damaged(p, fmt.Errorf("%w: record at offset %d of the log, byte %d of file %s, queue offset %d: %w",
		ErrCorrupt, p.offset, p.offset-file, segment.Name(file), p.next-1, err))
}

// misfit returns why record is not the intact record of p, or nil.
func (g *getter) misfit(record []byte, p pick) error {
	r, err := message.DecodeRecord(record, true)
	if err == nil && (r.Size != p.size || r.PhysicalOffset != p.offset) {
		err = fmt.Errorf("record header has size %d and offset %d, but its ConsumeQueue entry has size %d", r.Size, r.PhysicalOffset, p.size)
	}
	if err == nil && (r.QueueOffset != p.next-1 || r.QueueID != g.queue || string(r.Topic) != g.topic) &&
		(!names.IsLMQ(g.topic) || lmq.OffsetIn(r.Properties, g.topic) != p.next-1 && !damage.IsPlaceholder(record)) {
		err = fmt.Errorf("record header has topic %q queue %d queue offset %d", r.Topic, r.QueueID, r.QueueOffset)
	}
	if err == nil && (logsum.Marked(record) || !g.sums.Matches(record, p.offset)) {
		err = logsum.ErrMismatch
	}
	return err
}

// gone tells a record that retention took from the front of the log, which is no error, from a queue entry that was damaged
// and points behind its end: skipping that would lose an acknowledged message without a word.
func (s *Store) gone(p pick) error {
	if p.offset < s.log.Begin() {
		return nil
	}
	return s.damaged(p, fmt.Errorf("%w: queue offset %d points to CommitLog offset %d, which holds no record; %s",
		ErrCorrupt, p.next-1, p.offset, rebuildAdvice))
}

// damaged logs once what readers are told.
func (s *Store) damaged(p pick, err error) error {
	s.readFailure.Store(&readFailure{err, s.cfg.Now()})
	if s.corruptAt.Swap(p.offset+1) != p.offset+1 { // a consumer asks again and again
		s.logger.Error("corrupt message on disk; reads of it fail, other messages are served; run `quorate store verify`", slog.Any("error", err))
	}
	return err
}

// begins looks whether a record of the size of its queue entry begins where that says.
func (s *Store) begins(p pick, g *getter) error {
	var head [message.BlankSize]byte
	if err := s.readWhole(head[:], p.offset); err != nil {
		return err
	}
	if size, magic := message.RecordHead(head[:]); size == p.size && message.IsRecordMagic(magic) {
		return nil
	}
	return s.examine(head[:], p, g)
}

// stop ends a Get before p, which is damaged. What lies before it is good: the next Get says what is wrong.
func (g *GetResult) stop(view View, used int, p pick, damage error) error {
	if g.Count == 0 {
		view.Release()
		return damage
	}
	g.add(view, used)
	g.NextBegin = p.next - 1
	return nil
}

func (g *GetResult) add(view View, used int) {
	if used == 0 {
		view.Release()
		return
	}
	view.Bytes = view.Bytes[:used]
	g.Views = append(g.Views, view)
	g.Bytes += used
}

// readPicks is readRun, except that an unreadable place fails only the records that lie in it.
func (s *Store) readPicks(g *getter, i int, b []byte) (int, error) {
	n, err := s.readRun(g, i, b)
	if err == nil || errors.Is(err, commitlog.ErrNotFound) {
		return n, err
	}
	p := g.picks[i]
	if n != 1 {
		err = s.readWhole(b[:p.size], p.offset)
	}
	return 1, s.blame(p.offset, err)
}

// readRun reads the picks from i on that fit into b and can be had at once, back to back, and returns how many.
func (s *Store) readRun(g *getter, i int, b []byte) (n int, err error) {
	first := g.picks[i]
	size, end, last := int(first.size), first.offset+int64(first.size), i+1
	// In memory each record is copied out by itself; in files, neighbours come with one read.
	inMemory := s.log.InMemory(first.offset)
	whole := true // no bytes between them
	fileEnd := (first.offset/s.cfg.CommitLogFileSize + 1) * s.cfg.CommitLogFileSize
	for ; last < len(g.picks); last++ {
		p := g.picks[last]
		reach := p.offset + int64(p.size)
		if size+int(p.size) > len(b) || p.offset < end || p.offset >= fileEnd {
			break
		}
		apart := !whole || p.offset != end // once there is a gap, all goes through the span
		if apart && (inMemory || p.offset-end > spanGapMax || reach-first.offset > spanMax || reach-first.offset > int64(size+int(p.size))*spanDensity) {
			break
		}
		whole = !apart
		size, end = size+int(p.size), reach
	}
	if whole {
		return last - i, s.readWhole(b[:size], first.offset)
	}
	span := int(end - first.offset)
	if cap(g.span) < span {
		g.span = make([]byte, spanMax)
	}
	if err := s.readWhole(g.span[:span], first.offset); err != nil {
		return 0, err
	}
	at := 0
	for _, p := range g.picks[i:last] {
		from := p.offset - first.offset
		at += copy(b[at:], g.span[from:from+int64(p.size)])
	}
	return last - i, nil
}

// readWhole fills b from the log. What is not whole there is not found.
func (s *Store) readWhole(b []byte, offset int64) error {
	n, err := s.log.Read(b, offset)
	if err == nil && n < len(b) {
		err = commitlog.ErrNotFound
	}
	return err
}

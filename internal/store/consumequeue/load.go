package consumequeue

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/store/segment"
)

// Bounds is what the log and the checkpoint say about the queues at start.
type Bounds struct {
	// LogMin is the first byte of the log.
	LogMin int64
	// Trusted is the physical offset up to which units are known to be durable: those of records at or behind it are
	// dropped, for the store dispatches these records again.
	Trusted int64
	// Known is what queues were like, or had already grown beyond: a queue that is shorter was damaged. Nil: nothing known.
	Known map[Key]Known
	// Trimmed is where the log began when that was written, -1 when nobody says.
	Trimmed int64
	// Complete: after a clean stop Known has every queue, and each is exactly like that. Directories are not listed.
	Complete bool
	// Dispatched is the offset after which no trusted unit's record ends, 0 if that is not known.
	Dispatched int64
}

// Known is what a queue was like: the first offset in its files, the first whose record the log had, and its end.
type Known struct {
	First, Min, End int64
	// Oldest is the CommitLog offset of the record at Min, and Last the end of the last record. Either is 0 if it is not known.
	Oldest, Last int64
}

// TrustAll is the Trusted of a store that was closed cleanly.
const TrustAll int64 = math.MaxInt64

// Key names a queue.
type Key struct {
	Topic string
	ID    int32
}

// Damage is a queue whose files do not hold what they should. The store rebuilds it from the log, from physical offset
// From on.
type Damage struct {
	Key
	Reason string
	From   int64
}

// Open reads the directory and finds the ends of all queues (RocketMQ ConsumeQueue.recover). It reports queues to be
// rebuilt, and starts no goroutine that outlives it.
func Open(cfg Config, bounds Bounds, logger *slog.Logger) (*Table, []Damage, error) {
	if err := cfg.Validate(); err != nil {
		return nil, nil, err
	}
	t := newTable(cfg, logger)
	keys, err := t.list(bounds)
	if err != nil {
		return nil, nil, err
	}
	l := &loader{t: t, bounds: bounds}
	if err := l.loadAll(keys); err != nil {
		return nil, nil, errors.Join(err, t.Close())
	}
	damaged := make(map[Key]bool, len(l.damage))
	for _, d := range l.damage {
		damaged[d.Key] = true
	}
	for k, known := range bounds.Known {
		q := t.Lookup(k.Topic, k.ID)
		switch {
		case damaged[k]:
		case q == nil || q.end == 0:
			l.damage = append(l.damage, Damage{k, fmt.Sprintf("queue is missing, expected end offset %d", known.End), bounds.LogMin})
		case q.end < known.End:
			l.damage = append(l.damage, Damage{k, fmt.Sprintf("ends at %d, expected %d", q.end, known.End), q.resume(bounds.LogMin)})
		}
	}
	return t, l.damage, nil
}

// resume is where a rebuild of q has to begin. A queue without a unit may have lost any of them.
func (q *Queue) resume(logMin int64) int64 { return max(q.maxPhysical, logMin) }

// list finds the queue directories.
func (t *Table) list(bounds Bounds) ([]Key, error) {
	if bounds.Complete {
		keys := make([]Key, 0, len(bounds.Known))
		for k := range bounds.Known {
			keys = append(keys, k)
		}
		// Neighbors share directories and blocks of inodes.
		slices.SortFunc(keys, func(a, b Key) int { return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.ID, b.ID)) })
		return keys, nil
	}
	return List(t.cfg.FS, t.cfg.Dir)
}

// List finds the queue directories below dir, which need not be there.
func List(fsys vfs.FS, dir string) ([]Key, error) {
	topics, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list ConsumeQueues: %w", err)
	}
	var keys []Key
	for _, topic := range topics {
		if !topic.Dir && !topic.Broken {
			continue
		}
		ids, err := fsys.ReadDir(dir + "/" + topic.Name)
		if err != nil {
			return nil, fmt.Errorf("list ConsumeQueues: %w", err)
		}
		for _, e := range ids {
			id, err := strconv.ParseInt(e.Name, 10, 32)
			if (e.Dir || e.Broken) && err == nil && strconv.FormatInt(id, 10) == e.Name {
				keys = append(keys, Key{topic.Name, int32(id)})
			}
		}
	}
	return keys, nil
}

type loader struct {
	t      *Table
	bounds Bounds

	mu     sync.Mutex
	next   int
	damage []Damage
	err    error
}

// coldLoaders is how many reads a start keeps in flight. After a reboot, each queue costs about three from the disk.
const coldLoaders = 16

// run loads the queues in parallel: with 100,000 of them the start is bound by system calls, or by the latency of the disk.
func (l *loader) run(keys []Key) error {
	var wg sync.WaitGroup
	l.next = 0
	for range min(len(keys), max(2*runtime.GOMAXPROCS(0), min(coldLoaders, l.t.cfg.OpenFilesMax))) {
		wg.Go(func() {
			var scratch block
			for {
				l.mu.Lock()
				i := l.next
				l.next++
				failed := l.err != nil
				l.mu.Unlock()
				if failed || i >= len(keys) {
					return
				}
				if err := l.loadOrDiscard(keys[i], &scratch); err != nil {
					l.mu.Lock()
					l.err = errors.Join(l.err, fmt.Errorf("load ConsumeQueue %s/%d: %w", keys[i].Topic, keys[i].ID, err))
					l.mu.Unlock()
				}
			}
		})
	}
	wg.Wait()
	return l.err
}

func (l *loader) load(k Key, scratch *block) error {
	q := l.t.Queue(k.Topic, k.ID)
	if known := l.bounds.Known[k]; l.bounds.Complete && l.unchanged(q, known, scratch) {
		return nil
	}
	entries, err := l.t.cfg.FS.ReadDir(l.t.files.queueDir(q))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // it is missing
	}
	if err != nil {
		return err
	}
	begins, reason, err := l.fileBegins(q, entries)
	if err != nil {
		return err
	}
	if lost := l.lostHead(k, begins); lost != "" {
		begins, reason = nil, lost // what is left goes, and comes back with the rest
	}
	if len(begins) > 0 {
		// Up to here the files are one run; what lies behind a flaw is dropped.
		q.first = begins[0] / UnitSize
		q.end = q.first
		whole, err := l.findEnd(q, begins, scratch)
		if err != nil {
			l.t.files.drop(q, begins[0], begins[len(begins)-1]+l.t.cfg.FileSize) // the caller may remove them
			return err
		}
		if whole != "" && reason == "" {
			reason = whole
		}
	}
	dropped, implausible, err := l.settleEnd(q)
	if err != nil {
		return err
	}
	reason = cmp.Or(reason, implausible)
	q.written, q.tailBegin = q.end, q.end
	if l.bounds.Trusted != TrustAll || dropped || reason != "" {
		if err := l.dropBehind(q, entries, scratch); err != nil {
			return err
		}
	}
	if q.end == q.first { // files without a single unit
		q.first, q.end, q.written, q.tailBegin = 0, 0, 0, 0
	}
	if q.end > 0 {
		if err := l.settleMin(q); err != nil {
			return err
		}
	}
	if reason != "" {
		l.mu.Lock()
		l.damage = append(l.damage, Damage{k, reason, q.resume(l.bounds.LogMin)})
		l.mu.Unlock()
	}
	return nil
}

// unchanged takes a queue of one file as it was known, after a look at its last units and the place behind: most queues of a
// store with very many are like that.
func (l *loader) unchanged(q *Queue, known Known, scratch *block) bool {
	if !l.inOneFile(known) {
		return false
	}
	f, err := l.t.cfg.FS.Open(l.t.files.name(fileKey{q, known.First * UnitSize}))
	if err != nil {
		return false // the long way tells why
	}
	defer func() { _ = f.Close() }() // nothing was written
	from, to := max(known.End-2, known.First), min(known.End+1, known.First+l.t.units)
	low := min(max(known.Min, known.First), known.End)
	if (to-low)*UnitSize <= int64(len(scratch.b)) { // the same read finds the oldest record
		from = min(from, low)
	}
	b := scratch.b[:(to-from)*UnitSize]
	if n, _ := f.ReadAt(b, (from-known.First)*UnitSize); n < len(b) {
		return false
	}
	previous, last := Unit{Size: fillerSize}, decodeUnit(b[(known.End-1-from)*UnitSize:])
	if from < known.End-1 {
		previous = decodeUnit(b[(known.End-2-from)*UnitSize:])
	}
	if !l.mayEndWith(previous, last) || to > known.End && decodeUnit(b[len(b)-UnitSize:]).Valid() {
		return false
	}
	q.adopt(Known{First: known.First, Min: low, End: known.End, Last: last.End()})
	if from <= low && low < known.End {
		q.noteOldest(low, decodeUnit(b[(low-from)*UnitSize:]), unverified)
	}
	return true
}

// inOneFile reports whether known has the present bounds of a queue with a single file.
func (l *loader) inOneFile(known Known) bool {
	return known.First%l.t.units == 0 && known.End > known.First && known.End <= known.First+l.t.units && l.bounds.Trimmed == l.bounds.LogMin
}

// lostHead says that files are missing where a queue began: it began earlier, with records that the log still has.
// Retention removes such files too, after those of the log, so that the beginning is compared only where nothing was removed
// since it was written down: after a clean stop, and in a log that begins where it began then.
func (l *loader) lostHead(k Key, begins []int64) string {
	known, ok := l.bounds.Known[k]
	if !ok || len(begins) == 0 || !l.bounds.Complete && l.bounds.LogMin > 0 && l.bounds.LogMin != l.bounds.Trimmed {
		return ""
	}
	if first := begins[0] / UnitSize; first > known.Min {
		return fmt.Sprintf("begins at %d, the log has records from %d on", first, known.Min)
	}
	return ""
}

// fileBegins lists the run of files that a queue may be read from, and says what is wrong with the others.
func (l *loader) fileBegins(q *Queue, entries []vfs.Entry) (begins []int64, reason string, err error) {
	dir := l.t.files.queueDir(q)
	size := l.t.cfg.FileSize
	for _, e := range entries {
		begin, ok := segment.ParseName(e.Name)
		if !ok || e.Dir {
			continue
		}
		if e.Size > size || begin%size != 0 {
			return nil, "", fmt.Errorf("file %s has %d bytes: mappedFileSizeConsumeQueue=%d does not match; set it to the size of the existing files",
				e.Name, e.Size, size)
		}
		if n := len(begins); reason == "" && n > 0 && begin != begins[n-1]+size {
			reason = "a file is missing before " + e.Name
		}
		if reason != "" {
			continue
		}
		begins = append(begins, begin)
		if e.Size < size {
			if err := l.lengthen(dir + "/" + e.Name); err != nil {
				return nil, "", err
			}
		}
	}
	return begins, reason, nil
}

// lengthen gives a file its full length again; a crash while it was cut, or damage, left it short.
func (l *loader) lengthen(name string) error {
	f, err := l.t.cfg.FS.Open(name)
	if err != nil {
		return err
	}
	err = f.Truncate(l.t.cfg.FileSize)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// findEnd sets the end of q: the first unit that is not valid, or whose record the store dispatches again. A file before
// the last one that is not full is damage.
func (l *loader) findEnd(q *Queue, begins []int64, scratch *block) (reason string, err error) {
	for i, begin := range slices.Backward(begins) {
		n, last, err := l.unitsIn(q, begin, scratch)
		if err != nil {
			return "", err
		}
		if n == 0 {
			continue
		}
		q.end = begin/UnitSize + n
		q.maxPhysical = last.End()
		for j := range begins[:i] {
			n, last, err := l.lastUnitIn(q, begins[j], scratch)
			if err != nil {
				return "", err
			}
			if n < l.t.units {
				q.end = begins[j]/UnitSize + n
				q.maxPhysical = last.End()
				return fmt.Sprintf("file %s is not full", segment.Name(begins[j])), nil
			}
		}
		return "", nil
	}
	return "", nil
}

// lastUnitIn is unitsIn for a file that should be full.
func (l *loader) lastUnitIn(q *Queue, begin int64, scratch *block) (n int64, last Unit, err error) {
	f, err := l.t.cfg.FS.Open(l.t.files.name(fileKey{q, begin}))
	if err != nil {
		return 0, Unit{}, err
	}
	first, err := scratch.unit(f, 0)
	if err == nil {
		last, err = scratch.unit(f, l.t.units-1)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return 0, Unit{}, err
	}
	if first.Valid() && l.trusted(last) {
		return l.t.units, last, nil
	}
	return l.unitsIn(q, begin, scratch)
}

func (l *loader) trusted(u Unit) bool { return u.Valid() && u.PhysicalOffset < l.bounds.Trusted }

// unitsIn counts the units at the front of a file that can be trusted. Behind the durable part there may be anything, but
// no unit of a record before Trusted, so that halving finds the place.
func (l *loader) unitsIn(q *Queue, begin int64, scratch *block) (n int64, last Unit, err error) {
	o, err := l.t.files.acquire(fileKey{q, begin}, false) // the later steps of the load need it too
	if err != nil {
		return 0, Unit{}, err
	}
	defer l.t.files.release(o)
	// Most queues are short: one read settles them.
	got, err := scratch.fill(o.f, 0)
	if err != nil {
		return 0, Unit{}, err
	}
	low, high := int64(0), l.t.units
	for i := range got {
		u := decodeUnit(scratch.b[i*UnitSize:])
		if !l.trusted(u) {
			return int64(i), last, nil
		}
		last = u
		low++
	}
	for low < high {
		mid := low + (high-low)/2
		u, err := scratch.unit(o.f, mid)
		if err != nil {
			return 0, Unit{}, err
		}
		if l.trusted(u) {
			low, last = mid+1, u
		} else {
			high = mid
		}
	}
	return low, last, nil
}

// dropBehind makes the files end where q ends, so that nothing stale can be taken for a unit later.
func (l *loader) dropBehind(q *Queue, entries []vfs.Entry, scratch *block) error {
	t := l.t
	end := q.end * UnitSize
	for _, entrie := range slices.Backward(entries) {
		begin, ok := segment.ParseName(entrie.Name)
		if !ok || entrie.Dir || begin+t.cfg.FileSize <= end {
			continue
		}
		k := fileKey{q, begin}
		switch {
		case begin >= end:
			if err := t.removeFile(k); err != nil {
				return err
			}
		case l.zeroFrom(k, end-begin, scratch):
			t.files.markUnsynced(k) // the zeros may be from a truncation that the last run did not sync
		default:
			if err := t.zeroBehind(k, end-begin); err != nil {
				return err
			}
		}
	}
	return nil
}

// zeroFrom reports whether a file is known to read as zeros from byte at on. After a crash that is true of every idle queue, and
// finding it out costs far less than zeroBehind, which the file system has to journal.
func (l *loader) zeroFrom(k fileKey, at int64, scratch *block) bool {
	o, err := l.t.files.acquire(k, false)
	if err != nil {
		return false // zeroBehind reports it
	}
	defer l.t.files.release(o)
	size := l.t.cfg.FileSize
	b := scratch.b[:min(pageSize-at%pageSize, size-at)]
	if n, _ := o.f.ReadAt(b, at); n < len(b) || bytes.Count(b, []byte{0}) < n {
		return false
	}
	next, err := vfs.NextData(o.f, at+int64(len(b)))
	return err == nil && next >= size
}

// pageSize is the usual unit in which a file system knows the holes of a file.
const pageSize = 4096

// block is one read of a queue file.
type block struct{ b [pageSize]byte }

func (s *block) fill(f vfs.File, unit int64) (units int, err error) {
	n, err := f.ReadAt(s.b[:], unit*UnitSize)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	return n / UnitSize, nil
}

func (s *block) unit(f vfs.File, unit int64) (Unit, error) {
	if _, err := f.ReadAt(s.b[:UnitSize], unit*UnitSize); err != nil {
		return Unit{}, err
	}
	return decodeUnit(s.b[:]), nil
}

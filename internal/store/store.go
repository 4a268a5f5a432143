// Package store is the storage engine of a broker: it opens, recovers, appends, reads and cleans. Formats are RocketMQ's.
// It decides nothing about acknowledgement: it moves the watermarks Appended, Durable and Dispatched, and shows consumers
// what Confirmed covers, which a rule from outside moves.
//
// It is built on the packages below it:
//
//   - commitlog is the log, consumequeue its index by queue, and index its index by key. segment keeps a byte sequence in files of one
//     size.
//   - lmq is the index of LMQs and lite topics, on the ordered table sorted. lmqoffsets converts RocketMQ's file of LMQ offsets.
//   - checkpoint writes small files atomically, and journal persists the changes of a metadata table without rewriting it.
//   - logsum keeps checksums of CommitLog records in side files, and filesum does that for metadata files.
//   - topicbytes counts the bytes that each topic has in the log.
//   - damage lists the places that are known to be damaged, until the broker has repaired them.
//   - storefiles lists the files of a store and how each is treated, and synctime measures fsyncs.
//
// Its goroutines dispatch confirmed records, check the disk, apply retention, merge the LMQ index, rebuild the key index and count bytes.
// Further ones load the queues at startup. Above 1,000 records a second, dispatch pauses 1 ms between rounds, which saves wake-ups. The lock of the
// retention reserve comes before checkpointMu.
//
// The least recently used log files are closed unless they have unsynced data. If a file cannot be opened, sends are refused until it can;
// nothing was written, so retrying is safe. The store never recovers from a panic.
package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/base/watermark"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/store/checkpoint"
	"github.com/quorate/quorate/internal/store/commitlog"
	"github.com/quorate/quorate/internal/store/consumequeue"
	"github.com/quorate/quorate/internal/store/damage"
	"github.com/quorate/quorate/internal/store/index"
	"github.com/quorate/quorate/internal/store/lmq"
	"github.com/quorate/quorate/internal/store/logsum"
	"github.com/quorate/quorate/internal/store/topicbytes"
)

// Errors of appends and reads. Match with errors.Is.
var (
	ErrMessageIllegal    = errors.New("store: message illegal")             // topic, body or properties exceed the format or a limit
	ErrPropertiesTooLong = errors.New("store: properties too long")         //
	ErrNotWritable       = errors.New("store: not writable")                // write-failed latch, disk full, busy, shutting down: the wrapped text says which
	ErrDiskFull          = errors.New("store: disk full")                   // beside ErrNotWritable
	ErrBusy              = errors.New("store: busy")                        // beside ErrNotWritable: no room within a second; alone: no memory for a read
	ErrQueueNotFound     = errors.New("store: queue not found")             //
	ErrRecordNotFound    = errors.New("store: record not found")            // no confirmed record starts at that offset
	ErrRecordExpired     = errors.New("store: record expired")              // beside ErrRecordNotFound: retention deleted it
	ErrLogMissing        = errors.New("store: CommitLog files are missing") // beside ErrCorrupt: Open changed nothing
	ErrStoreLocked       = errors.New("store: locked by another process")
	ErrCorrupt           = errors.New("store: corrupt") // corruption in the middle, never cut
)

// Store is safe for concurrent use.
//
// Locks, in the order in which they may be taken together: checkpointMu, dispatchMu; the parts have their own below.
type Store struct {
	cfg    Config
	logger *slog.Logger
	fsys   vfs.FS

	lock       *checkpoint.Lock // nil on a file system of the caller's
	checkpoint *checkpoint.File
	dirs       logDirs
	log        *commitlog.Log
	queues     *consumequeue.Table
	index      *index.Index // nil with messageIndexEnable=false
	counters   counters
	light      *lmq.Index
	lightSaved chan struct{} // its files may be due for a merge
	topicBytes *topicbytes.Counter
	epochs     *checkpoint.Epochs
	raw        atomic.Bool // bytes of another broker's log were appended: its end may lie within a record

	confirmed, dispatched watermark.Watermark

	// checkpointMu is held while a checkpoint is taken.
	checkpointMu lifecycle.SlowMutex
	written      checkpoint.Checkpoint // the last one
	trimmed      atomic.Int64          // up to where retention is done with the queues: what they are like later may be its work
	endsWritten  int64                 // dispatched of the last queue ends, and when
	endsAt       time.Time
	floors       floorsFile

	checkpointOffset  atomic.Int64 // written.Dispatched
	checkpointIndexed atomic.Int64 // written.Indexed
	keysSyncedAt      time.Time    // by a checkpoint since Open; guarded by checkpointMu
	removals          atomic.Int64 // see QueueRemovals; raised before a queue is removed or truncated

	// dispatchMu is held while a piece of the log is dispatched, so that who takes it finds queues, index batch and
	// Dispatched in agreement.
	dispatchMu lifecycle.SlowMutex
	batch      index.Batch
	buf        []byte
	last       lastRecord
	recut      func() // tells runDispatch of a cut; nil before it runs
	// dispatchOne is dispatchRecord, bound once: a method value made per piece would be an allocation.
	dispatchOne       func(r *message.Record) error
	dispatchReader    *commitlog.Reader // nil before the first read, and after a truncation
	dispatchSums      logsum.Cursor     // finds the checksums that dispatch copies to the ConsumeQueues
	complaints        atomic.Int64
	dispatchedRecords atomic.Uint64
	corruptAt         atomic.Int64 // the offset behind the damaged record that was last complained about

	kick     chan struct{} // something was dispatched
	soon     chan struct{} // much was: a checkpoint is due
	indexOff atomic.Bool   // the index failed; the next start makes up for it

	failed   atomic.Pointer[error]
	diskFull atomic.Pointer[error]
	fullAt   atomic.Int64 // where the log ended when diskFull was last set

	retentionHeld atomic.Bool // the last retention run stopped at a file that is still needed
	blocked       atomic.Pointer[blockage]
	unread        atomic.Pointer[error] // the ErrUnread at which the last retention run stopped
	// draining lasts from an ErrUnread until the disk has room. Only consumers can free that disk, and they need appends of their own.
	draining     atomic.Bool
	ballast      ballast
	disk         atomic.Pointer[diskUse]
	expired      lifecycle.SlowMutex // one retention run at a time
	expiring     int64               // up to where the log was announced to be removed; guarded by expired
	filesMu      lifecycle.SlowMutex // one small file is replaced at a time
	damagedFiles sync.Map            // paths of metadata files that were not usable and are not replaced yet
	manual       chan struct{}
	retained     chan struct{} // the interval of the retention may have changed

	retention atomic.Pointer[RetentionConfig]
	reading   atomic.Pointer[ReadConfig]

	readFailure atomic.Pointer[readFailure]
	reads       vfs.ReadWatch // of all files of fsys
	damage      *damage.List

	refill   refilling
	earliest atomic.Pointer[earliest]
	// prefixedTopics are ordinary topics whose names begin like an LMQ's. It does not change after Open.
	prefixedTopics map[string]bool
	wasForeign     bool
	// clockBehind says that the store opened with a clock before the times in its log.
	clockBehind bool
	recovered   Recovery
	abandoned   bool  // see Abandon
	unproven    int64 // see Unproven

	appendedBytes atomic.Uint64
	lent          atomic.Int64        // bytes that count against ResultsBytesMax
	held          *semaphore.Weighted // bytes lent by HoldRecord

	cutBytes, cutShown atomic.Int64 // see Stats
	ran                atomic.Bool
}

// lastRecord is the last dispatched record.
type lastRecord struct{ offset, storeTime int64 }

// Appended is the end of the log in memory; Durable what fsync covers; Confirmed what consumers may see; Dispatched what
// queues cover.
func (s *Store) Appended() *watermark.Watermark { return s.log.Appended() }

// Written is the end of what survives a kill of the process.
func (s *Store) Written() *watermark.Watermark { return s.log.Written() }

// Durable is the end of what survives a power cut.
func (s *Store) Durable() *watermark.Watermark { return s.log.Durable() }

// Confirmed is the end of what consumers may see. Whoever decides about acknowledgements advances it.
func (s *Store) Confirmed() *watermark.Watermark { return &s.confirmed }

// Dispatched is the end of what the queues cover.
func (s *Store) Dispatched() *watermark.Watermark { return &s.dispatched }

// Begin is the offset of the first byte that the log keeps.
func (s *Store) Begin() int64 { return s.log.Begin() }

// Recovery says what preceded a start. After any of these events, queues may end earlier than they did.
type Recovery struct {
	Crash     bool // the broker did not stop cleanly
	PowerLoss bool // the machine may have lost unflushed writes
	Refusal   bool // a start refused the store, which was then repaired or truncated
	// FlushedReads is set only with PowerLoss. It is Config.FlushedReads of the last run: no consumer has read the lost writes.
	FlushedReads bool
}

// Recovered returns the zero value after a clean stop.
func (s *Store) Recovered() Recovery { return s.recovered }

// Damage lists the places in the CommitLog and the ConsumeQueues that are known to be damaged.
func (s *Store) Damage() *damage.List { return s.damage }

// WriteFailed returns the reason why writes are latched off, or nil. The latch ends only by a reopen.
func (s *Store) WriteFailed() error {
	if err := s.log.WriteFailed(); err != nil {
		return err
	}
	if err := s.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// DiskFull is why there is no room for more, or nil. It ends by itself; what is prepared may still be filled meanwhile.
func (s *Store) DiskFull() error {
	if err := s.diskFull.Load(); err != nil {
		return *err
	}
	return s.log.DiskFull()
}

// FullSince reports whether the disk has been above diskSpaceWarningLevelRatio since the CommitLog reached offset. No later record
// then comes from a producer.
func (s *Store) FullSince(offset int64) bool {
	return s.diskFull.Load() != nil && s.fullAt.Load() <= offset
}

// fail latches writes off: after a failed write or sync nobody knows what is on disk, until a reopen has looked.
func (s *Store) fail(op string, cause error) {
	err := fmt.Errorf("%w: %s failed: %w", ErrNotWritable, op, cause)
	if s.failed.CompareAndSwap(nil, &err) {
		s.logger.Error("store write failed; writes are disabled until the disk is fixed and the broker is restarted", slog.String("operation", op), slog.Any("error", cause))
	}
}

// RequestFlush asks for a flush soon (ASYNC_FLUSH callers that want one); SYNC_FLUSH flushes by itself on append.
func (s *Store) RequestFlush() { s.log.RequestFlush() }

// View borrows record bytes. Release exactly once; the bytes are invalid afterwards.
type View = commitlog.View

// QueueEntry is one consume-queue unit.
type QueueEntry = consumequeue.Unit

// Stats are figures for runtime info and metrics.
type Stats struct {
	MinOffset, AppendedOffset, DurableOffset, ConfirmedOffset, DispatchedOffset int64
	IndexedOffset                                                               int64
	CheckpointOffset                                                            int64 // a start after a kill reads the log from here
	EarliestStoreTime                                                           int64 // −1 without a record
	CommitLogDiskRatio, ConsumeQueueDiskRatio                                   float64
	Writable                                                                    bool
	NotWritableReason                                                           string
	Flushes, FlushedRecords, AppendedRecords, AppendedBytes                     uint64
	CutBytes, CutShown                                                          int64 // see Store.TruncateTo; messages that were confirmed here

	WrittenOffset                          int64  // the end of what survives a kill of the process
	CommitLogDiskBytes, CommitLogFreeBytes uint64 // of the disk that CommitLogDiskRatio describes
}

// Stats returns current figures.
func (s *Store) Stats() Stats {
	log := s.log.Stats()
	written := s.log.Written().Load() // before Appended, which it must not exceed
	st := Stats{
		MinOffset: s.log.Begin(), AppendedOffset: s.log.Appended().Load(), DurableOffset: s.log.Durable().Load(),
		ConfirmedOffset: s.confirmed.Load(), DispatchedOffset: s.dispatched.Load(), EarliestStoreTime: s.earliestStoreTime(),
		Writable: true,
		Flushes:  log.Flushes, FlushedRecords: log.Records, AppendedRecords: log.Records, AppendedBytes: s.appendedBytes.Load(),
		CutBytes: s.cutBytes.Load(), CutShown: s.cutShown.Load(), WrittenOffset: written,
	}
	if st.CheckpointOffset = s.checkpointed(); s.index != nil {
		st.IndexedOffset, st.CheckpointOffset = s.index.Covered(), min(st.CheckpointOffset, s.checkpointIndexed.Load())
	}
	if use := s.disk.Load(); use != nil {
		st.CommitLogDiskRatio, st.ConsumeQueueDiskRatio = use.log, use.queues
		st.CommitLogDiskBytes, st.CommitLogFreeBytes = use.logDisk.Total, use.logDisk.Free
	}
	if err := errors.Join(s.log.WriteFailed(), cmp.Or(s.refusal(), s.log.DiskFull())); err != nil {
		st.Writable, st.NotWritableReason = false, err.Error()
	}
	return st
}

// QueueArrived is the watermark of one queue's max offset: a held pull waits on it. It closes when the queue is deleted.
// A queue that does not exist yet has one too, for as long as the store is open: the caller has checked the name.
func (s *Store) QueueArrived(topic string, queueID int32) *watermark.Watermark {
	if s.isLight(topic, queueID) {
		return s.light.Arrived(topic)
	}
	return s.queues.Queue(topic, queueID).Arrived()
}

// QueueFrom is the first offset of a queue whose message lies at physical or behind it, or the queue's end.
func (s *Store) QueueFrom(topic string, queueID int32, physical int64) (int64, error) {
	if s.isLight(topic, queueID) {
		return s.lightFrom(topic, physical)
	}
	q := s.queues.Lookup(topic, queueID)
	if q == nil {
		return 0, nil
	}
	return q.From(physical)
}

// QueueBounds returns min and max (exclusive) offset; 0, 0 for an unknown queue.
func (s *Store) QueueBounds(topic string, queueID int32) (minOffset, maxOffset int64) {
	minOffset, maxOffset, _ = s.ReadQueueBounds(topic, queueID) // ReadFailed reports the error
	return minOffset, maxOffset
}

// QueueEnd is the max offset of QueueBounds.
func (s *Store) QueueEnd(topic string, queueID int32) int64 {
	_, end := s.QueueBounds(topic, queueID)
	return end
}

// ReadQueueBounds is QueueBounds for callers that must not take an unreadable LMQ for a deleted one.
func (s *Store) ReadQueueBounds(topic string, queueID int32) (minOffset, maxOffset int64, err error) {
	q, err := s.reader(topic, queueID)
	if q != nil {
		minOffset, maxOffset = q.Bounds()
	}
	return minOffset, maxOffset, err
}

// Flush writes out and syncs everything appended so far, in the caller's goroutine.
func (s *Store) Flush(context.Context) error { return s.log.Flush() }

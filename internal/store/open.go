package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/store/checkpoint"
	"github.com/quorate/quorate/internal/store/commitlog"
	"github.com/quorate/quorate/internal/store/consumequeue"
	"github.com/quorate/quorate/internal/store/damage"
	"github.com/quorate/quorate/internal/store/index"
	"github.com/quorate/quorate/internal/store/lmq"
	"github.com/quorate/quorate/internal/store/segment"
)

// Names under the root. queueEndsName is ours; RocketMQ does not look at it.
const (
	lockName       = "lock"
	abortName      = "abort"
	checkpointName = "checkpoint"
	queueEndsName  = "quorate-queue-ends"
	configDir      = "config"
)

// Open takes the files under cfg.RootDir, locks them and recovers. Its time grows with what a checkpoint does not cover,
// not with the size of the log. It starts no goroutine that outlives it.
func Open(cfg Config, logger *slog.Logger) (*Store, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	s := &Store{
		cfg: cfg, logger: logger.With(slog.String("component", "store")), fsys: cfg.FS, held: semaphore.NewWeighted(cfg.heldBytesMax()),
		kick: make(chan struct{}, 1), soon: make(chan struct{}, 1), manual: make(chan struct{}, 1), retained: make(chan struct{}, 1),
		buf: make([]byte, dispatchChunk), lightSaved: make(chan struct{}, 1), ballast: ballast{turn: make(chan struct{}, 1)},
		damage: damage.NewList(),
	}
	s.retention.Store(&cfg.Retention)
	s.Limit(cfg.Read)
	s.batch.WithTags = cfg.IndexTags
	s.dispatchOne = s.dispatchRecord
	if s.fsys == nil {
		s.fsys = vfs.OS()
	}
	s.fsys = s.reads.Wrap(s.fsys)
	if err := s.open(vfs.IsOS(cfg.FS)); err != nil {
		return nil, errors.Join(err, s.closeFiles())
	}
	return s, nil
}

func (s *Store) open(lock bool) error {
	begun := time.Now()
	if err := vfs.MakeDir(s.fsys, s.cfg.RootDir); err != nil {
		return fmt.Errorf("create store directory: %w", err)
	}
	if lock {
		l, err := checkpoint.Acquire(s.cfg.path(lockName))
		if errors.Is(err, checkpoint.ErrLocked) {
			return errors.Join(ErrStoreLocked, err)
		}
		if err != nil {
			return err
		}
		s.lock = l
	}
	s.lendBallastToStartup()
	aborted, err := checkpoint.Aborted(s.fsys, s.cfg.path(abortName))
	if err != nil {
		return fmt.Errorf("check abort marker: %w", err)
	}
	r := recovery{s: s, aborted: aborted, firstLight: math.MaxInt64}
	if err := r.findLog(); err != nil {
		return fmt.Errorf("open store %s: %w", s.cfg.RootDir, err)
	}
	if err := s.openRefill(); err != nil {
		return err
	}
	if r.deleted, err = s.deletions(); err != nil {
		return err
	}
	if err := checkpoint.SetAborted(s.fsys, s.cfg.path(abortName)); err != nil {
		return err
	}
	refusal, err := checkpoint.ReadRefusal(s.fsys, s.cfg.path(refusalName))
	if err != nil {
		return err
	}
	r.refusal = refusal
	if err := r.run(); err != nil {
		if bad, ok := errors.AsType[*badRecordError](err); ok { // an index was rebuilt from a part of the log that the scan had trusted
			err = &commitlog.CorruptError{Offset: bad.offset, File: segment.Name(bad.offset - bad.offset%s.cfg.CommitLogFileSize), Reason: err.Error()}
		}
		if errors.Is(err, commitlog.ErrCorrupt) {
			err = errors.Join(ErrCorrupt, err, s.refuse(err, r.powerLoss()))
		} else if errors.Is(err, errUnreadable) {
			err = fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		if !aborted && (errors.Is(err, ErrCorrupt) || errors.Is(err, commitlog.ErrFileSize)) {
			// Nothing was cut or appended. With the marker left, the next start would take damage for a tail that a power loss
			// tore, and cut.
			err = errors.Join(err, checkpoint.ClearAborted(s.fsys, s.cfg.path(abortName)))
		}
		return fmt.Errorf("recover store %s: %w", s.cfg.RootDir, err)
	}
	s.queues.VerifyWith(entryJudge{s})
	s.openTopicBytes()
	if err := s.settleRefusal(refusal); err != nil {
		return err
	}
	if err := s.openEpochs(); err != nil {
		return err
	}
	if behind := max(r.saved.PhysicTime, r.found.LastStoreTimestamp) - s.cfg.Now().UnixMilli(); behind > 0 {
		s.clockBehind = true
		s.logger.Warn("the clock is behind the last message in the log; new messages reuse their queue's last store timestamp until it catches up",
			slog.Duration("behind", time.Duration(behind)*time.Millisecond))
	}
	s.recordRun()
	s.checkDisk()
	s.logger.Info("store opened", slog.String("root", s.cfg.RootDir), slog.Bool("clean_stop", !aborted),
		slog.Int64("begin", s.log.Begin()), slog.Int64("end", s.log.Appended().Load()),
		slog.Int64("scanned_bytes", r.found.End-r.found.From), slog.Int64("records", r.found.Records),
		slog.Duration("took", time.Since(begun)))
	return nil
}

// recordRun makes the checkpoint describe this run before the first append. Otherwise an early kill would look like a power cut.
// After a real one the checkpoint stays, because a start that fails later must find that power cut again.
func (s *Store) recordRun() {
	if !s.recovered.PowerLoss && (s.written.Boot != s.cfg.Boot || s.written.FlushedReads != s.cfg.FlushedReads) {
		s.keep(regular)
	}
}

// recovery is one start: what the checkpoint says, what the files hold, what has to be dispatched again.
type recovery struct {
	s       *Store
	aborted bool
	refusal *Refusal       // of an earlier start, nil without one
	list    []segment.File // of the log
	deleted map[string]deletion
	known   map[consumequeue.Key]consumequeue.Known // from queueEndsName

	saved  checkpoint.Checkpoint
	source checkpoint.Source
	begin  int64 // of the log
	files  int64 // end of the log's files
	from   int64 // the scan begins here
	queues int64 // records from here on are dispatched to queues: what lies before they hold, or had deleted
	held   int64 // records that end above are not dispatched
	found  commitlog.Recovered

	firstLight int64 // the first scanned record that concerns the LMQ index
}

func (r *recovery) run() error {
	s := r.s
	file, saved, source, err := checkpoint.Open(s.fsys, s.cfg.path(checkpointName))
	if err != nil {
		return err
	}
	s.checkpoint, r.saved, r.source = file, saved, source
	if s.wasForeign = source != checkpoint.Ours && source != checkpoint.Damaged; source == checkpoint.Ours {
		s.setWritten(saved)
	}
	if err := s.openLog(); err != nil {
		return err
	}
	trusted, err := r.plan()
	if err != nil {
		return err
	}
	if err := r.openQueues(trusted); err != nil {
		return err
	}
	if err := r.openIndex(); err != nil {
		return err
	}
	if r.refusal != nil && r.refusal.Accepted {
		r.back(r.refusal.Offset)
	}
	if err := r.scan(); err != nil {
		return err
	}
	return r.finish()
}

func (s *Store) openLog() (err error) {
	for _, dir := range s.dirs.writable {
		if err := vfs.MakeDir(s.fsys, dir); err != nil {
			return fmt.Errorf("create CommitLog directory %s: %w", dir, err)
		}
	}
	cfg := s.cfg.logConfig()
	cfg.Dirs = placement{fsys: s.fsys, dirs: s.dirs, fileSize: cfg.FileSize, retention: &s.retention}
	cfg.ChecksumDir, cfg.Damage = s.cfg.path(logChecksumsDir), s.damage
	s.log, err = commitlog.Open(cfg, s.fsys, s.logger)
	return err
}

// plan decides from where on the log is scanned, and up to which offset units of the queues are believed.
func (r *recovery) plan() (trusted int64, err error) {
	switch {
	case r.source == checkpoint.Ours:
		r.from, trusted = max(r.saved.Dispatched, r.begin), consumequeue.TrustAll
		if r.aborted {
			trusted = r.saved.Dispatched
		}
	case !r.aborted:
		// RocketMQ stopped cleanly, or nothing is known: what the queues hold is whole; openQueues sets from.
		r.from, trusted = math.MaxInt64, consumequeue.TrustAll
	default:
		// RocketMQ was killed: its checkpoint knows times.
		if r.source == checkpoint.Damaged {
			r.s.logger.Warn("checkpoint is corrupt; rebuilding ConsumeQueues and index from the whole CommitLog")
		}
		if r.from, err = r.fileByTime(min(r.saved.PhysicTime, r.saved.LogicsTime) - javaSlackMillis); err != nil {
			return 0, err
		}
		trusted = r.from
	}
	if r.from != math.MaxInt64 && r.from > r.files {
		return 0, &commitlog.CorruptError{Offset: r.from, Reason: fmt.Sprintf(
			"the checkpoint covers the log up to this offset, but its files end at %d", r.files)}
	}
	return trusted, nil
}

// javaSlackMillis is what StoreCheckpoint.getMinTimestamp takes off.
const javaSlackMillis = 3000

// fileByTime is the begin of the last file whose first record was stored at or before ms, or of the first file.
func (r *recovery) fileByTime(ms int64) (int64, error) {
	size := r.s.cfg.CommitLogFileSize
	for at := r.files - size; at > r.begin; at -= size {
		stored, ok, err := r.firstStoreTime(at)
		if err != nil {
			return 0, err
		}
		if ok && stored <= ms {
			return at, nil
		}
	}
	return r.begin, nil
}

func (r *recovery) firstStoreTime(begin int64) (ms int64, ok bool, err error) {
	f, err := r.s.fsys.Open(r.list[(begin-r.begin)/r.s.cfg.CommitLogFileSize].Path)
	if err != nil {
		return 0, false, fmt.Errorf("read CommitLog file: %w", err)
	}
	var head [headBytesTime]byte
	n, err := f.ReadAt(head[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, false, errors.Join(fmt.Errorf("read CommitLog file: %w", err), f.Close())
	}
	ms, ok = storeTimeOf(head[:n])
	return ms, ok, f.Close()
}

// back moves the beginning of the scan back. Offsets that come from queues or index are not proven to begin a record, a
// file's beginning does.
func (r *recovery) back(offset int64) {
	if offset < r.from {
		size := r.s.cfg.CommitLogFileSize
		r.from = max(offset/size*size, r.begin)
	}
}

func (r *recovery) openQueues(trusted int64) error {
	s := r.s
	bounds := consumequeue.Bounds{LogMin: r.begin, Trusted: trusted}
	if r.source == checkpoint.Ours {
		bounds.Known, bounds.Trimmed, bounds.Complete = r.queueEnds()
		bounds.Dispatched = r.saved.Dispatched
	}
	table, damages, err := consumequeue.Open(s.cfg.queueConfig(s.fsys), bounds, s.logger)
	if err != nil {
		return err
	}
	s.queues, s.counters.queues, r.known = table, table, bounds.Known
	s.trimmed.Store(r.begin)
	newest, some := int64(0), false
	table.Each(func(q *consumequeue.Queue) {
		newest = max(newest, q.MaxPhysical())
		some = some || q.Exists()
	})
	none := bounds.Known != nil && len(bounds.Known) == 0 // there were none: their topics had been deleted
	if !some && !none && r.begin < r.files {
		r.back(r.begin)
	} else if r.source != checkpoint.Ours {
		if newest > r.files {
			s.logger.Warn("ConsumeQueues are ahead of the CommitLog; truncating them", slog.Int64("queues_end", newest), slog.Int64("files_end", r.files))
		}
		r.back(max(min(newest, r.files-1), r.begin))
	}
	if r.from == math.MaxInt64 { // an empty log
		r.from = r.begin
	}
	for _, d := range damages {
		s.logger.Warn("rebuilding ConsumeQueue from the CommitLog", slog.String("topic", d.Topic), slog.Int("queue", int(d.ID)),
			slog.String("reason", d.Reason), slog.Int64("from", d.From))
		r.back(d.From)
	}
	r.queues = r.from
	return nil
}

// queueEnds reads what the queues were like. Without the file nothing is known. It is complete after a clean stop.
func (r *recovery) queueEnds() (known map[consumequeue.Key]consumequeue.Known, trimmed int64, complete bool) {
	content, err := vfs.ReadFile(r.s.fsys, r.s.cfg.path(queueEndsName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, -1, false
	}
	var dispatched int64
	var ends []checkpoint.QueueEnd
	if err == nil {
		dispatched, trimmed, ends, err = checkpoint.DecodeEnds(content)
	}
	if err != nil {
		r.s.logger.Warn("cannot read quorate-queue-ends; missing ConsumeQueue files may go unnoticed", slog.Any("error", err))
		return nil, -1, false
	}
	if dispatched > r.saved.Dispatched {
		return nil, -1, false
	}
	known = make(map[consumequeue.Key]consumequeue.Known, len(ends))
	for _, e := range ends {
		known[consumequeue.Key{Topic: e.Topic, ID: e.ID}] = consumequeue.Known{First: e.First, Min: e.Min, End: e.End, Oldest: e.Oldest, Last: e.Last}
	}
	return known, trimmed, !r.aborted && dispatched == r.saved.Dispatched
}

func (r *recovery) openIndex() error {
	s := r.s
	if !s.cfg.IndexEnable {
		return nil
	}
	x, err := index.Open(s.cfg.indexConfig(s.fsys), index.Bounds{
		LogBegin: r.begin, LogEnd: max(r.files, 0), Clean: !r.aborted, Foreign: r.source != checkpoint.Ours,
	}, s.logger)
	if err != nil {
		return err
	}
	s.index = x
	switch {
	case r.source != checkpoint.Ours:
		r.back(x.Resume())
	case x.Newest() < r.saved.IndexTime:
		s.logger.Warn("index files are missing; rebuilding them from the CommitLog", slog.Int64("from", x.Resume()))
		r.back(x.Resume())
	default:
		r.from = min(r.from, max(r.saved.Indexed, r.begin))
	}
	return nil
}

// scan walks the log and dispatches what is not known to be in queues and index.
func (r *recovery) scan() error {
	s := r.s
	r.held = math.MaxInt64
	if s.cfg.HoldConfirmed && r.source == checkpoint.Ours {
		r.held = max(r.saved.Dispatched, r.saved.Confirm)
	}
	progress := time.Now()
	how := commitlog.Recovery{
		From: r.from, Durable: min(r.saved.Durable, r.files), PowerLoss: r.powerLoss(), CheckCRC: s.cfg.CheckCRC,
		ZeroFilled: r.source == checkpoint.Ours, Continuer: r.continuer(), Witness: r.witness(),
	}
	if r.refusal != nil && r.refusal.Accepted {
		how.GivenUp, how.Durable = &r.refusal.Offset, min(how.Durable, r.refusal.Offset)
	}
	s.dispatchSums = s.log.Checksums().Cursor()
	found, err := s.log.Recover(how, func(offset int64, record *message.Record) error {
		if s.cfg.Recovering != nil {
			s.cfg.Recovering(offset-r.from, max(r.files, offset)-r.from)
		}
		if time.Since(progress) > progressEvery {
			progress = time.Now()
			s.logger.Info("recovering the CommitLog", slog.Int64("offset", offset), slog.Int64("files_end", r.files))
		}
		return r.take(record)
	})
	r.found = found
	if err != nil {
		return err
	}
	return r.submit()
}

// powerLoss reports whether the machine may have lost power since the log was last written.
func (r *recovery) powerLoss() bool {
	if r.refusal != nil { // nothing was written since: whatever happened to the machine later, it tore nothing
		return r.refusal.PowerLoss
	}
	sameBoot := r.source == checkpoint.Ours && r.s.cfg.Boot != 0 && r.saved.Boot == r.s.cfg.Boot
	return r.aborted && !sameBoot
}

const progressEvery = 3 * time.Second

func (r *recovery) take(record *message.Record) error {
	s := r.s
	if lmq.Concerns(record.Topic, record.Properties) {
		r.firstLight = min(r.firstLight, record.PhysicalOffset)
	}
	if r.isDeleted(record.Topic, record.PhysicalOffset) {
		s.last = lastRecord{record.PhysicalOffset, record.StoreTimestamp}
		return nil
	}
	if indexed(record) && record.PhysicalOffset >= r.queues { // of those before, the queues know, or they are deleted
		s.counters.raise(record.Topic, record.QueueID, record.QueueOffset+1)
		if err := r.takeRepairs(record); err != nil {
			return err
		}
	}
	if record.PhysicalOffset >= r.queues && blocksDispatch(record) {
		r.held = min(r.held, record.PhysicalOffset)
	}
	if record.PhysicalOffset+int64(record.Size) > r.held {
		return nil
	}
	if err := s.dispatch(record, record.PhysicalOffset >= r.queues); err != nil {
		return err
	}
	if s.batch.Len() >= submitKeys {
		return r.submit()
	}
	return nil
}

// submitKeys is how many keys a start hands to the index at once.
const submitKeys = 4096

func (r *recovery) submit() error {
	if r.s.index == nil {
		return nil
	}
	if err := r.s.index.Submit(context.Background(), &r.s.batch); err != nil {
		return err
	}
	return r.s.index.Apply()
}

// finish makes queues, index and watermarks end where the log ends.
func (r *recovery) finish() error {
	s := r.s
	end := r.found.End
	s.recovered = Recovery{Crash: r.aborted, PowerLoss: r.powerLoss(), Refusal: r.refusal != nil, FlushedReads: r.powerLoss() && r.saved.FlushedReads}
	s.recallUnproven(end)
	if err := s.queues.CutAbove(end); err != nil {
		return err
	}
	if err := r.restoreFloors(); err != nil {
		return err
	}
	confirmed := min(end, max(r.held, s.log.Begin()))
	if s.index != nil {
		if err := s.index.CutAbove(end); err != nil {
			return err
		}
		s.batch.Cover(confirmed)
		if err := r.submit(); err != nil {
			return err
		}
	}
	s.queues.Announce()
	s.dispatched.Advance(confirmed)
	s.confirmed.Advance(confirmed)
	if err := errors.Join(s.lowerDeletions(r.deleted, end), s.saveLogBegin()); err != nil {
		return err
	}
	return r.openLight()
}

// closeFiles gives back whatever is open.
func (s *Store) closeFiles() error {
	var errs []error
	if s.index != nil {
		errs = append(errs, s.index.Close())
	}
	if s.light != nil {
		errs = append(errs, s.light.Close())
	}
	if s.queues != nil {
		errs = append(errs, s.queues.Close())
	}
	if s.log != nil {
		errs = append(errs, s.log.Close())
	}
	if s.checkpoint != nil {
		errs = append(errs, s.checkpoint.Close())
	}
	if s.lock != nil {
		errs = append(errs, s.lock.Release())
	}
	return errors.Join(errs...)
}

// Abandon is for a broker whose start fails after Open. If Open followed a crash or a refusal, Close then leaves the store as a crash
// does, so that the next start still looks for a lost tail and for consumer offsets beyond it.
func (s *Store) Abandon() { s.abandoned = s.recovered != Recovery{} }

var errAbandoned = errors.New("the startup after a crash or a repair has failed outside the CommitLog")

// Close gives the files back. After a clean Run, or without one, it first checkpoints, and removes the abort marker: the
// next start has nothing to recover.
func (s *Store) Close() error {
	err := s.WriteFailed()
	if s.abandoned {
		err = errAbandoned
		if s.recovered.Refusal { // Open has removed it
			err = errors.Join(err, s.refuse(errAbandoned, false))
		}
	}
	if err == nil {
		err = s.takeCheckpoint(complete)
	}
	if err == nil {
		if err := s.topicBytes.Close(); err != nil {
			s.logger.Warn("cannot save the stored bytes of topics; the next startup counts them again", slog.Any("error", err))
		}
		err = checkpoint.ClearAborted(s.fsys, s.cfg.path(abortName))
	}
	if err != nil {
		s.logger.Warn("closing the store without a checkpoint; the next startup runs crash recovery", slog.Any("error", err))
	}
	s.confirmed.Close(commitlog.ErrClosed)
	s.dispatched.Close(commitlog.ErrClosed)
	return s.closeFiles()
}

package store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/descriptors"
	"github.com/quorate/quorate/internal/base/oserr"
	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/store/checkpoint"
	"github.com/quorate/quorate/internal/store/commitlog"
	"github.com/quorate/quorate/internal/store/consumequeue"
)

// Run flushes, dispatches, indexes, checkpoints and cleans until ctx ends; it then takes no more appends, flushes what is
// appended, dispatches what is confirmed, and checkpoints.
func (s *Store) Run(ctx context.Context) error {
	if s.ran.Swap(true) {
		return errors.New("store: Run may be called only once")
	}
	base := context.WithoutCancel(ctx)
	log := s.stage(base, s.log.Run)
	dispatch := s.stage(base, s.runDispatch)
	var keys *stage
	if s.index != nil {
		keys = s.stage(base, s.runIndex)
	}
	around := s.stage(base, s.runAround)
	signal(s.kick) // a first look: a start may have left much to write

	var err error
	select {
	case <-ctx.Done():
	case <-dispatch.done:
		err = dispatch.err
	}
	// Upstream first: each stage ends with everything that the one before has given it.
	err = errors.Join(err, log.stop())
	err = errors.Join(err, dispatch.stop())
	if err == nil {
		if last := s.dispatchAll(base); last != nil {
			s.logger.Warn("dispatch is incomplete at shutdown; the next startup completes it", slog.Any("error", last))
		}
	}
	if keys != nil {
		_ = keys.stop() // logged and latched where it happened
	}
	_ = around.stop() // its parts have no errors
	return err
}

// stage is a part of Run with an end of its own.
type stage struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error
}

func (s *Store) stage(ctx context.Context, run func(context.Context) error) *stage {
	ctx, cancel := context.WithCancel(ctx)
	st := &stage{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(st.done)
		st.err = run(ctx)
	}()
	return st
}

func (st *stage) stop() error {
	st.cancel()
	<-st.done
	return st.err
}

// runIndex runs the index's worker. Without it queues go on, and the next start indexes what it missed.
func (s *Store) runIndex(ctx context.Context) error {
	err := s.index.Run(ctx)
	if err != nil && ctx.Err() == nil {
		s.indexOff.Store(true)
		s.fail("index", err)
	}
	return err
}

func (s *Store) runAround(ctx context.Context) error {
	var wg sync.WaitGroup
	wg.Go(func() { s.runKeeper(ctx) })
	wg.Go(func() { s.runDiskCheck(ctx) })
	wg.Go(func() { s.runCleaner(ctx) })
	wg.Go(func() { s.runLight(ctx) })
	wg.Go(func() { s.runKeys(ctx) })
	wg.Go(func() { s.topicBytes.Run(ctx) })
	wg.Wait()
	return nil
}

// idleRounds is how often the keeper looks after the last dispatch: queues and index give their memory back meanwhile.
const idleRounds = 4

// runKeeper writes queue units to their files and takes checkpoints while something is dispatched. It sleeps otherwise.
func (s *Store) runKeeper(ctx context.Context) {
	for {
		select {
		case <-s.kick:
		case <-s.postponedEnds():
		case <-ctx.Done():
			return
		}
		last := time.Now()
		for idle := 0; idle < idleRounds; {
			timer := time.NewTimer(s.cfg.FlushQueueInterval)
			due, before := false, s.dispatched.Load()
			select {
			case <-timer.C:
			case <-s.soon:
				due = s.dispatched.Load()-s.checkpointed() >= s.cfg.CheckpointBytes // the signal may predate the last checkpoint
				due = due || s.light.Due(s.dispatched.Load())
			case <-ctx.Done():
				timer.Stop()
				return
			}
			timer.Stop()
			idle++
			if s.dispatched.Load() != s.checkpointed() || s.queues.Pending() > 0 {
				idle = 0
			}
			select {
			case s.ballast.turn <- struct{}{}:
			case <-ctx.Done():
				return
			}
			s.writeBack(s.dispatched.Load() != before)
			s.flushChecksums(false)
			switch {
			case due || idle > 0:
				last = time.Now()
				s.keep(regular)
			case time.Since(last) >= s.cfg.CheckpointInterval:
				last = time.Now()
				s.keep(periodic)
			}
			s.ballast.endTurn()
		}
	}
}

// writeBack leaves ongoing traffic over many queues to the next checkpoint, which reopens each file once for more entries.
func (s *Store) writeBack(dispatching bool) {
	if dispatching && s.queues.Scattered() {
		return
	}
	if err := s.queues.WriteBack(); err != nil {
		s.storageError("write ConsumeQueue", err)
	}
}

// keep takes a checkpoint and minds its errors.
func (s *Store) keep(scope checkpointScope) {
	if s.WriteFailed() != nil {
		return // what is on disk is unknown: the last checkpoint stands
	}
	if err := s.takeCheckpoint(scope); err != nil {
		s.storageError("checkpoint", err)
	}
}

// storageError tells a full disk and a lack of file descriptors, which heal by themselves, from everything else, which is
// never tried again.
func (s *Store) storageError(op string, err error) {
	switch {
	case errors.Is(err, vfs.ErrSyncFailed):
		s.fail(op, err)
	case oserr.DiskFull(err):
		s.logger.Warn("disk full; retrying", slog.String("operation", op), slog.Any("error", err))
	case descriptors.Exhausted(err):
		s.logger.Warn("out of file descriptors; retrying", slog.String("operation", op), slog.Any("error", err))
	case errors.Is(err, commitlog.ErrWriteFailed), errors.Is(err, commitlog.ErrClosed):
		// Latched and logged there.
	default:
		s.fail(op, err)
	}
}

// checkpointed is where the last checkpoint stands.
func (s *Store) checkpointed() int64 { return s.checkpointOffset.Load() }

// setWritten requires checkpointMu. It keeps copies for readers that must not wait for a slow disk.
func (s *Store) setWritten(c checkpoint.Checkpoint) {
	s.written = c
	s.checkpointOffset.Store(c.Dispatched)
	s.checkpointIndexed.Store(c.Indexed)
}

// The queue ends list every queue. Above endsQueuesMax, they are written at most once per endsInterval, and once per endsPerQueue for
// each queue, so that their cost per second does not grow with the number of queues.
const (
	endsQueuesMax = 2000
	endsInterval  = time.Minute
	endsPerQueue  = 4 * time.Millisecond
)

// checkpointScope is how much a checkpoint writes.
type checkpointScope int

const (
	periodic checkpointScope = iota // under traffic; see keysCanWait
	regular
	complete // also the queue ends and the LMQ index, whatever they cost
)

// takeCheckpoint makes log, queues and index durable up to what is dispatched, and says so on disk: first the data, then
// the checkpoint.
func (s *Store) takeCheckpoint(scope checkpointScope) error {
	s.checkpointMu.Lock()
	defer s.checkpointMu.Unlock()
	return s.checkpointLocked(scope)
}

func (s *Store) checkpointLocked(scope checkpointScope) error {
	all := scope == complete
	trimmed := s.trimmed.Load() // before the queues are looked at, see trimmed
	// The ends are lower bounds, so they may precede the checkpoint's offset. Dispatch therefore continues while they are collected.
	var ends []checkpoint.QueueEnd
	endsFrom := s.dispatched.Load()
	due := all || endsFrom != s.endsWritten && s.endsPause() <= 0
	if due {
		ends = s.queueEnds()
	}
	s.dispatchMu.Lock()
	dispatched, last := s.dispatched.Load(), s.last
	if s.log.Appended().Load() == s.log.Begin() {
		dispatched = 0 // an empty log may have no file by which a later start finds where it begins
	}
	light := s.freezeLight(dispatched, all)
	s.dispatchMu.Unlock()

	if s.log.Durable().Load() < dispatched {
		if err := s.log.Flush(); err != nil {
			return err
		}
	}
	if err := s.queues.Sync(); err != nil {
		return err
	}
	if err := s.saveLight(light); err != nil {
		return err
	}
	s.flushChecksums(true) // before the checkpoint, after which no recovery would compute the missing ones
	c := s.written
	c.Dispatched, c.Durable, c.Boot, c.FlushedReads = dispatched, s.log.Durable().Load(), s.cfg.Boot, s.cfg.FlushedReads
	if s.raw.Load() {
		c.Durable = min(c.Durable, dispatched) // what is behind may end with a part of a record
	}
	if last.storeTime > 0 {
		c.PhysicTime, c.LogicsTime = last.storeTime, last.storeTime
		c.Confirm, c.LogicsOffset = last.offset, last.offset
	}
	withKeys := scope != periodic || !s.keysCanWait(dispatched)
	if s.index == nil {
		c.Indexed = dispatched
	} else if withKeys {
		covered, newest, err := s.index.Sync()
		if err != nil {
			return err
		}
		c.Indexed = min(covered, dispatched)
		c.IndexTime = newest
	}
	if c != s.written || all {
		if err := s.checkpoint.Write(c); err != nil {
			return err
		}
		s.setWritten(c)
	}
	if withKeys {
		s.keysSyncedAt = time.Now()
	}
	if !due {
		return nil
	}
	if err := checkpoint.ReplaceOnly(s.fsys, s.cfg.path(queueEndsName), checkpoint.EncodeEnds(dispatched, trimmed, ends)); err != nil {
		return fmt.Errorf("write queue ends: %w", err)
	}
	s.endsWritten, s.endsAt = endsFrom, time.Now()
	return nil
}

// keysCanWait reports whether a periodic checkpoint may leave the key index where it is. Keys fall on random pages, so a sync of
// the index writes up to 20 MB for a few thousand messages, and the CommitLog's fsyncs wait behind that. checkpointMu is held.
//
// Recovery reads and verifies the log from the index's checkpoint, so keysInterval and CheckpointBytes bound the lag. findHoles
// needs every full CommitLog file covered. The first checkpoint includes the index, which recovery may have changed.
func (s *Store) keysCanWait(dispatched int64) bool {
	const keysInterval = time.Minute
	indexed, size := s.written.Indexed, s.cfg.CommitLogFileSize
	return time.Since(s.keysSyncedAt) < keysInterval && dispatched-indexed < s.cfg.CheckpointBytes && dispatched/size == indexed/size
}

// endsPause returns how long the queue ends must still wait for their next write. checkpointMu is held.
func (s *Store) endsPause() time.Duration {
	switch queues := s.queues.Len(); {
	case queues <= endsQueuesMax:
		return 0
	case s.endsWritten < 0: // the file was removed or is obsolete
		return endsInterval - time.Since(s.endsAt)
	default:
		return max(endsInterval, time.Duration(queues)*endsPerQueue) - time.Since(s.endsAt)
	}
}

// postponedEnds fires when queue ends are due that the last checkpoint has left out. It is nil if there are none.
func (s *Store) postponedEnds() <-chan time.Time {
	if s.queues.Len() <= endsQueuesMax {
		return nil
	}
	s.checkpointMu.Lock()
	defer s.checkpointMu.Unlock()
	if s.endsWritten == s.dispatched.Load() {
		return nil
	}
	return time.After(s.endsPause())
}

// queueEnds collects how long the queues are. After damage it leaves out their positions in the CommitLog, so that the next start
// reads every queue: the operator may have followed rebuildAdvice by then.
func (s *Store) queueEnds() []checkpoint.QueueEnd {
	ends := make([]checkpoint.QueueEnd, 0, s.queues.Len())
	damaged := s.readFailure.Load() != nil || len(s.damage.Entries()) > 0
	s.queues.Each(func(q *consumequeue.Queue) {
		if k := q.Known(); k.End > 0 {
			if damaged {
				k.Oldest, k.Last = 0, 0
			}
			ends = append(ends, checkpoint.QueueEnd{Topic: q.Topic(), ID: q.ID(), First: k.First, Min: k.Min, End: k.End, Oldest: k.Oldest, Last: k.Last})
		}
	})
	return ends
}

// removeEnds durably removes the queue ends, until a checkpoint writes them again. checkpointMu is held.
func (s *Store) removeEnds() error {
	err := s.fsys.Remove(s.cfg.path(queueEndsName))
	if err == nil {
		err = s.fsys.SyncDir(path.Clean(s.cfg.RootDir))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("delete quorate-queue-ends: %w", err)
	}
	s.endsWritten = -1
	signal(s.kick)
	return nil
}

// Package delay delivers delayed messages: those parked in SCHEDULE_TOPIC_XXXX go to their own topic when they are due. Each
// level tails its queue and sleeps until exactly its next message is due. Progress is an offset per level, kept in
// config/delayOffset.json, which is never written ahead of what is durable in the log: a crash loses no delivery. Those of the
// last seconds, which the file does not know, a master finds in the log before it begins (Lead), and does not repeat them.
//
// Each delay level that is not empty has one goroutine.
package delay

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/base/watermark"
	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/parked"
	"github.com/quorate/quorate/internal/broker/core/tombstone"
	"github.com/quorate/quorate/internal/broker/core/wallclock"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/observe/ratelog"
	"github.com/quorate/quorate/internal/store"
)

// Log is what a schedule reads (store.Store).
type Log interface {
	logread.Log
	QueueArrived(topic string, queueID int32) *watermark.Watermark
	OffsetByTime(topic string, queueID int32, timestamp int64, upper bool) (int64, error)
	TopicsWithPrefix(prefix string) map[string][]int32
}

// Writer puts a message into the log (write.Pipeline).
type Writer interface {
	Write(ctx context.Context, r write.Request) write.Result
}

// Durability tells how far the log is safe on disk (store.Store).
type Durability interface {
	Appended() *watermark.Watermark
	Durable() *watermark.Watermark
	Dispatched() *watermark.Watermark // what queues show
	RequestFlush()
	WriteStaged()
}

// Files keeps small files under config/ (store.Store).
type Files interface {
	ReadConfigFile(name string) ([]byte, error)
	WriteConfigFile(name string, content []byte) error
}

// Config of a schedule.
type Config struct {
	Levels        string        `conf:"messageDelayLevel"`
	FlushInterval time.Duration `conf:"flushDelayOffsetInterval,ms" bounds:"10..2147483647"`
}

// DefaultConfig has RocketMQ's defaults.
func DefaultConfig() Config { return Config{Levels: DefaultLevels, FlushInterval: 10 * time.Second} }

// Validate names the first key out of its bounds.
func (c Config) Validate() error {
	if c.FlushInterval < 10*time.Millisecond {
		return errors.New("flushDelayOffsetInterval: must be at least 10 ms")
	}
	if _, err := ParseLevels(c.Levels); err != nil {
		return fmt.Errorf("messageDelayLevel: %w", err)
	}
	return nil
}

// Deps are what a schedule works with. Store is usually all of Log, Durability and Files.
type Deps struct {
	Log        Log
	Durability Durability
	Files      Files
	Writer     Writer
	Parked     *parked.Lot // for records that can never be written
	Logger     *slog.Logger

	// Confirmed is the end of the CommitLog that no failover truncates. Progress never depends on a write beyond it. It is nil
	// outside Controller mode.
	Confirmed *watermark.Watermark
	Topics    Topics
	// Clock suspends deliveries while the wall clock is in doubt.
	Clock *wallclock.Clock
}

// Topics knows what became of a message's destination while it waited (topic.Table).
type Topics interface {
	DroppedBefore(name string, p message.Properties) int64
	LiveQueue(name string, queueID int32) int32
}

// deletedSince reports whether the topic of m was deleted or purged after the record of e was stored. Such a message is dropped even if the
// topic exists again, so that every master decides alike: dropping leaves no trace in the CommitLog.
func deletedSince(topics Topics, m *message.Message, e store.QueueEntry) bool {
	return e.PhysicalOffset < topics.DroppedBefore(m.Topic, m.Properties)
}

// Pauses before a refused delivery is tried again.
const (
	retryPauseMin = 100 * time.Millisecond
	retryPauseMax = time.Second
)

// entriesPerRead bounds one read of a level's queue.
const entriesPerRead = 64

// Schedule delivers delayed messages while Run runs. Its figures are safe for concurrent use.
type Schedule struct {
	cfg         Config
	levels      Levels
	deps        Deps
	progress    progress
	skipped     atomic.Int64
	lastStored  int   // highest level with a queue at the start
	searchBytes int64 // searchBytesMax, less in tests

	saving      lifecycle.ContextMutex // held from a copy of the progress until it is written, so that no older copy follows
	writeFailed bool                   // the last write of the progress failed; guarded by saving
}

// New reads the progress of an earlier run. It starts nothing.
func New(cfg Config, deps Deps) (*Schedule, error) {
	levels, err := ParseLevels(cfg.Levels)
	if err != nil {
		return nil, err
	}
	deps.Parked.Register(Topic, revive)
	s := &Schedule{cfg: cfg, levels: levels, deps: deps, searchBytes: searchBytesMax, lastStored: lastStoredLevel(deps.Log)}
	s.saving = lifecycle.NewContextMutex()
	if err := s.progress.load(deps.Files, len(levels)); err != nil {
		return nil, err
	}
	return s, nil
}

// Levels returns the delays of this broker.
func (s *Schedule) Levels() Levels { return s.levels }

// Skipped counts messages that were parked, or deleted by retention or with their topic before delivery.
func (s *Schedule) Skipped() int64 { return s.skipped.Load() }

// Progress returns, for a level, the offset of its next delivery and the end of its queue.
func (s *Schedule) Progress(level int) (next, end int64) {
	_, end = s.deps.Log.QueueBounds(Topic, int32(level-1))
	return s.progress.next(level), end
}

// Next is when the next message of a level is due, or was while nobody delivers; false: none waits.
func (s *Schedule) Next(level int) (due time.Time, waits bool) {
	var entry [1]store.QueueEntry
	n, err := s.deps.Log.QueueEntries(Topic, int32(level-1), s.start(level), entry[:])
	if err != nil || n == 0 {
		return time.Time{}, false
	}
	return s.due(level, entry[0].TagsCode), true
}

// Overdue counts the messages that are due and not delivered yet: while nobody delivers they wait.
func (s *Schedule) Overdue() int64 {
	var total int64
	for level := s.LastLevel(); level > 0; level-- {
		low, high := s.deps.Log.QueueBounds(Topic, int32(level-1))
		from := min(max(s.progress.next(level), low), high)
		total += s.dueBefore(level, from, high) - from
	}
	return total
}

// dueBefore is the first offset from from up to end whose message is not due yet. A level's queue is in the order in which
// its messages are due.
func (s *Schedule) dueBefore(level int, from, end int64) int64 {
	var entry [1]store.QueueEntry
	for from < end {
		middle := from + (end-from)/2
		n, err := s.deps.Log.QueueEntries(Topic, int32(level-1), middle, entry[:])
		if err == nil && n == 1 && s.due(level, entry[0].TagsCode).After(time.Now()) {
			end = middle
		} else {
			from = middle + 1
		}
	}
	return from
}

// Run delivers until ctx ends; it then writes its progress. It may run again after it has returned.
func (s *Schedule) Run(ctx context.Context) error { return s.run(ctx, nil) }

func (s *Schedule) run(ctx context.Context, unrecalled map[int]bool) error {
	var wg sync.WaitGroup
	started := s.startLevels(ctx, &wg, 0, unrecalled)
	tick := time.NewTicker(s.cfg.FlushInterval)
	defer tick.Stop()
	failures := ratelog.Fault(s.deps.Logger, slog.LevelError, "cannot persist delay offsets", "delay offsets are persisted again")
	for {
		select {
		case <-tick.C:
			started = s.startLevels(ctx, &wg, started, nil) // dispatch may have added a queue since
			failures.Report(ctx, s.persist(ctx))
		case <-ctx.Done():
			wg.Wait()
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastFlushTimeout)
			defer cancel()
			return s.persist(last)
		}
	}
}

// deliver works through one level, message by message.
func (s *Schedule) deliver(ctx context.Context, level int) { //nolint:gocognit // one loop, whose exits are its cases
	queue := int32(level - 1)
	offset := s.start(level)
	entries := make([]store.QueueEntry, entriesPerRead)
	failures := 0
	reads := ratelog.Fault(s.deps.Logger, slog.LevelError, "cannot read the schedule queue; retrying", "the schedule queue is readable again")
	deliveries := ratelog.Consequence(s.deps.Logger, "cannot deliver delayed message; retrying", "delayed messages are delivered again")
	for ctx.Err() == nil {
		s.progress.set(level, offset)
		n, err := s.deps.Log.QueueEntries(Topic, queue, offset, entries)
		if low, _ := s.deps.Log.QueueBounds(Topic, queue); low > offset {
			s.expired(level, low-offset)
			offset = low
			continue
		}
		if err != nil && !errors.Is(err, store.ErrQueueNotFound) {
			failures++
			reads.Report(ctx, err, "delay_level", level, "offset", offset)
			pause(ctx, min(retryPauseMin*time.Duration(failures), retryPauseMax))
			continue
		}
		reads.Report(ctx, nil, "delay_level", level)
		if _, high := s.deps.Log.QueueBounds(Topic, queue); n == 0 && offset > high {
			pause(ctx, retryPauseMax)
			offset = s.start(level)
			continue
		}
		if n == 0 {
			if err := s.deps.Log.QueueArrived(Topic, queue).Wait(ctx, offset+1); err != nil {
				pause(ctx, retryPauseMin) // the queue was closed: it comes back with its next message
			}
			continue
		}
		if !sleepUntil(ctx, s.due(level, entries[0].TagsCode)) {
			return
		}
		if s.deps.Clock.Doubt() != nil {
			pause(ctx, retryPauseMin)
			continue
		}
		next, err := s.deliverDue(ctx, level, offset, entries[:n])
		if next > offset {
			offset, failures = next, 0
		}
		deliveries.Report(ctx, err, "delay_level", level, "offset", offset)
		if err != nil && ctx.Err() == nil {
			failures++
			pause(ctx, min(retryPauseMin*time.Duration(failures), retryPauseMax))
		}
	}
}

// deliverDue delivers the leading entries that are due, the first of which is at offset, and returns the offset to continue at.
// In Controller mode the progress moves only once the deliveries are confirmed; until then a failover may truncate them.
func (s *Schedule) deliverDue(ctx context.Context, level int, offset int64, entries []store.QueueEntry) (next int64, err error) {
	var lastEnd int64
	next = offset
	for _, e := range entries {
		if ctx.Err() != nil || s.due(level, e.TagsCode).After(time.Now()) || s.deps.Clock.Doubt() != nil {
			break
		}
		var logEnd int64
		if logEnd, err = s.process(ctx, logread.Source{Topic: Topic, QueueID: int32(level - 1), Offset: next}, e); err != nil {
			break
		}
		next, lastEnd = next+1, max(lastEnd, logEnd)
		if s.deps.Confirmed == nil {
			s.progress.delivered(level, next, logEnd)
		}
	}
	s.deps.Durability.WriteStaged()
	if s.deps.Confirmed != nil && next > offset {
		if err := s.deps.Confirmed.Wait(ctx, lastEnd); err != nil {
			return offset, err
		}
		s.progress.delivered(level, next, lastEnd)
	}
	return next, err
}

// start is where a level goes on: its stored offset, within what its queue has. While the end of the log is not in the
// queues yet, as after a start before replicas have come, an offset beyond them is no mistake.
func (s *Schedule) start(level int) int64 {
	whole := s.deps.Durability.Dispatched().Load() >= s.deps.Durability.Appended().Load()
	low, high := s.deps.Log.QueueBounds(Topic, int32(level-1))
	next := max(s.progress.next(level), low)
	if whole {
		return min(next, high)
	}
	return next
}

// due is when a message must go. A time later than the level allows was written under another clock or another table of
// levels: RocketMQ delivers such a message at once, and so do we.
func (s *Schedule) due(level int, tagsCode int64) time.Time {
	at := time.UnixMilli(tagsCode)
	if now := time.Now(); at.After(now.Add(s.levels.Of(level))) {
		return now
	}
	return at
}

// process delivers or parks one entry, and returns the CommitLog offset after what it wrote: 0 if the message went to another
// broker or retention has deleted it. After an error the same entry must be processed again.
func (s *Schedule) process(ctx context.Context, from logread.Source, e store.QueueEntry) (logEnd int64, err error) {
	logEnd, err = s.put(ctx, from, e)
	switch {
	case errors.Is(err, store.ErrRecordExpired):
		s.expired(int(from.QueueID)+1, 1)
		return 0, nil
	case parked.Permanent(err):
		if logEnd, err = s.deps.Parked.Park(ctx, from, e, err); err == nil {
			s.skipped.Add(1)
		}
	}
	return logEnd, err
}

func (s *Schedule) put(ctx context.Context, from logread.Source, e store.QueueEntry) (logEnd int64, err error) {
	record, release, err := logread.Read(s.deps.Log, from, e)
	if err != nil {
		return 0, err
	}
	defer release()
	m, ok := revive(&record)
	if !ok {
		return 0, parked.ErrNoDestination
	}
	at, err := store.Appended{}, tombstone.ErrDeleted
	if !deletedSince(s.deps.Topics, &m, e) {
		at, err = parked.Stage(ctx, s.deps.Writer, &m)
	}
	if s.deps.Parked.Dropped(m.Topic, err) {
		s.skipped.Add(1)
		return 0, nil
	}
	return at.End, err
}

func (s *Schedule) expired(level int, count int64) {
	s.skipped.Add(count)
	s.deps.Parked.Report(count, fmt.Sprintf("lost at delay level %d (keep fileReservedTime above the longest delay)", level), store.ErrRecordExpired)
}

// revive makes the message to deliver. Its property bytes stay as they were stored, DELAY, REAL_TOPIC and REAL_QID included,
// as RocketMQ leaves them.
func revive(r *message.Record) (message.Message, bool) {
	topic := r.Properties.Get(message.RealTopic)
	queue, err := strconv.ParseInt(r.Properties.Get(message.RealQueueID), 10, 32)
	if err != nil || topic == "" || topic == Topic || topic == halfTopic || queue < 0 {
		return message.Message{}, false
	}
	return message.Message{
		Topic: topic, QueueID: int32(queue), Flag: r.Flag, SysFlag: r.SysFlag, Properties: r.Properties, Body: r.Body,
		BornTimestamp: r.BornTimestamp, BornHost: r.BornHost, StoreHost: r.StoreHost, ReconsumeTimes: r.ReconsumeTimes,
		PreparedTransactionOffset: r.PreparedTransactionOffset,
	}, true
}

// halfTopic never takes a delayed message: a half message that came out of the delay topic would be checked for ever.
const halfTopic = names.Half

func pause(ctx context.Context, d time.Duration) { sleepUntil(ctx, time.Now().Add(d)) }

// sleepUntil reports whether the time came before ctx ended. Long sleeps are cut, so that a step of the wall clock shows.
func sleepUntil(ctx context.Context, at time.Time) bool {
	for {
		left := time.Until(at)
		if left <= 0 {
			return ctx.Err() == nil
		}
		timer := time.NewTimer(min(left, time.Minute))
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return false
		}
	}
}

package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/base/oserr"
	"github.com/quorate/quorate/internal/broker/deferred/delay"
	"github.com/quorate/quorate/internal/broker/heal/peerlog"
	"github.com/quorate/quorate/internal/broker/operate/metrics"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/observe/ratelog"
	"github.com/quorate/quorate/internal/store"
)

const (
	// reservePeriod is how often the reserved space follows the live state. The CommitLog's usual preallocation covers what
	// arrives in between.
	reservePeriod = time.Second
	// copiedKey is the runtime statistic below which the master's confirmed CommitLog has no live timer or queue lock, and is archived.
	copiedKey = "commitLogCopiedOffset"
	// masterQueryTimeout bounds a replica's request to its master.
	masterQueryTimeout = 3 * time.Second
)

// losses counts the live items that retention has deleted, by derived state.
type losses struct {
	mu    sync.Mutex
	next  map[string]int64 // in the file that was released last
	total map[string]int64

	read   atomic.Bool  // the file that was kept or released last holds nothing unread
	unread atomic.Int64 // deleted or aged messages that some consumer had not read

	agedReported atomic.Int64 // Unix milliseconds of the last event about aged ones
}

// release is store.Config.Release. Snapshots come first, so that nothing is copied for a file that stays.
func (b *Broker) release(ctx context.Context, end int64) error {
	if !b.logGuard.State().Accepted() { // nothing is appended to it, and it may be the only copy
		return errors.New("the replica group has not accepted this log")
	}
	if b.store.FullSince(end-b.store.FileSize()) && b.timers.Needed() < end && !b.role.Replica() {
		return errors.New("it holds only copies of pending timers, and copying them again would free nothing; free other space on the disk")
	}
	states := b.derivedStates()
	for _, d := range states {
		if d.save == nil {
			continue
		}
		if err := d.save(end); err != nil {
			b.logger.Error("cannot save a snapshot; retention waits for it", "state", d.name, "error", err)
			return fmt.Errorf("%s: cannot save a snapshot: %w", d.name, err)
		}
	}
	forced, lost := b.deletionForced(), map[string]int64{}
	for _, d := range states {
		if d.release == nil {
			continue
		}
		n, err := d.release(ctx, end, forced)
		if err != nil && !b.masterHasCopies(ctx, end) {
			return fmt.Errorf("%s: %w", d.name, err)
		}
		lost[d.name] = n
	}
	// A copy, delivery or retry must be durable before its original is deleted. A log that has failed must not keep the disk full.
	if b.store.Durable().Load() < b.store.Appended().Load() {
		if err := b.store.Flush(ctx); err != nil && !forced {
			return fmt.Errorf("flush the CommitLog: %w", err)
		}
	}
	b.lost.mu.Lock()
	defer b.lost.mu.Unlock()
	b.lost.next = lost
	return context.Cause(ctx)
}

// deletionForced reports whether the disk is so full that files of any age are deleted, or that no delivery, decision or ack
// can be stored. Waiting for those would then block retention for ever. By default, awaitsConsumers has kept unexpired files before.
func (b *Broker) deletionForced() bool {
	return b.store.DiskFull() != nil || b.store.DiskPressure().Forced
}

// masterHasCopies lets a replica without space delete records whose copies it has no room to receive. The copies are
// confirmed, so the replica cannot win a clean election before it has them.
func (b *Broker) masterHasCopies(ctx context.Context, end int64) bool {
	master := b.role.TrustedMaster()
	if !b.role.Replica() || master == "" || !b.store.OutOfSpace() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, masterQueryTimeout)
	defer cancel()
	runtime, err := peerlog.Runtime(ctx, b.outgoing, master)
	if err != nil {
		b.logger.Warn("cannot ask the master whether retention may proceed", "master", master, "error", err)
		return false
	}
	if copied, err := strconv.ParseInt(runtime[copiedKey], 10, 64); err != nil || copied < end { // older masters do not send it
		return false
	}
	b.logger.Warn("disk is full; deleting a CommitLog file before the records that release it arrive from the master", "end_offset", end)
	return true
}

// retentionRuntime adds to GET_BROKER_RUNTIME_INFO.
func (b *Broker) retentionRuntime(table map[string]string) {
	table[copiedKey] = strconv.FormatInt(min(b.timers.Needed(), b.locksNeeded(), b.light.Needed(), b.tier.Needed()), 10)
	if since, err := b.store.RetentionBlocked(); err != nil {
		table["retentionBlockedReason"] = err.Error()
		table["retentionBlockedSeconds"] = strconv.Itoa(int(time.Since(since).Seconds()))
	}
}

// reportLosses is store.Config.Expiring. It reports what the file that was just released takes with it.
func (b *Broker) reportLosses(from, to int64) {
	b.expiring(from, to)
	b.lost.mu.Lock()
	lost := b.lost.next
	if b.lost.total == nil {
		b.lost.total = map[string]int64{}
	}
	for name, n := range lost {
		b.lost.total[name] += n
	}
	b.lost.mu.Unlock()
	for _, d := range b.derivedStates() {
		if n := lost[d.name]; n > 0 { // a state counts a message as undeliverable itself, if it comes to deliver it
			b.parked.Report(0, fmt.Sprintf("retention deletes %d %s below CommitLog offset %d", n, d.items, to),
				errors.New("it cannot wait for them any longer; free space or lower fileReservedTime"))
		}
	}
}

func (b *Broker) retentionMetrics() metrics.Retention {
	_, blocked := b.store.RetentionBlocked()
	r := metrics.Retention{Blocked: blocked != nil, Unread: b.lost.unread.Load(), Lost: map[string]int64{}}
	b.lost.mu.Lock()
	defer b.lost.mu.Unlock()
	for _, d := range b.derivedStates() {
		if d.items != "" {
			r.Lost[d.name] = b.lost.total[d.name]
		}
	}
	return r
}

// runReserve keeps disk space for what the states write before a file can be deleted.
func (b *Broker) runReserve(ctx context.Context) error {
	failures := ratelog.Fault(b.logger, slog.LevelWarn, "cannot reserve disk space for retention; retrying",
		"disk space for retention is reserved again")
	for ; ctx.Err() == nil; lifecycle.Poll(ctx, reservePeriod) {
		err := b.reserve()
		failures.Report(ctx, err)
	}
	return nil
}

func (b *Broker) reserve() error {
	var sum store.Reservation
	for _, d := range b.derivedStates() {
		if d.reserve == nil {
			continue
		}
		r, err := d.reserve()
		if err != nil {
			return fmt.Errorf("%s: %w", d.name, err)
		}
		sum.LogBytes, sum.Records, sum.FileBytes = sum.LogBytes+r.LogBytes, sum.Records+r.Records, sum.FileBytes+r.FileBytes
	}
	return b.store.Reserve(sum)
}

// holdUnlessForced gives d a release function for items that cannot be copied. They keep their file until they are finished,
// or until deletion is forced. count returns how many of them are below end; unless exact, it may stop at the first.
func (b *Broker) holdUnlessForced(d derived, items string, count func(ctx context.Context, end int64, exact bool) (int64, error)) derived {
	d.items, d.pending = items, count
	d.release = func(ctx context.Context, end int64, forced bool) (int64, error) {
		n, err := count(ctx, end, forced)
		switch {
		case forced && err != nil && ctx.Err() == nil:
			b.logger.Error("cannot check a CommitLog file for live state; deleting it because the disk is nearly full", "state", d.name, "error", err)
			return n, nil
		case forced || err != nil || n == 0:
			return n, err
		}
		return 0, fmt.Errorf("it holds %s, and stays until they are finished or the disk is nearly full", items)
	}
	return d
}

// popsBefore counts the POP messages in flight below end.
func (b *Broker) popsBefore(ctx context.Context, end int64, exact bool) (int64, error) {
	held, err := b.popping.Holds(ctx, end, b.cfg.Store.Now())
	if err == nil && (!held || exact) { // the file is about to be deleted
		err = b.savePopOffsets(ctx)
	}
	if !held || err != nil {
		return 0, err
	}
	if !exact { // counting makes a replica replay the journal
		return 1, nil
	}
	return b.popping.InflightBefore(ctx, end)
}

// savePopOffsets keeps acknowledged POP messages from returning out of the archive. A full disk does not wait for that.
func (b *Broker) savePopOffsets(ctx context.Context) error {
	if !b.cfg.Tier.On() {
		return nil
	}
	if err := b.popping.Publish(ctx); err != nil {
		return err
	}
	if err := b.offsets.Persist(); !oserr.DiskFull(err) {
		return err
	}
	return nil
}

// delaysBefore counts the undelivered messages of all delay levels below end. Without any, it persists their progress.
func (b *Broker) delaysBefore(ctx context.Context, end int64, _ bool) (n int64, err error) {
	delivered := false
	for level := b.delays.LastLevel(); level > 0; level-- {
		next, _ := b.delays.Progress(level)
		low, _ := b.store.QueueBounds(delay.Topic, int32(level-1))
		kept, err := b.store.QueueFrom(delay.Topic, int32(level-1), end)
		if err != nil {
			return n, err
		}
		n += max(kept-max(next, low), 0)
		delivered = delivered || min(next, kept) > low
	}
	if n == 0 && delivered {
		err = b.delays.Save(ctx)
	}
	return n, err
}

func (b *Broker) delaysNeeded() int64 {
	needed := int64(math.MaxInt64)
	for level := b.delays.LastLevel(); level > 0; level-- {
		next, _ := b.delays.Progress(level)
		needed = min(needed, b.neededFrom(delay.Topic, int32(level-1), next))
	}
	return needed
}

// transactionsBefore counts the open transactions below end.
func (b *Broker) transactionsBefore(ctx context.Context, end int64, _ bool) (int64, error) {
	kept, err := b.store.QueueFrom(topic.Half, 0, end)
	if err != nil {
		return 0, err
	}
	return b.transactions.OpenBefore(ctx, kept)
}

func (b *Broker) transactionsNeeded() int64 {
	return b.neededFrom(topic.Half, 0, b.transactions.Oldest())
}

func (b *Broker) locksNeeded() int64 {
	if b.locks == nil {
		return math.MaxInt64
	}
	needed, err := b.locks.Needed()
	if err != nil {
		b.logger.Warn("cannot locate the queue lock records; assuming that the whole CommitLog is needed", "error", err)
		return 0
	}
	return needed
}

// neededFrom returns the CommitLog offset of a queue's first retained record from offset on, or math.MaxInt64.
func (b *Broker) neededFrom(name string, id int32, offset int64) int64 {
	low, high := b.store.QueueBounds(name, id)
	if offset = max(offset, low); offset >= high {
		return math.MaxInt64
	}
	var entry [1]store.QueueEntry
	if _, err := b.store.QueueEntries(name, id, offset, entry[:]); err != nil {
		b.logger.Warn("cannot locate a pending message; assuming that the whole CommitLog is needed", "topic", name, "error", err)
		return 0
	}
	return entry[0].PhysicalOffset
}

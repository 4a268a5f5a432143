package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/ha/group"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/internal/observe/condition"
)

const (
	// healthPeriod is how often the broker checks its disk and its NameServers. A check does no I/O, except that
	// it reads the time of the oldest record once per file while the disk is nearly full.
	healthPeriod = 500 * time.Millisecond
	// filesPeriod is how often the broker checks that its CommitLog files exist.
	filesPeriod = 30 * time.Second
	// fsyncSlow is a third of the time after which clients give up on a send, and far more than a busy disk sustains.
	fsyncSlow = time.Second

	// Brokers contact a NameServer every five seconds, so they notice its loss up to five seconds apart. A replica therefore stops
	// offering itself as the better master that much sooner than a master asks to be replaced, and offers itself again only a
	// while after the NameServers return. A hand-over while all of them are down would leave clients with a stale route.
	nameServersDoubtAfter = 2500 * time.Millisecond
	nameServersLostAfter  = nameServersDoubtAfter + 5*time.Second
	nameServersDoubtFor   = 3 * time.Second

	// handOverWaitMax bounds how long a master delays forced deletion for a hand-over that does not happen.
	handOverWaitMax = 30 * time.Second
)

// health is the state behind the conditions that every broker detects on its own disk and network.
type health struct {
	doubtsNameServers atomic.Bool
	slowDisk          slowDisk

	mu          sync.Mutex // orders the checks of forced deletion by the poll and by retention
	forcedSince time.Time  // when forced deletion became due; zero while it is not
}

// watchHealth raises and clears those conditions until ctx ends.
func (b *Broker) watchHealth(ctx context.Context) error {
	var disk group.Progress
	var doubted time.Time
	var watched time.Duration   // counted in polls, so that a pause of the whole process is not blamed on the disk
	var blocking sync.WaitGroup // the checks that may wait for the disk or for other members
	defer blocking.Wait()
	blocking.Go(func() { b.watchFiles(ctx) })
	blocking.Go(func() { b.watchSlowDisk(ctx) })
	for ; ctx.Err() == nil; lifecycle.Poll(ctx, healthPeriod) {
		watched += healthPeriod
		b.checkDisk(disk.Stands(watched, b.store.Durable().Load(), b.store.Appended().Load()))
		b.checkForcedDeletion()
		b.settings.CheckConditions()
		b.checkConnections()
		if dirs := b.logGuard.Lost(); len(dirs) > 0 {
			b.conditions.Raise(condition.MessagesTruncated, fmt.Sprintf("see %s (%d in all)", dirs[0], len(dirs)))
		} else {
			b.conditions.Clear(condition.MessagesTruncated)
		}
		unanswered := b.registrar.Unanswered()
		b.conditions.Update(condition.NameServersUnreachable, unanswered >= nameServersLostAfter, "no registration for %s", unanswered.Round(time.Second))
		if unanswered >= nameServersDoubtAfter {
			doubted = time.Now()
		}
		b.health.doubtsNameServers.Store(time.Since(doubted) < nameServersDoubtFor)
	}
	return nil
}

// watchFiles reports CommitLog files that have lost their names. Reads and the scrub do not notice that while a file is open.
// It also notices that an operator has removed truncated messages.
func (b *Broker) watchFiles(ctx context.Context) {
	for lifecycle.Sleep(ctx, filesPeriod) {
		b.logGuard.FindLost()
		if deleted := b.store.DeletedFiles(); len(deleted) > 0 {
			b.conditions.Raise(condition.FileDeleted, fmt.Sprintf("%d in all, the first of them %s", len(deleted), deleted[0]))
		} else {
			b.conditions.Clear(condition.FileDeleted)
		}
	}
}

// checkDisk takes how long the CommitLog has had unflushed data without any progress.
func (b *Broker) checkDisk(stands time.Duration) {
	failed, full := b.store.WriteFailed(), b.store.DiskFull()
	b.conditions.Update(condition.WriteFailed, failed != nil, "%v", failed)
	b.conditions.Update(condition.DiskFull, full != nil, "%v", full)
	fsync := b.store.FsyncTimes().Sustained
	slow := fsync >= fsyncSlow || fsync >= fsyncSuspect && b.health.slowDisk.outpaced.Load()
	b.conditions.Update(condition.SlowFsync, slow && failed == nil, "the last three took at least %s each", fsync.Round(100*time.Millisecond))
	limit := b.cfg.Replication.HA.Stall
	if !b.cfg.SyncFlush {
		stands -= b.cfg.Store.FlushInterval
	}
	// A disk that is known to be slow is not reported as stalled anew during each fsync.
	stalled := limit > 0 && stands > max(limit, 2*fsync) && failed == nil
	b.conditions.Update(condition.DiskStalled, stalled, "nothing was flushed for %s", stands.Round(time.Second))
}

// checkForcedDeletion returns for how long forced deletion has been due, and whether it is. The condition lasts until the disk has
// real room again. Otherwise members whose disks are all full would take turns at looking healthy, each time one deletes a file.
func (b *Broker) checkForcedDeletion() (since time.Duration, due bool) {
	b.health.mu.Lock()
	defer b.health.mu.Unlock()
	p := b.store.DiskPressure()
	active := p.Due || p.Near && b.conditions.Has(condition.ForcedDeletion)
	if p.Near && !active { // a member that has restarted or rejoined is no healthier than before
		_, active = b.store.LacksUnexpired()
	}
	b.conditions.Update(condition.ForcedDeletion, active, "%.1f %% used, and the limit is %d %%", p.UsedPercent, p.LimitPercent)
	if !p.Due {
		b.health.forcedSince = time.Time{}
		return 0, false
	}
	if b.health.forcedSince.IsZero() {
		b.health.forcedSince = time.Now()
	}
	return time.Since(b.health.forcedSince), true
}

// awaitsHandOver makes a master leave its files alone while a member with room is about to take over, so that no
// consumer is moved past messages that the group still has.
func (b *Broker) awaitsHandOver(ctx context.Context) error {
	if since, due := b.checkForcedDeletion(); due && since < handOverWaitMax && b.authority != nil && b.authority.HandsOver(ctx) {
		return errors.New("the disk is nearly full, and this master first hands over to a member that has room")
	}
	return nil
}

// fitness implements authority.Health.
type fitness struct {
	*condition.Set

	broker *Broker
}

// Conditions adds a replica's early doubt about the NameServers, which is not reported to operators. It leaves out a master's hung read
// if a successor would probably have the same fault.
func (f fitness) Conditions(master bool) []condition.Condition {
	all := f.Active()
	if master && f.broker.health.slowDisk.shared.Load() && f.broker.repair.Unreadable() == "" {
		all = slices.DeleteFunc(all, func(c condition.Condition) bool { return c.Kind == condition.ReadErrors })
	}
	if !master && f.broker.health.doubtsNameServers.Load() {
		all = append(all, condition.Condition{Kind: condition.NameServersUnreachable})
	}
	return all
}

// Fsync returns the longest of the recent fsyncs.
func (f fitness) Fsync() time.Duration { return f.broker.store.FsyncTimes().Longest }

// Dispatched returns the end of what the ConsumeQueues cover.
func (f fitness) Dispatched() int64 { return f.broker.store.Dispatched().Load() }

package broker

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/broker/internal/control/sendgate"
	"github.com/quorate/quorate/broker/write"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/internal/observe/condition"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/replication"
)

// This file keeps a broker whose cluster settings are out of date, or not in effect, from losing messages because of that.

var (
	errNotInformed = errors.New("too few NameServers have responded since the start, so this broker may have missed a cluster setting")
	errNewLogHeld  = protocol.Errorf(protocol.ServiceNotAvailable,
		"this broker's store is empty, and it has not yet checked that its replica group has no backup; see its log")
)

// checkMove fails unless the broker can restart with the bucket of next. An archive stays where it is: a copy lacks what the master
// archives until its own restart.
func (b *Broker) checkMove(ctx context.Context, from, next Config) error {
	if b.tier.HasArchive() && from.Tier.On() && !from.samePlace(next) {
		return errors.New("the replica group has an archive at its present bucket, and consumers would lose those messages; " +
			"to move it, see docs/operations/backup.md")
	}
	return b.tier.CheckBucket(ctx, next.Tier)
}

// checkMovedBucket fails a start for which the cluster settings replace a bucket with one that does not serve. The check of the
// change cannot see to that, because the broker may have been down, or have archived its first file since. A new member that
// once started with an outdated URL from its file may follow the archive.
func (b *Broker) checkMovedBucket() error {
	l := b.deps.clusterLayer
	last, ctx := l.with(l.usable(l.saved.Started)), context.Background()
	if !last.Tier.On() || !b.tier.Begun() || last.sameBucket(b.cfg) {
		return nil
	}
	if !last.samePlace(b.cfg) {
		switch moved, err := b.tier.ArchiveIsOnlyAt(ctx, b.cfg.Tier, last.Tier); {
		case err != nil:
			return fmt.Errorf("%w; restart once both buckets respond or, if the archive was never at %s, remove that URL from the broker's file", err, last.Tier.Bucket.URL)
		case moved:
			return nil
		}
	}
	return b.checkMove(ctx, last, b.cfg)
}

// mayBeginLog is tier.MayLead for a bucket that is only a cluster setting so far. An empty store must not lead until it knows that
// this bucket has no backup of its replica group, or a master that has lost its disk would replace the log without a word.
// Without a cluster key, a cluster cannot set a bucket.
func (b *Broker) mayBeginLog(ctx context.Context) error {
	l := b.settings.layer()
	switch wanted := l.wanted(); {
	case b.deps.TLS.Cluster() == nil || wanted.Tier.ReadOnly:
		return nil
	case !l.informed:
		return errNotInformed
	case l.rejected["tieredStoreUrl"] != nil:
		return l.rejected["tieredStoreUrl"]
	case wanted.Tier.On() && !wanted.sameBucket(b.cfg):
		return b.tier.CheckBucket(ctx, wanted.Tier)
	}
	return nil
}

func (b *Broker) logIsEmpty() bool { return b.store.Appended().Load() == b.store.Begin() }

// mayLead is authority.Deps.MayLead.
func (b *Broker) mayLead() error {
	if b.logIsEmpty() {
		err := b.mayBeginLog(context.Background())
		if err == nil {
			err = b.tier.MayLead()
		}
		b.setCondition(condition.NewLogRefused, err != nil, "%v", err)
		return err
	}
	return b.tier.MayLead()
}

// masterships keeps every writer from a log that holdNewLog holds. One record would end the hold at the next start.
func (b *Broker) masterships() write.Masterships {
	if b.cfg.Replication.Controller.Enabled || b.deps.TLS.Cluster() == nil {
		return b.role
	}
	return heldMaster{b}
}

type heldMaster struct{ b *Broker }

func (m heldMaster) Current() (*replication.Term, error) {
	if m.b.newLogHeld.Load() {
		return nil, errNewLogHeld
	}
	return m.b.role.Current()
}

// holdNewLog refuses the sends to a static master with an empty store until awaitNewLog has finished. Clients may still have its address.
func (b *Broker) holdNewLog() {
	if b.authority == nil && !b.role.Replica() && b.logIsEmpty() && b.deps.TLS.Cluster() != nil {
		b.newLogHeld.Store(true)
		b.sendGate.Hold(sendgate.NewLog, errNewLogHeld)
	}
}

// awaitNewLog keeps such a master unregistered until it may begin a log.
func (b *Broker) awaitNewLog(ctx context.Context) {
	for logged := ""; b.newLogHeld.Load() && ctx.Err() == nil; {
		err := b.mayBeginLog(ctx)
		if b.setCondition(condition.NewLogRefused, err != nil, "%v", err); err == nil {
			b.newLogHeld.Store(false)
			b.sendGate.Hold(sendgate.NewLog, nil)
			return
		}
		if logged != err.Error() {
			logged = err.Error()
			b.logger.Warn("the store is empty, and the broker does not register until it has checked the cluster's bucket", "error", err)
		}
		if errors.Is(err, errNotInformed) {
			lifecycle.Sleep(ctx, firstFetchRetry)
		} else {
			lifecycle.Sleep(ctx, settingsRetry)
			b.settings.syncSoon() // without a registration, no NameServer reports a change
		}
	}
}

// awaitsSettings keeps files and objects while the retention may have been raised during the broker's absence.
func (b *Broker) awaitsSettings() error {
	if b.settings.layer().informed {
		return nil
	}
	return errNotInformed
}

func (b *Broker) mayExpire() bool { return b.clock.Doubt() == nil && b.awaitsSettings() == nil }

// awaitsBucket keeps the files that the cluster's bucket should get. A short fileReservedTime applies at once, but the bucket that
// makes it safe only at a restart.
func (b *Broker) awaitsBucket() error {
	if l := b.settings.layer(); l.lacksBucket(b.cfg) || b.archiveElsewhere.Load() {
		return errors.New("the cluster's tieredStoreUrl is not in effect, so the file is not archived; see quorate cluster config status")
	}
	return nil
}

// releaseRisk describes the harm of a change that ends the wait for a bucket, or returns "". Files may have expired during the wait,
// and a short retention that was set together with the bucket would stay.
func (b *Broker) releaseRisk(present, next *clusterLayer) (string, error) {
	if !present.lacksBucket(b.cfg) || next.lacksBucket(b.cfg) {
		return "", nil
	}
	keep := next.wanted().Live.reserved()
	expired, err := b.store.BytesOlderThan(keep)
	if err != nil || expired == 0 && keep >= next.own.Live.reserved() {
		return "", err
	}
	return fmt.Sprintf("without tieredStoreUrl, files that wait for the archive expire after %.0f h (fileReservedTime); %.1f MiB are that old now",
		keep.Hours(), float64(expired)/(1<<20)), nil
}

func (b *Broker) expectBucket(l clusterLayer) {
	b.tier.ExpectBucket(!l.informed || l.hasBucket())
}

// followBucket compares the running bucket with the cluster's. It reports whether they differ, and must then be called again,
// because the archive may begin or be copied later.
func (b *Broker) followBucket(ctx context.Context) (differs bool) {
	l := b.settings.layer()
	b.expectBucket(l)
	wanted := l.wanted()
	if !b.cfg.Tier.On() || b.cfg.samePlace(wanted) {
		b.archiveElsewhere.Store(false)
		return false
	}
	if elsewhere, err := b.tier.ArchiveIsOnlyAt(ctx, wanted.Tier, b.cfg.Tier); err == nil {
		b.archiveElsewhere.Store(elsewhere)
	} else {
		b.logger.Debug("cannot compare the buckets; keeping the last result", "error", err)
	}
	return true
}

// checkSettingsGuards makes a member that has started without the cluster's bucket lose elections, because it could not serve the
// archive. It also ends the condition of a member that need not begin a log any more.
func (b *Broker) checkSettingsGuards() {
	b.setCondition(condition.BucketMissing, !b.cfg.Tier.On() && b.tier.HasArchive() || b.archiveElsewhere.Load(),
		"it has started without the replica group's tieredStoreUrl")
	if b.conditions.Has(condition.NewLogRefused) && (!b.logIsEmpty() || b.role.Replica() && b.role.TrustedMaster() != "") {
		b.conditions.Clear(condition.NewLogRefused)
	}
}

package broker

import (
	"context"
	"errors"

	"github.com/quorate/quorate/broker/internal/sendgate"
	"github.com/quorate/quorate/internal/condition"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/protocol"
)

// This file keeps a broker whose cluster settings are out of date, or not in effect, from losing messages because of that.

var errNotInformed = errors.New("too few NameServers have responded since the start, so this broker may have missed a cluster setting")

// checkMove fails unless the broker can restart with the bucket of next. An archive stays where it is: a copy lacks what the master
// archives until its own restart.
func (b *Broker) checkMove(ctx context.Context, from, next Config) error {
	if a, z := from.Tier.Bucket, next.Tier.Bucket; b.tier.HasArchive() && from.Tier.On() && (a.URL != z.URL || a.Endpoint != z.Endpoint) {
		return errors.New("the replica group has an archive at its present bucket, and consumers would lose those messages; " +
			"to move it, see docs/operations/backup.md")
	}
	return b.tier.CheckBucket(ctx, next.Tier)
}

// checkMovedBucket fails a start for which the cluster settings replace a bucket with one that does not serve. The check of the
// change cannot see to that, because the broker may have been down, or have archived its first file since.
func (b *Broker) checkMovedBucket() error {
	l := b.deps.clusterLayer
	if last := l.with(l.usable(l.saved.Started)); last.Tier.On() && b.tier.Begun() && !last.sameBucket(b.cfg) {
		return b.checkMove(context.Background(), last, b.cfg)
	}
	return nil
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
		if err := b.mayBeginLog(context.Background()); err != nil {
			return err
		}
	}
	return b.tier.MayLead()
}

// holdNewLog refuses the sends to a static master with an empty store until awaitNewLog has finished. Clients may still have its address.
func (b *Broker) holdNewLog() {
	if b.authority == nil && !b.role.Replica() && b.logIsEmpty() && b.deps.TLS.Cluster() != nil {
		b.beginsLog = true
		b.sendGate.Hold(sendgate.NewLog, protocol.Errorf(protocol.ServiceNotAvailable,
			"this broker's store is empty, and it has not yet checked that its replica group has no backup; see its log"))
	}
}

// awaitNewLog keeps such a master unregistered until it may begin a log.
func (b *Broker) awaitNewLog(ctx context.Context) {
	for logged := ""; b.beginsLog && ctx.Err() == nil; {
		err := b.mayBeginLog(ctx)
		if err == nil {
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

// checkArchive makes a member that has started without the cluster's bucket lose elections, because it could not serve the archive.
func (b *Broker) checkArchive() {
	b.setCondition(condition.BucketMissing, !b.cfg.Tier.On() && b.tier.HasArchive(), "tieredStoreUrl was not set at its start")
}

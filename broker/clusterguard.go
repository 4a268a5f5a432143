package broker

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/broker/internal/sendgate"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/protocol"
)

// This file keeps a broker whose cluster settings are out of date, or not in effect, from losing messages because of that.

// fetchedPoll is how often a waiting master checks whether a NameServer has responded.
const fetchedPoll = 20 * time.Millisecond

// checkMovedBucket fails a start for which the cluster settings have taken the archive away. The check of the change cannot see to
// that, because the broker may have been down, or have archived its first file since.
func (b *Broker) checkMovedBucket() error {
	l := b.deps.clusterLayer
	if last := l.with(l.usable(l.saved.Started)); !last.Tier.On() || last.sameBucket(b.cfg) || !b.tier.HasArchive() {
		return nil
	}
	return b.tier.CheckMove(context.Background(), b.cfg.Tier)
}

var errNotFetched = errors.New("no NameServer has responded since the start, so the cluster settings may have changed")

// mayBeginLog is tier.MayLead for a bucket that is only a cluster setting so far. An empty store must not lead until it knows that
// this bucket has no backup of its replica group, or a master that has lost its disk would replace the log without a word.
func (b *Broker) mayBeginLog(ctx context.Context) error {
	l := b.settings.layer()
	if !l.fetched {
		return errNotFetched
	}
	if wanted := l.wanted(); wanted.Tier.On() && !wanted.Tier.ReadOnly && !wanted.sameBucket(b.cfg) {
		return b.tier.CheckMove(ctx, wanted.Tier)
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

// awaitNewLog keeps a static master with an empty store unregistered until it may begin a log.
func (b *Broker) awaitNewLog(ctx context.Context) {
	if b.role.Replica() || !b.logIsEmpty() {
		return
	}
	defer b.sendGate.Hold(sendgate.NewLog, nil)
	for logged := ""; ctx.Err() == nil; {
		switch err := b.mayBeginLog(ctx); {
		case err == nil:
			return
		case errors.Is(err, errNotFetched):
			lifecycle.Sleep(ctx, fetchedPoll)
		default:
			b.sendGate.Hold(sendgate.NewLog, protocol.Errorf(protocol.ServiceNotAvailable, "this broker's store is empty, and %v", err))
			if logged != err.Error() {
				logged = err.Error()
				b.logger.Error("the store is empty, and the broker does not register until it has checked the cluster's bucket", "error", err)
			}
			lifecycle.Sleep(ctx, settingsRetry)
			b.settings.syncSoon() // without a registration, no NameServer reports a change
		}
	}
}

// awaitsSettings keeps a file while the retention may have been raised during the broker's absence, unless the disk is full.
func (b *Broker) awaitsSettings() error {
	if b.settings.layer().fetched || b.deletionForced() {
		return nil
	}
	return errNotFetched
}

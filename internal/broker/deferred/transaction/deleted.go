package transaction

import (
	"context"

	"github.com/quorate/quorate/internal/broker/core/tombstone"
	"github.com/quorate/quorate/internal/message"
)

// checkDestination returns tombstone.ErrDeleted if the topic of a transaction was deleted or purged after its half message was first
// stored. Such a transaction is never delivered, even if the topic exists again.
func (t *Transactions) checkDestination(half *message.Record) error {
	name := half.Properties.Get(message.RealTopic)
	deletedAt := t.deps.Topics.DroppedBefore(name, nil)
	if deletedAt == 0 {
		return nil
	}
	first, err := t.origin(half)
	if err == nil && first.physical < deletedAt {
		return tombstone.ErrDeleted
	}
	return err
}

// drop ends a transaction whose topic was deleted or purged, unless it was decided meanwhile.
func (t *Transactions) drop(ctx context.Context, r *message.Record) error {
	first, at := firstOffset(r), place{r.QueueOffset, r.PhysicalOffset}
	if prior, _, err := t.claim(first, at, givenUp); err != nil || prior != undecided {
		return nil //nolint:nilerr // decided meanwhile: nothing is left to do
	}
	t.deps.Parked.Dropped(r.Properties.Get(message.RealTopic), tombstone.ErrDeleted)
	t.settle(first, at, givenUp)
	return t.announce(ctx, r.QueueOffset)
}

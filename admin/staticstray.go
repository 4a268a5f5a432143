package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/operation"
	"github.com/quorate/quorate/internal/static"
	"github.com/quorate/quorate/protocol"
)

// strayMargin covers the difference between an epoch, which comes from the clock of a command, and the clock of a broker.
const strayMargin = 5 * time.Minute

// findStrays notes the former owners that have accepted sends after their queue had left.
func (t *staticTopic) findStrays(ctx context.Context) error {
	for _, s := range t.Strays() {
		if !slices.Contains(t.Reinstated, s.Queue) {
			stats, err := t.client.BrokerTopicStats(ctx, t.masters[s.Broker], t.Topic)
			if err != nil {
				return err
			}
			if stats.OffsetTable[t.physical(s.Item)].LastUpdateTimestamp < s.Since-strayMargin.Milliseconds() {
				continue
			}
			t.MakeRoom(s)
		}
		t.strays = append(t.strays, s)
		operation.Warnf(ctx, "%s may have accepted sends for queue %d of static topic %s after its move, so consumer groups return to %s and "+
			"receive some messages twice; also move back consumers that store their own offsets",
			s.Broker, s.Queue, t.Topic, time.UnixMilli(s.Since).Add(-strayMargin).UTC().Format(time.RFC3339))
	}
	return nil
}

// rewindToStrays moves the consumer groups back to those sends. It precedes the change of the mappings, which removes their trace:
// no consumer passes the end of an item that is still open. It also follows it, because logical offsets may have changed.
func (t *staticTopic) rewindToStrays(ctx context.Context) error {
	if len(t.strays) == 0 {
		return nil
	}
	consumers, err := t.consumers(ctx)
	for _, consumer := range consumers {
		for _, s := range t.strays {
			if err == nil {
				err = t.rewindToStray(ctx, consumer, s)
			}
		}
	}
	if err != nil {
		return fmt.Errorf("cannot move the consumer groups of static topic %s back to its unread messages: %w", t.Topic, err)
	}
	return nil
}

func (t *staticTopic) rewindToStray(ctx context.Context, consumer string, s static.Stray) error {
	first, err := t.client.OffsetAt(ctx, t.masters[s.Broker], t.physical(s.Item), max(s.Since-strayMargin.Milliseconds(), 0))
	if err != nil {
		return err
	}
	if err := t.rewindItem(ctx, consumer, s.Item, first); err != nil {
		return err
	}
	for _, it := range t.After(s) {
		if err := t.rewindItem(ctx, consumer, it, it.StartOffset); err != nil {
			return err
		}
	}
	return nil
}

// rewindItem lowers a consumer group's physical offset to at most limit, also while its consumers run.
func (t *staticTopic) rewindItem(ctx context.Context, consumer string, it static.Item, limit int64) error {
	if err := t.require([]string{it.Broker}); err != nil {
		return err
	}
	addr := t.masters[it.Broker]
	if err := t.client.requireQueueReset(ctx, addr); err != nil {
		return err
	}
	offset, err := t.offsetIn(ctx, consumer, it)
	if err == nil || Is(err, protocol.QueryNotFound) {
		offset = max(min(offset, limit), it.StartOffset)
		_, err = t.client.reset(ctx, addr, &protocol.ResetOffsetRequest{
			Group: consumer, Topic: t.Topic, QueueID: &it.QueueID, Offset: &offset, IsForce: true, RewindOnly: new(true),
		})
	}
	if Is(err, protocol.ConsumerNotOnline) { // with useServerSideResetOffset=false
		err = t.storeOffset(ctx, consumer, it, offset)
	}
	if Is(err, protocol.SubscriptionGroupNotExist, protocol.TopicNotExist) {
		return nil
	}
	return err
}

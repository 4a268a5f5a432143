package admin

import (
	"context"
	"fmt"

	"github.com/quorate/quorate/internal/static"
	"github.com/quorate/quorate/protocol"
)

// carryOffsets gives each consumer group an offset at the start of the items that it has not reached, which does not change its
// position. Without one, its lag there is not shown, and it counts as a new group once the earlier items are dropped.
func (t *staticTopic) carryOffsets(ctx context.Context) error {
	consumers, err := t.consumers(ctx)
	for _, consumer := range consumers {
		for _, q := range t.Queues {
			if err == nil && len(q) > 1 {
				err = t.carryOffset(ctx, consumer, q)
			}
		}
	}
	if err != nil {
		return fmt.Errorf("cannot carry the consumer offsets of static topic %s to its new replica groups: %w; repeat the command", t.Topic, err)
	}
	return nil
}

func (t *staticTopic) carryOffset(ctx context.Context, consumer string, q static.Queue) error {
	reads := false
	for _, it := range q {
		addr := t.masters[it.Broker]
		if addr == "" {
			continue
		}
		physical := protocol.TopicRPC{Logical: new(false)}
		err := t.client.call(ctx, addr, &protocol.QueryConsumerOffsetRequest{
			ConsumerGroup: consumer, Topic: t.Topic, QueueID: it.QueueID, SetZeroIfNotFound: new(false), TopicRPC: physical,
		}, nil, nil, nil)
		if err == nil {
			reads = true
		} else if reads && Is(err, protocol.QueryNotFound) {
			err = t.client.call(ctx, addr, &protocol.UpdateConsumerOffsetRequest{
				ConsumerGroup: consumer, Topic: t.Topic, QueueID: it.QueueID, CommitOffset: it.StartOffset, TopicRPC: physical,
			}, nil, nil, nil)
		}
		// A deleted consumer group may have left its offsets, and a lost replica group may be back without the topic.
		if err != nil && !Is(err, protocol.QueryNotFound, protocol.SubscriptionGroupNotExist, protocol.TopicNotExist) {
			return err
		}
	}
	return nil
}

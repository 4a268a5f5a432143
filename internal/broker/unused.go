package broker

import (
	"context"
	"errors"
	"maps"

	"github.com/quorate/quorate/internal/broker/backup/archive"
	"github.com/quorate/quorate/internal/broker/messaging/visible"
	system "github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// topicQueues is the store as the topic handlers see it.
type topicQueues struct {
	visible.Statistics
	broker *Broker
}

// CleanUnusedTopics also keeps the topics that only the master knows. A replica receives a topic's messages before the topic,
// and would lack them after a promotion.
func (q topicQueues) CleanUnusedTopics(keep map[string]bool) (int, error) {
	b, keep, asked := q.broker, maps.Clone(keep), map[string]bool{}
	if !b.role.Replica() && b.authority != nil && !b.whole.Load() {
		return 0, protocol.Errorf(protocol.ServiceNotAvailable, "this broker is still becoming master and may not know every topic; retry")
	}
	q.keepArchived(keep)
	for more := b.role.Replica(); more; { // further topics may arrive meanwhile
		more = false
		for name := range q.Topics() {
			if keep[name] || asked[name] || system.Is(name, system.System) {
				continue
			}
			known, err := b.masterHasTopic(name)
			if err != nil {
				return 0, protocol.Errorf(protocol.ServiceNotAvailable,
					"nothing was deleted, because the master cannot confirm that topic %s is unused: %v; retry once it is reachable", name, err)
			}
			keep[name], asked[name], more = known, true, true
		}
	}
	return q.Store.CleanUnusedTopics(keep)
}

// keepArchived spares the topics that an archive may have. Without a deletion record, a queue that started again at offset 0
// would collide with its archived messages.
func (q topicQueues) keepArchived(keep map[string]bool) {
	for name := range q.Topics() {
		if !keep[name] && q.broker.cfg.Tier.On() && archive.Covers(name) {
			keep[name] = true
			q.broker.logger.Warn("keeping an unused topic, because the archive may have its messages", "topic", name, "remedy", "quorate topic delete "+name)
		}
	}
}

func (b *Broker) masterHasTopic(name string) (bool, error) {
	master := b.role.TrustedMaster()
	if master == "" {
		return false, errors.New("no master is known")
	}
	ctx, cancel := context.WithTimeout(context.Background(), masterQueryTimeout)
	defer cancel()
	_, err := remoting.InvokeTyped(ctx, b.outgoing, master, &protocol.GetTopicConfigRequest{Topic: name}, nil, nil)
	if wire, ok := errors.AsType[*protocol.Error](err); ok && wire.Code == protocol.TopicNotExist {
		return false, nil
	}
	return err == nil, err
}

package broker

import (
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/consumequeue"
)

// Consumers may have read messages that a queue loses afterwards, if only one copy was required or an operator has given them up.
// New messages then get the same offsets. This file keeps consumers from skipping those.

// lowerLostOffsets does for a tail that a crash or a repair has taken what truncateOffsets does before a truncation. The offset file
// can be newer than the last flush of the log.
func (b *Broker) lowerLostOffsets() error {
	recovered := b.store.Recovered()
	if recovered == (store.Recovery{}) {
		return nil
	}
	b.offsets.Each(func(group, topic string, id int32, offset int64) {
		if indexed, _ := b.store.ExpiredQueueEnd(consumequeue.Key{Topic: topic, ID: id}); offset <= indexed {
			return
		}
		if end, ok := b.resumedEnd(topic, id); ok && offset > end {
			b.component("offset").Warn("lowering a consumer offset to the end of its queue, which has lost its last messages",
				"consumer_group", group, "topic", topic, "queue", id, "offset", offset, "end", end)
			b.offsets.Cut(topic, id, end)
		}
	})
	b.openedEnd = b.store.Appended().Load()
	if !b.cfg.Replication.Controller.Enabled && (recovered.PowerLoss || recovered.Refusal) {
		b.offsets.ExpectRewinds(b.resumedEnd)
	}
	return b.offsets.Persist()
}

// rewindAfterElection prepares for consumers that have read more at the previous master than this one has. With two required
// copies that takes a truncation by an operator, after which this broker has received nothing.
func (b *Broker) rewindAfterElection() error {
	oneCopy := !b.cfg.Replication.Controller.AllAck && b.settings.current().Live.Quorum.InSyncReplicas < 2
	if oneCopy || b.store.Recovered().Refusal && b.store.Appended().Load() == b.openedEnd {
		b.offsets.ExpectRewinds(b.resumedEnd)
	}
	return nil
}

// resumedEnd returns the offset of a queue's next message, and whether consumers belong at or before it. Static topics have logical
// offsets, and the end of an expired queue is raised to its consumers instead.
func (b *Broker) resumedEnd(topic string, id int32) (int64, bool) {
	c, queue := b.topics.Get(topic), consumequeue.Key{Topic: topic, ID: id}
	if c == nil || c.Mapping != nil || b.topics.System(topic) {
		return 0, false
	}
	if _, expired := b.store.ExpiredQueueEnd(queue); expired {
		return 0, false
	}
	return b.store.NextOffset(queue), true
}

package broker

import (
	"net/netip"

	"github.com/quorate/quorate/message"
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
	return b.offsets.Persist()
}

func (b *Broker) expectRewinds() { b.offsets.ExpectRewinds(b.resumedEnd) }

// rewindAtStart prepares a static master for consumers that have read more than it has now.
func (b *Broker) rewindAtStart(host netip.AddrPort) {
	if r := b.store.Recovered(); r.PowerLoss || r.Refusal || b.store.HistoryKept() && !b.storedNewest(host) {
		b.expectRewinds()
	}
}

// storedNewest reports whether this broker has itself stored the newest message of the queues that have consumer offsets. If it has
// not, it may be a replica that was promoted by hand. It reports false if it cannot tell.
func (b *Broker) storedNewest(host netip.AddrPort) bool {
	newest := int64(-1)
	b.offsets.Each(func(_, topic string, id int32, _ int64) {
		var last [1]store.QueueEntry
		if low, end := b.store.QueueBounds(topic, id); low < end {
			if n, err := b.store.QueueEntries(topic, id, end-1, last[:]); err == nil && n == 1 {
				newest = max(newest, last[0].PhysicalOffset)
			}
		}
	})
	if newest < b.store.Begin() {
		return false
	}
	view, err := b.store.RecordAt(newest)
	if err != nil {
		return false
	}
	defer view.Release()
	record, err := message.DecodeRecord(view.Bytes, false)
	return err == nil && record.StoreHost == host
}

// rewindAfterElection prepares for consumers that have read more at the previous master than this one has. With two required
// copies that takes a truncation by an operator, after which this broker has received nothing.
func (b *Broker) rewindAfterElection() error {
	oneCopy := !b.cfg.Replication.Controller.AllAck && b.settings.current().Live.Quorum.InSyncReplicas < 2
	if oneCopy || b.store.Recovered().Refusal && b.store.Appended().Load() == b.openedEnd {
		b.expectRewinds()
	}
	return nil
}

// resumedEnd returns the offset of a queue's next message, and whether consumers belong at or before it. The end of an expired
// queue is raised to its consumers instead.
func (b *Broker) resumedEnd(topic string, id int32) (int64, bool) {
	if b.topics.Get(topic) == nil || b.topics.System(topic) {
		return 0, false
	}
	queue := consumequeue.Key{Topic: topic, ID: id}
	if _, expired := b.store.ExpiredQueueEnd(queue); expired {
		return 0, false
	}
	return b.store.NextOffset(queue), true
}

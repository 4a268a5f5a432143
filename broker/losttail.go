package broker

import (
	"time"

	"github.com/quorate/quorate/ha/group"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/consumequeue"
)

// Consumers may have read messages that a queue loses afterwards, if only one copy was required or an operator has given them up.
// New messages then get the same offsets. This file keeps consumers from skipping those.

// lowerLostOffsets does for a tail that a crash or a repair has taken what truncateOffsets does before a truncation. The offset file
// can be newer than the last flush of the log.
func (b *Broker) lowerLostOffsets() error {
	b.openedEnd = b.store.Appended().Load()
	if b.store.Recovered() == (store.Recovery{}) {
		return nil
	}
	b.lowerOffsetsToEnds()
	return b.offsets.Persist()
}

// lowerOffsetsToEnds leaves out expired queues, whose ends are raised to their consumers instead.
func (b *Broker) lowerOffsetsToEnds() {
	b.offsets.Each(func(consumers, topic string, id int32, offset int64) {
		if indexed, expired := b.store.ExpiredQueueEnd(consumequeue.Key{Topic: topic, ID: id}); expired || offset <= indexed {
			return
		}
		if end, ok := b.resumedEnd(topic, id); ok && offset > end {
			b.component("offset").Warn("lowering a consumer offset to the end of its queue, which has lost its last messages",
				"consumer_group", consumers, "topic", topic, "queue", id, "offset", offset, "end", end)
			b.offsets.Cut(topic, id, end)
		}
	})
}

// rewindAtStart prepares a static master for consumers that have read more than it has.
func (b *Broker) rewindAtStart() {
	if recovered := b.store.Recovered(); recovered.PowerLoss || recovered.Refusal || b.offsets.Copied() || b.justRestored() {
		b.expectRewinds()
	}
	b.expectRestoredConsumers()
}

// rewindAfterElection prepares an elected master for consumers that have read more than it has.
func (b *Broker) rewindAfterElection(v group.View) {
	recovered, begun := b.store.Recovered(), b.store.History().Last()
	oneCopy := !b.cfg.Replication.Controller.AllAck && b.settings.current().Live.Quorum.InSyncReplicas < 2
	shortened := recovered.Refusal || recovered.PowerLoss && begun == v.Epoch // an unfenced master can resume without an election
	if oneCopy || begun < v.LossyEpoch || shortened && b.store.Appended().Load() == b.openedEnd || b.justRestored() {
		b.expectRewinds()
	}
	b.expectRestoredConsumers()
}

// expectRewinds runs before a master's first append, once the ends of expired queues are raised.
func (b *Broker) expectRewinds() {
	b.lowerOffsetsToEnds()
	b.offsets.ExpectRewinds(b.resumedEnd)
	if err := b.offsets.Persist(); err != nil { // a full disk must not prevent a promotion
		b.component("offset").Error("cannot store the ends of the queues for consumers beyond a lost tail; retrying", "error", err)
	}
}

// resumedEnd returns the offset of a queue's next message, and whether consumers belong at or before it.
func (b *Broker) resumedEnd(topic string, id int32) (int64, bool) {
	if b.topics.Get(topic) == nil || b.topics.System(topic) {
		return 0, false
	}
	return b.store.NextOffset(consumequeue.Key{Topic: topic, ID: id}), true
}

// justRestored reports whether the store has received no record since it was restored from a backup.
func (b *Broker) justRestored() bool {
	end, restored := b.tier.Restored()
	return restored && b.store.Appended().Load() <= end
}

// expectRestoredConsumers prepares every master of the time after a restore. That time begins with the first new record.
func (b *Broker) expectRestoredConsumers() {
	end, restored := b.tier.Restored()
	if !restored || end < b.store.Begin() {
		return
	}
	resumed := b.cfg.Store.Now()
	if !b.justRestored() {
		var err error
		if resumed, err = b.firstStoreTime(end); err != nil {
			b.component("offset").Warn("cannot tell when the restored log was resumed; consumers without an offset are not moved back", "error", err)
			return
		}
	}
	b.offsets.ExpectRestoredConsumers(resumed, func(topic string, id int32) (int64, bool) { return b.restoredEnd(topic, id, end) })
}

// firstStoreTime returns that of the record at a CommitLog offset, or after the filler there.
func (b *Broker) firstStoreTime(offset int64) (time.Time, error) {
	head := make([]byte, message.BlankSize)
	if _, err := b.store.Read(head, offset); err != nil {
		return time.Time{}, err
	}
	if size, magic := message.RecordHead(head); magic == message.MagicBlank {
		offset += int64(size)
	}
	if offset >= b.store.Dispatched().Load() { // it has only just been appended
		return b.cfg.Store.Now(), nil
	}
	v, err := b.store.RecordAt(offset)
	if err != nil {
		return time.Time{}, err
	}
	defer v.Release()
	r, err := message.DecodeRecord(v.Bytes, false)
	return time.UnixMilli(r.StoreTimestamp), err
}

// restoredEnd returns where a queue or an LMQ ended at a CommitLog offset, and whether consumers belong at or before it.
func (b *Broker) restoredEnd(topic string, id int32, logEnd int64) (int64, bool) {
	if b.topics.System(topic) {
		return 0, false
	}
	end, err := b.store.QueueFrom(topic, id, logEnd)
	if err != nil {
		b.component("offset").Warn("cannot find the restored end of a queue; its consumer is not moved back", "topic", topic, "queue", id, "error", err)
	}
	return end, err == nil
}

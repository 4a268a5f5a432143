package broker

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/broker/internal/peerlog"
	"github.com/quorate/quorate/broker/internal/rewind"
	"github.com/quorate/quorate/ha"
	"github.com/quorate/quorate/ha/group"
	system "github.com/quorate/quorate/internal/names"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/store/consumequeue"
)

// Consumers may have read messages that a queue loses afterwards, if only one copy was required or an operator has given them up.
// New messages then get the same offsets. This file keeps consumers from skipping those.

const (
	// lostTailKey and ledEpochKey are the runtime statistics for memberLostTail.
	lostTailKey = "commitLogTailMayBeLost"
	ledEpochKey = "lastLedEpoch"
	// lostTailWait bounds how long a promotion waits for the other members' statistics.
	lostTailWait = 500 * time.Millisecond
)

// lowerLostOffsets does for a tail that a crash or a repair has taken what truncateOffsets does before a truncation. The offset file
// can be newer than the last flush of the log. It also runs after a clean stop, because RocketMQ keeps such offsets across its restarts.
func (b *Broker) lowerLostOffsets() error {
	if b.recoveredShort() {
		earlier := b.doubtfulTail()
		b.offsets.NoteRecoveredTail(rewind.Tail{
			LogEnd: b.store.Appended().Load(), Epoch: int32(b.store.History().Last()),
			Repaired: b.store.Recovered().Refusal || earlier != nil && earlier.Repaired,
		})
	}
	staticMaster := !b.cfg.Replication.Controller.Enabled && b.cfg.Replication.Role != Slave
	if staticMaster || b.recoveredShort() || !b.offsets.Copied() { // a replica's copies are judged at its promotion
		b.lowerOffsetsToEnds(b.startsWithLoss())
	}
	return b.offsets.Persist()
}

// recoveredShort reports whether a power cut or a repair may have shortened the CommitLog. A crash of the process alone loses nothing.
func (b *Broker) recoveredShort() bool {
	r := b.store.Recovered()
	return r.PowerLoss || r.Refusal
}

// startsWithLoss reports whether consumers may have read more than this store has, here or at another master.
func (b *Broker) startsWithLoss() bool { return b.recoveredShort() || b.offsets.Copied() }

// lowerOffsetsToEnds reports whether it has lowered any. It leaves out the expired queues of known topics, whose ends are raised to their
// consumers instead. An unknown topic may be created by the next send.
//
// The end is right only if the queue has received no message since the offset was stored. RocketMQ and old releases continue a queue that has
// lost its tail, and number an expired one from 0 again, without correcting any offset. Unchecked offsets therefore restart their queue. So do
// checked ones in a queue that may be renumbered, unless a tail may be lost that is no longer than the rest of the queue.
func (b *Broker) lowerOffsetsToEnds(tailLost bool) (lowered bool) {
	beyond, checked := b.offsetsBeyondEnds(), b.offsets.Checked()
	for queue, groups := range beyond {
		end, highest := b.store.NextOffset(queue), slices.Max(slices.Collect(maps.Values(groups)))
		first, _ := b.store.QueueBounds(queue.Topic, queue.ID)
		renumbered := first == 0 && b.store.Begin() > 0 && (!tailLost || highest-end > end)
		for consumers, offset := range groups {
			logger := b.component("offset").With("consumer_group", consumers, "topic", queue.Topic, "queue", queue.ID, "offset", offset, "end", end)
			if !checked || renumbered {
				logger.Warn("lowering a consumer offset to 0, because other messages may have replaced those that the group has consumed")
				b.offsets.ReturnTo(consumers, queue.Topic, queue.ID, 0)
			} else {
				logger.Warn("lowering a consumer offset to the end of its queue, which has lost its last messages")
				b.offsets.Cut(queue.Topic, queue.ID, end)
				b.offsets.ReturnTo(consumers, queue.Topic, queue.ID, end)
			}
		}
	}
	b.offsets.SetChecked(true)
	return len(beyond) > 0
}

// offsetsBeyondEnds returns the offsets for lowerOffsetsToEnds, by queue and consumer group.
func (b *Broker) offsetsBeyondEnds() map[consumequeue.Key]map[string]int64 {
	beyond := map[consumequeue.Key]map[string]int64{}
	b.offsets.Each(func(consumers, topic string, id int32, offset int64) {
		queue := consumequeue.Key{Topic: topic, ID: id}
		indexed, expired := b.store.ExpiredQueueEnd(queue)
		if offset <= indexed || b.topics.System(topic) {
			return
		}
		if known := b.topics.Get(topic) != nil; known && expired || !known && system.IsLMQ(topic) || offset <= b.store.NextOffset(queue) {
			return
		}
		if beyond[queue] == nil {
			beyond[queue] = map[string]int64{}
		}
		beyond[queue][consumers] = offset
	})
	return beyond
}

// lowerCopiedOffsets precedes the first record of an epoch, because the offsets may be copies of a RocketMQ master's.
func (b *Broker) lowerCopiedOffsets(tailLost bool) {
	b.logUnlowered(b.light.LowerOffsets())
	if b.lowerOffsetsToEnds(tailLost) {
		b.logUnlowered(b.offsets.Persist())
	}
}

// BeginEpoch makes a replica lower its offsets where the new master has lowered its own. A copy of the master's could come too late:
// once the queues have grown, a promotion no longer finds those offsets beyond the ends. A master has nothing left to lower here.
func (l followedLog) BeginEpoch(e ha.EpochEntry) error {
	if b := l.broker; l.Appended().Load() > 0 && b.offsetsInDoubt() {
		err := l.Store.ReadyToAppend() // a replica does not count the offsets of the records that it receives
		if b.logUnlowered(err); err == nil {
			b.lowerCopiedOffsets(false)
		}
	}
	return l.Store.BeginEpoch(e)
}

// offsetsInDoubt spares a replica the counting of its queues in an ordinary failover.
func (b *Broker) offsetsInDoubt() bool {
	lmqs := b.light != nil && b.light.OffsetsBeyondEnds() // a static master begins its epoch before it opens its LMQs
	return lmqs || !b.offsets.Checked() || len(b.offsetsBeyondEnds()) > 0
}

// logUnlowered only logs, because a full disk must not prevent a start or a promotion.
func (b *Broker) logUnlowered(err error) {
	if err != nil {
		b.component("offset").Error("cannot correct the consumer offsets beyond the ends of their queues; retrying", "error", err)
	}
}

// markReplica lets rewindAtStart recognize the promotion of a static replica that never copies any offsets.
func (b *Broker) markReplica() {
	b.offsets.MarkCopied()
	if err := b.offsets.Persist(); err != nil { // a full disk must not prevent a start
		b.component("offset").Error("cannot store the consumer offsets; retrying", "error", err)
	}
}

// rewindAtStart prepares a static master for consumers that have read more than it has.
func (b *Broker) rewindAtStart() {
	if b.startsWithLoss() || b.justRestored() {
		b.offsets.NoteLoss(rewind.Loss{LogEnd: b.store.Appended().Load()})
		b.expectRewinds()
	}
}

// rewindAfterElection prepares an elected master for consumers that have read more than it has. With one required copy, any election
// may follow a power cut of the last master. The groups with an offset are always checked then. The others are checked only if a member
// may have had one, because moving them back repeats all that they have read since.
func (b *Broker) rewindAfterElection(v group.View, led ha.MasterEpoch) {
	b.rewinds.Reset()
	tail, begun, end := b.doubtfulTail(), b.store.History().Last(), b.store.Appended().Load()
	oneCopy := !b.cfg.Replication.Controller.AllAck && b.settings.current().Live.Quorum.InSyncReplicas < 2
	shortened := tail != nil && (tail.Repaired || oneCopy || begun == v.Epoch) // an unfenced master can resume without an election
	lost := begun < v.LossyEpoch && v.Epoch > 1 || shortened || b.justRestored()
	if lost || oneCopy && begun > 0 && led != begun && b.memberLostTail(begun) {
		b.offsets.NoteLoss(rewind.Loss{LogEnd: end})
	}
	b.ledEpoch.Store(int32(v.Epoch))
	doubtful := lost || oneCopy || begun < v.LossyEpoch
	b.lowerCopiedOffsets(doubtful)
	if doubtful {
		b.expectRewinds()
	}
}

// doubtfulTail returns the CommitLog's end if a power cut or a repair has left it, and no master has continued it since. Otherwise it is nil.
func (b *Broker) doubtfulTail() *rewind.Tail {
	if t := b.offsets.RecoveredTail(); t != nil && b.store.Appended().Load() == t.LogEnd && int32(b.store.History().Last()) <= t.Epoch {
		return t
	}
	return nil
}

// lostTailRuntime adds to GET_BROKER_RUNTIME_INFO.
func (b *Broker) lostTailRuntime(table map[string]string) {
	if b.authority != nil {
		table[lostTailKey], table[ledEpochKey] = strconv.FormatBool(b.doubtfulTail() != nil), strconv.Itoa(int(b.ledEpoch.Load()))
	}
}

// memberLostTail reports whether the master of an epoch may have lost its tail. It has not if its process still runs, or if all
// members respond and none has a doubtful tail.
func (b *Broker) memberLostTail(epoch ha.MasterEpoch) bool {
	ctx, cancel := context.WithTimeout(context.Background(), lostTailWait)
	defer cancel()
	members, incomplete := b.peers.Census(ctx)
	var doubted, running atomic.Bool
	var asked sync.WaitGroup
	for _, addr := range members {
		asked.Go(func() {
			switch runtime, err := peerlog.Runtime(ctx, b.outgoing, addr); {
			case runtime[ledEpochKey] == strconv.Itoa(int(epoch)):
				running.Store(true)
				cancel()
			case err != nil, runtime[lostTailKey] != "false": // release 0.3 does not report it
				doubted.Store(true)
			}
		})
	}
	asked.Wait()
	return !running.Load() && (doubted.Load() || incomplete != nil)
}

// expectRewinds runs before a master's first append, once the ends of expired queues are raised.
func (b *Broker) expectRewinds() {
	b.offsets.ExpectRewinds(b.resumedEnd)
	if b.justRestored() {
		b.expectRestoredConsumers()
	}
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
	r, restored := b.tier.Restored()
	return restored && b.store.Appended().Load() <= r.End
}

// expectRestoredConsumers returns every group to its restored offset. A position before the queue's end proves nothing here: it may come
// from the reset or the recreated topic that the restore undoes, or from the log of an earlier restore.
func (b *Broker) expectRestoredConsumers() {
	if r, _ := b.tier.Restored(); r.Diverged > 0 {
		b.offsets.NoteLoss(rewind.Loss{LogEnd: r.End - r.Diverged, Diverged: true})
	}
	b.offsets.Each(func(consumers, topic string, id int32, offset int64) {
		if _, ok := b.resumedEnd(topic, id); ok {
			b.offsets.ExpectRewind(consumers, topic, id, offset)
		}
	})
}

// shareReaders precedes a topic's deletion, so that every member that applies it knows whom to move to the start of a recreated topic.
// A failure does not stop the deletion, which may be needed to free a disk. The periodic copy then makes up for it.
func (b *Broker) shareReaders(ctx context.Context, topic string) {
	if b.offsets.EnterReaders(topic) {
		b.shareOffsets(ctx, topic)
	}
}

// prepareExpiry implements light.Deps.PrepareExpiry.
func (b *Broker) prepareExpiry(ctx context.Context, parent string, queues []string) (move func()) {
	b.rewinds.Postpone(queues)
	if b.offsets.RemoveTopics(queues) {
		b.shareOffsets(ctx, parent)
	}
	return func() {
		b.offsets.RemoveTopics(queues) // for consumers that have arrived since
		b.rewinds.Postpone(nil)
	}
}

func (b *Broker) shareOffsets(ctx context.Context, topic string) {
	if err := errors.Join(b.offsets.Persist(), tables{b}.tellOffsets(ctx)); err != nil {
		b.component("offset").Warn("cannot store or replicate the consumers of a topic before its deletion; retrying", "topic", topic, "error", err)
	}
}

// rewindBroker implements rewind.Broker.
type rewindBroker struct{ *Broker }

func (b rewindBroker) Exempt(topic string) bool { return b.topics.System(topic) }

func (b rewindBroker) Serves() bool {
	return !b.role.Replica() && (b.authority == nil || b.whole.Load())
}

func (b rewindBroker) Client(consumers string, connection uint64) (id string, broadcasts, known bool) {
	g, id, known := b.clients.ConsumerAt(consumers, connection)
	return id, g.MessageModel == protocol.Broadcasting, known
}

func (b rewindBroker) Online(consumers string) (all []rewind.Online) {
	if b.clients == nil { // a start completes deletions first
		return nil
	}
	groups := []string{consumers}
	if consumers == "" {
		groups = b.clients.ConsumerGroups()
	}
	for _, name := range groups {
		g, members, _ := b.clients.Consumers(name)
		for _, s := range b.clients.Subscriptions(name) {
			switch reader := (rewind.Reader{Topic: s.Topic, Group: name}); {
			case b.Exempt(s.Topic), g.ConsumeType == protocol.ConsumePop:
			case g.MessageModel != protocol.Broadcasting:
				all = append(all, rewind.Online{Reader: reader})
			default:
				for _, m := range members {
					reader.Client = m.ClientID
					all = append(all, rewind.Online{Reader: reader, Connection: m.Conn.ID()})
				}
			}
		}
	}
	return all
}

func (b rewindBroker) Queues(topic string) int32 {
	if c := b.topics.Get(topic); c != nil {
		return max(c.ReadQueues, c.WriteQueues)
	}
	return 0
}

func (b rewindBroker) QueueEnd(topic string, id int32, at rewind.Loss, mayBlock bool) (int64, error) {
	end, err := b.store.QueueFrom(topic, id, at.LogEnd)
	switch {
	case err != nil || end == 0 || at.LogEnd >= b.store.Begin() || !b.messages.Keeps(topic):
		return end, err
	case !mayBlock:
		return 0, rewind.ErrArchived
	case at.Diverged:
		at.Time = b.messages.TimeBefore(topic, at.LogEnd)
	}
	archived, err := b.messages.ReadOffsetByTime(topic, id, at.Time, false)
	return min(end, archived), err
}

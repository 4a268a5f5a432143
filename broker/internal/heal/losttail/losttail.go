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

	"github.com/quorate/quorate/broker/event"
	"github.com/quorate/quorate/broker/internal/heal/peerlog"
	"github.com/quorate/quorate/broker/internal/heal/rewind"
	"github.com/quorate/quorate/ha"
	"github.com/quorate/quorate/ha/group"
	system "github.com/quorate/quorate/internal/names"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/store/consumequeue"
)

// Consumers may have read messages that a queue loses afterwards. New messages then get the same offsets. This file decides when that
// can have happened, and then keeps consumers from skipping the new messages. A wrong decision undoes seeks and repeats messages, so
// it needs evidence of a loss (docs/development/adr/0051-moving-consumers.md).

const (
	// lostTailKey and ledEpochKey are the runtime statistics for memberLostTail.
	lostTailKey = "commitLogTailMayBeLost"
	ledEpochKey = "lastLedEpoch"
	// lostTailWait bounds how long a promotion waits for the other members' statistics.
	lostTailWait = 500 * time.Millisecond

	causeRestored  = "the store was restored from a backup"
	causeShortened = "a power cut or a repair may have shortened the CommitLog"
)

// lowerLostOffsets does for a tail that a crash or a repair has taken what truncateOffsets does before a truncation. The offset file
// can be newer than the last flush of the log. It also runs after a clean stop, because RocketMQ keeps such offsets across its restarts.
func (b *Broker) lowerLostOffsets() error {
	if b.tailLost = b.recoveredShort(); b.tailLost {
		earlier := b.doubtfulTail()
		b.offsets.NoteRecoveredTail(rewind.Tail{
			LogEnd: b.store.Appended().Load(), Epoch: int32(b.store.History().Last()),
			Repaired: b.store.Recovered().Refusal || earlier != nil && earlier.Repaired,
		})
	}
	staticMaster := !b.cfg.Replication.Controller.Enabled && b.cfg.Replication.Role != Slave
	if staticMaster || b.tailLost || !b.offsets.Copied() { // a replica's copies are judged at its promotion
		b.reportMoves(b.lowerOffsetsToEnds(b.offsetsAhead())...)
	}
	return b.offsets.Persist()
}

// recoveredShort reports whether a power cut or a repair may have taken messages that consumers had read. A crash of the process alone
// loses nothing. Nor does a power cut lose flushed records, unless the disk ignores fsync; an offset beyond its queue's end shows that.
func (b *Broker) recoveredShort() bool {
	r := b.store.Recovered()
	return r.Refusal || r.PowerLoss && (!r.FlushedReads || !b.offsets.Copied() && len(b.offsetsBeyondEnds(b.offsetsAhead())) > 0)
}

// lowerOffsetsToEnds lowers the offsets beyond the ends of their queues. It leaves out the expired queues of known topics, whose ends are
// raised to their consumers instead. An unknown topic may be created by the next send.
//
// RocketMQ and old releases number an expired or recreated queue from 0 again, without correcting any offset. An unchecked offset of more
// than twice the end shows that, and its queue is delivered from the start.
func (b *Broker) lowerOffsetsToEnds(ahead aheadOffsets) (moves []rewind.Move) {
	checked := b.offsets.Checked()
	for queue, groups := range b.offsetsBeyondEnds(ahead) {
		target, reason := b.store.NextOffset(queue), rewind.BeyondEnd
		if !checked && slices.Max(slices.Collect(maps.Values(groups))) > 2*target {
			target, reason = 0, rewind.Renumbered
		} else {
			b.offsets.Cut(queue.Topic, queue.ID, target)
		}
		for consumers, offset := range groups {
			b.offsets.ReturnTo(consumers, queue.Topic, queue.ID, target)
			moves = append(moves, rewind.Move{Group: consumers, Topic: queue.Topic, QueueID: queue.ID, From: offset, To: target, Reason: reason})
		}
	}
	b.offsets.SetChecked(true)
	return moves
}

// reportMoves records an event for each move of a consumer.
func (b *Broker) reportMoves(moves ...rewind.Move) {
	for _, m := range moves {
		b.events.Add(event.Event{Kind: event.ConsumerMoved, Replica: event.NoReplica, Reason: m.String()})
	}
}

// aheadOffsets are the consumer offsets beyond the ends of their ConsumeQueues. There are normally none. Only they can need a correction
// at a change of role, so all checks share one walk of the table.
type aheadOffsets []aheadOffset

type aheadOffset struct {
	group  string
	queue  consumequeue.Key
	offset int64
}

func (b *Broker) offsetsAhead() (ahead aheadOffsets) {
	b.offsets.Each(func(consumers, topic string, id int32, offset int64) {
		queue := consumequeue.Key{Topic: topic, ID: id}
		if indexed, _ := b.store.ExpiredQueueEnd(queue); offset > indexed {
			ahead = append(ahead, aheadOffset{consumers, queue, offset})
		}
	})
	return ahead
}

func (a aheadOffsets) each(visit func(group, topic string, id int32, offset int64)) {
	for _, o := range a {
		visit(o.group, o.queue.Topic, o.queue.ID, o.offset)
	}
}

// hasLMQ reports whether the LMQ index must be checked. An LMQ has no ConsumeQueue, so each of its positive offsets is listed.
func (a aheadOffsets) hasLMQ() bool {
	return slices.ContainsFunc(a, func(o aheadOffset) bool { return system.IsLMQ(o.queue.Topic) })
}

// offsetsBeyondEnds returns the offsets for lowerOffsetsToEnds, by queue and consumer group.
func (b *Broker) offsetsBeyondEnds(ahead aheadOffsets) map[consumequeue.Key]map[string]int64 {
	beyond := map[consumequeue.Key]map[string]int64{}
	ahead.each(func(consumers, topic string, id int32, offset int64) {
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
func (b *Broker) lowerCopiedOffsets(ahead aheadOffsets) []rewind.Move {
	if ahead.hasLMQ() {
		b.logUnlowered(b.light.LowerOffsets())
	}
	moves := b.lowerOffsetsToEnds(ahead)
	if len(moves) > 0 {
		b.logUnlowered(b.offsets.Persist())
	}
	return moves
}

// BeginEpoch makes a replica lower its offsets where the new master has lowered its own. A copy of the master's could come too late:
// once the queues have grown, a promotion no longer finds those offsets beyond the ends. A master has nothing left to lower here.
func (l followedLog) BeginEpoch(e ha.EpochEntry) error {
	b := l.broker
	if elected := b.authority != nil && b.authority.Following() == nil; elected || l.Appended().Load() == 0 {
		return l.Store.BeginEpoch(e)
	}
	if ahead := b.offsetsAhead(); b.offsetsInDoubt(ahead) {
		err := l.Store.ReadyToAppend() // a replica does not count the offsets of the records that it receives
		if b.logUnlowered(err); err == nil {
			lowered := b.lowerCopiedOffsets(ahead) // no events: a replica that catches up has valid offsets beyond its ends, and copies them again
			b.component("offset").Info("checked the consumer offsets before a new epoch", "epoch", e.Epoch, "lowered", len(lowered))
		}
	}
	return l.Store.BeginEpoch(e)
}

// offsetsInDoubt spares a replica the counting of its queues in an ordinary failover.
func (b *Broker) offsetsInDoubt(ahead aheadOffsets) bool {
	lmqs := b.light != nil && ahead.hasLMQ() && b.light.OffsetsBeyondEnds() // a static master begins its epoch before it opens its LMQs
	return lmqs || !b.offsets.Checked() || len(b.offsetsBeyondEnds(ahead)) > 0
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
	switch {
	case b.justRestored():
		b.expectRewinds(causeRestored)
	case b.tailLost:
		b.expectRewinds(causeShortened)
	case b.offsets.Copied():
		b.expectRewinds("this broker was a replica, or has copied its consumer offsets from one")
	}
}

// rewindAfterElection prepares an elected master for consumers that have read more than it has. A fenced election compares the logs of
// enough members, so it loses such a message only if every required copy is gone.
func (b *Broker) rewindAfterElection(v group.View, led ha.MasterEpoch) {
	ahead := b.offsetsAhead()
	b.ends.Promote(ahead.each)
	b.rewinds.Reset()
	b.reportMoves(b.lowerCopiedOffsets(ahead)...)
	tail, begun := b.doubtfulTail(), b.store.History().Last()
	oneCopy := !b.cfg.Replication.Controller.AllAck && b.settings.Current().Live.Quorum.InSyncReplicas < 2
	switch {
	case b.justRestored():
		b.expectRewinds(causeRestored)
	case begun < v.LossyEpoch && v.Epoch > 1:
		b.expectRewinds("the election was unclean or unfenced")
	case tail != nil && (tail.Repaired || oneCopy || begun == v.Epoch): // an unfenced master can resume without an election
		b.expectRewinds(causeShortened)
	case oneCopy && begun > 0 && led != begun && b.memberLostTail(begun):
		b.expectRewinds("one copy was required, and a power cut or a repair may have shortened another member's CommitLog")
	}
	b.ledEpoch.Store(int32(v.Epoch))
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

// memberLostTail reports whether the master of an epoch may have lost its tail: its process has ended, and a member reports a doubtful
// tail. A member that does not respond is no evidence, because members are often away for maintenance.
func (b *Broker) memberLostTail(epoch ha.MasterEpoch) bool {
	ctx, cancel := context.WithTimeout(context.Background(), lostTailWait)
	defer cancel()
	var doubted, running atomic.Bool
	var asked sync.WaitGroup
	for _, addr := range b.peers.Members(ctx) {
		asked.Go(func() {
			switch runtime, err := peerlog.Runtime(ctx, b.outgoing, addr); {
			case runtime[ledEpochKey] == strconv.Itoa(int(epoch)):
				running.Store(true)
				cancel()
			case runtime[lostTailKey] == "true":
				doubted.Store(true)
			case err != nil && !running.Load():
				b.component("offset").Info("cannot ask a member whether it has lost messages; assuming that it has not", "remote_addr", addr, "error", err)
			}
		})
	}
	asked.Wait()
	return doubted.Load() && !running.Load()
}

// expectRewinds records a possible loss. It runs before a master's first append, once the ends of expired queues are raised.
func (b *Broker) expectRewinds(cause string) {
	end := b.store.Appended().Load()
	b.component("offset").Warn("consumers may have read messages that this master lacks; it moves them back at their next pull", "cause", cause, "log_end", end)
	b.offsets.NoteLoss(rewind.Loss{LogEnd: end})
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

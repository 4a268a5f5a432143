package broker

import (
	"context"
	"errors"

	"github.com/quorate/quorate/internal/broker/consumer/rewind"
	"github.com/quorate/quorate/internal/broker/core/event"
	"github.com/quorate/quorate/internal/broker/heal/peerlog"
	"github.com/quorate/quorate/internal/ha"
	"github.com/quorate/quorate/internal/ha/group"
	"github.com/quorate/quorate/internal/objectstore/backupformat"
	"github.com/quorate/quorate/internal/protocol"
)

// This file connects the two packages that keep consumers from skipping messages: losttail finds a loss, and rewind checks the pulls.

// BeginEpoch precedes a replica's first record of a new master. A master has nothing left to lower here.
func (l followedLog) BeginEpoch(e ha.EpochEntry) error {
	b := l.broker
	if elected := b.authority != nil && b.authority.Following() == nil; !elected && l.Appended().Load() != 0 {
		b.lostTail.FollowEpoch(e.Epoch)
	}
	return l.Store.BeginEpoch(e)
}

// rewindAfterElection is authority.Deps.Promoting.
func (b *Broker) rewindAfterElection(v group.View, led ha.MasterEpoch) {
	ahead := b.lostTail.OffsetsAhead()
	b.ends.Promote(ahead.Each)
	b.rewinds.Reset()
	oneCopy := !b.cfg.Replication.Controller.AllAck && b.role.Policy().InSyncReplicas < 2
	b.lostTail.Elected(v, led, ahead, oneCopy)
}

// reportMoves records an event for each move of a consumer.
func (b *Broker) reportMoves(moves ...rewind.Move) {
	for _, m := range moves {
		b.events.Add(event.Event{Kind: event.ConsumerMoved, Replica: event.NoReplica, Reason: m.String()})
	}
}

// shareReaders precedes a topic's deletion, so that every member that applies it knows whom to move to the start of a recreated topic.
// A failure does not stop the deletion, which may be needed to free a disk. The periodic copy then makes up for it.
func (b *Broker) shareReaders(ctx context.Context, topic string) {
	if b.offsets.EnterReaders(topic) {
		b.shareOffsets(ctx, topic)
	}
}

// prepareExpiry implements lite.Deps.PrepareExpiry.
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

// rewindBroker implements rewind.Broker and losttail.Broker.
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
	archived, err := b.tier.Archive.OffsetByTime(topic, id, at.Time, false)
	return min(end, archived), err
}

func (b rewindBroker) LowerLMQOffsets() error { return b.light.LowerOffsets() }

func (b rewindBroker) LMQOffsetsBeyondEnds() bool {
	return b.light != nil && b.light.OffsetsBeyondEnds() // a static master begins its epoch before it opens its LMQs
}

func (b rewindBroker) Restored() (backupformat.Restoration, bool) { return b.tier.Restored() }

func (b rewindBroker) Members(ctx context.Context) []string { return b.peers.Members(ctx) }

func (b rewindBroker) MemberRuntime(ctx context.Context, addr string) (map[string]string, error) {
	return peerlog.Runtime(ctx, b.outgoing, addr)
}

func (b rewindBroker) ReportMoves(moves ...rewind.Move) { b.reportMoves(moves...) }

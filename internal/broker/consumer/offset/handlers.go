package offset

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/quorate/quorate/internal/broker/consumer/filtered"
	"github.com/quorate/quorate/internal/broker/consumer/rewind"
	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/cluster/membership"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/protocol/request"
	"github.com/quorate/quorate/internal/remoting"
)

// Queues answers about consume queues (store.Store).
type Queues interface {
	QueueBounds(topic string, queueID int32) (minOffset, maxOffset int64)
	ReadQueueBounds(topic string, queueID int32) (minOffset, maxOffset int64, err error)
	InMemory(topic string, queueID int32, offset int64) (bool, error)
	OffsetByTime(topic string, queueID int32, timestamp int64, upper bool) (int64, error)
	StoreTime(topic string, queueID int32, offset int64) (int64, error)
}

// Names knows topics and groups.
type Names interface {
	// Queues returns a topic's number of read queues, and whether the topic exists.
	Queues(topic string) (n int32, ok bool)
	// Group reports whether a group exists, creating it when the broker may.
	Group(group string) bool
	// HasGroup reports whether a group exists: a name that an operator mistypes makes none.
	HasGroup(group string) bool
	// MissingGroup is the response for a group that Group has denied.
	MissingGroup(group string) *protocol.Error
}

// Members records how the members of a consumer group consume (clients.Registry).
type Members interface {
	Note(connID uint64, group string, u membership.Usage)
}

// Handlers serves the requests about consumer progress.
type Handlers struct {
	Table  *Table
	Queues Queues
	Names  Names
	// Online lists the members of an online group, for what is told to consumers.
	Online func(group string) []Consumer
	// ServerSideReset is useServerSideResetOffset, which may change while the broker runs.
	ServerSideReset func() bool
	BrokerName      string
	Logger          *slog.Logger
	// Replicate waits until every broker that could become master has the current offsets.
	Replicate func(ctx context.Context) error
	// Replica reports whether this broker is a replica.
	Replica func() bool
	// Cursors takes part in resets and clones.
	Cursors Cursors
	// LMQs has the offsets of LMQs.
	LMQs LMQs
	// Static reports whether a topic is a static topic.
	Static func(topic string) bool
	// Rewinds lowers commits that come from a lost tail.
	Rewinds *rewind.Guard
	// Members learns which consumers pull.
	Members Members
	// Filtered corrects the age of a pull consumer's backlog.
	Filtered *filtered.Offsets
	// Starts lets a new group start at its timestamp.
	Starts Starts
	// FirstStarts keeps a group from skipping the messages of an added queue.
	FirstStarts *FirstStarts
}

// Consumer is one online member of a consumer group.
type Consumer struct {
	ClientID string
	Language protocol.Language
	Oneway   func(*protocol.Command) error
	// Broadcasting members keep their own offsets.
	Broadcasting bool
}

// Routes lists every request code this package answers.
func (h *Handlers) Routes() []remoting.Route {
	return []remoting.Route{
		remoting.Handle(remoting.Query, h.query),
		remoting.Handle(remoting.Query, h.update),
		remoting.Handle(remoting.Admin, h.all),
		remoting.Handle(remoting.Admin, h.clone),
		remoting.Handle(remoting.Admin, h.reset),
		remoting.Handle(remoting.Admin, h.correct),
		remoting.Handle(remoting.Admin, h.timeSpan),
		remoting.Handle(remoting.Admin, h.listResent),
		remoting.Handle(remoting.Admin, h.markResent),
	}
}

// query is QUERY_CONSUMER_OFFSET. QUERY_NOT_FOUND asks the client to apply its own consumeFromWhere.
func (h *Handlers) query(ctx context.Context, c remoting.Call[protocol.QueryConsumerOffsetRequest]) (*remoting.Reply, error) {
	r := c.Header
	h.notePull(c.Conn, r.ConsumerGroup, r.Topic)
	offset, err := h.committed(r.ConsumerGroup, r.Topic, r.QueueID)
	if err != nil {
		return nil, err
	}
	if offset >= 0 {
		return &remoting.Reply{Header: &protocol.QueryConsumerOffsetResponse{Offset: offset}, Ext: h.FirstStarts.fields(r.ConsumerGroup, r.Topic)}, nil
	}
	if offset, err = h.start(ctx, c); err != nil {
		return nil, err
	}
	if offset >= 0 {
		return &remoting.Reply{Header: &protocol.QueryConsumerOffsetResponse{Offset: offset}}, nil
	}
	return nil, protocol.Errorf(protocol.QueryNotFound,
		"group %q has no committed offset for topic %q queue %d; the client's consumeFromWhere applies", r.ConsumerGroup, r.Topic, r.QueueID)
}

// start returns where a group without an offset starts, or unset if the client decides. It starts at the oldest message of a queue
// that was added to a topic which it reads, and of one whose first message is still in memory, unless it has asked for a timestamp.
// It starts at 0 in a queue that never had a message. RocketMQ leaves that to the client, which then skips a message that arrives
// before it has requested the queue's end.
func (h *Handlers) start(ctx context.Context, c remoting.Call[protocol.QueryConsumerOffsetRequest]) (int64, error) {
	r := c.Header
	minOffset, maxOffset, err := logread.QueueBounds(h.Queues, r.Topic, r.QueueID)
	if err != nil {
		return unset, err
	}
	queues, exists := h.Names.Queues(r.Topic)
	compared := exists && !h.LMQs.Serves(r.Topic) // an LMQ has one queue, and no route
	first := compared && h.FirstStarts.Note(r.ConsumerGroup, r.Topic)
	switch {
	case r.SetZeroIfNotFound != nil && !*r.SetZeroIfNotFound:
		return unset, nil
	case maxOffset == 0 && r.QueueID >= 0 && r.QueueID < queues:
		return 0, nil
	case minOffset <= 0:
		young, err := h.Queues.InMemory(r.Topic, r.QueueID, 0)
		if err != nil || young && !h.wantsTimestamp(ctx, c) {
			return 0, err
		}
	}
	if !compared || maxOffset <= 0 {
		return unset, nil
	}
	if c.Yield() {
		defer c.Resume()
	}
	if h.FirstStarts.Added(ctx, r.ConsumerGroup, r.Topic, r.QueueID, first) {
		return max(minOffset, 0), nil
	}
	return unset, nil
}

// update is UPDATE_CONSUMER_OFFSET.
func (h *Handlers) update(_ context.Context, c remoting.Call[protocol.UpdateConsumerOffsetRequest]) (*remoting.Reply, error) {
	r := c.Header
	if r.ConsumerGroup == names.ReviveGroup {
		return nil, errReviveGroup
	}
	if !h.Names.Group(r.ConsumerGroup) {
		return nil, h.Names.MissingGroup(r.ConsumerGroup)
	}
	queues, ok := h.Names.Queues(r.Topic)
	if !ok {
		return nil, protocol.Errorf(protocol.TopicNotExist, "topic %q does not exist%s", r.Topic, names.LMQAdvice(r.Topic))
	}
	if r.QueueID < 0 || r.QueueID >= queueIDMax {
		return nil, protocol.Errorf(protocol.InvalidParameter, "queueId %d is outside the range 0 to %d", r.QueueID, queueIDMax-1)
	}
	if r.QueueID >= max(queues, sparseQueuesMax) {
		if _, end := h.Queues.QueueBounds(r.Topic, r.QueueID); end <= 0 {
			return nil, protocol.Errorf(protocol.InvalidParameter, "topic %q has no queue %d", r.Topic, r.QueueID)
		}
	}
	if r.CommitOffset == unset && request.FromGoClient(c.Command) { // it commits a queue in which it has no offset yet
		return &remoting.Reply{}, nil
	}
	if r.CommitOffset < 0 {
		return nil, protocol.Errorf(protocol.InvalidParameter, "commitOffset %d is negative", r.CommitOffset)
	}
	h.notePull(c.Conn, r.ConsumerGroup, r.Topic)
	if h.Table.PendingReset(r.ConsumerGroup, r.Topic, r.QueueID) && !h.Replica() {
		return &remoting.Reply{Remark: "Offset has been previously reset"}, nil
	}
	return h.commit(r.ConsumerGroup, r.Topic, r.QueueID, r.CommitOffset)
}

// notePull tells a consumer that pulls from one that pops, which has offsets of its own only in its retry topic.
func (h *Handlers) notePull(conn *remoting.Conn, group, name string) {
	if !strings.HasPrefix(name, names.RetryPrefix) {
		h.Members.Note(conn.ID(), group, membership.Usage{Pulled: h.Table.now().UnixMilli()})
	}
}

func (h *Handlers) commit(group, name string, queueID int32, offset int64) (*remoting.Reply, error) {
	reply := &remoting.Reply{}
	if !h.Replica() {
		switch valid, refused, err := h.Rewinds.Commit(group, rewind.Queue{Topic: name, ID: queueID}, offset); {
		case err != nil:
			return nil, err
		case valid < offset:
			offset, reply.Remark = valid, fmt.Sprintf("stored offset %d instead, because the queue may have lost its tail there, was deleted or has a pending reset; "+
				"pull first, or use quorate group reset", valid)
			if refused {
				reply.Code = protocol.SystemError
			}
		}
	}
	if h.LMQs.Serves(name) && queueID == 0 {
		return reply, h.LMQs.Commit(group, name, offset)
	}
	if back := h.Table.Commit(group, name, queueID, offset); back > 0 {
		h.Logger.Warn("consumer group committed a far lower offset than before", "consumer_group", group,
			"topic", name, "queue_id", queueID, "moved_back", back, "offset", offset)
	}
	return reply, nil
}

// clone is CLONE_GROUP_OFFSET: the destination takes the source's offsets of one topic, or of all its topics.
func (h *Handlers) clone(ctx context.Context, c remoting.Call[protocol.CloneGroupOffsetRequest]) (*remoting.Reply, error) {
	if err := topic.CheckExisting(c.Header.DestGroup); err != nil {
		return nil, protocol.Errorf(protocol.InvalidParameter, "destGroup: %v", err)
	}
	topics, err := h.clonedTopics(ctx, c.Header.SrcGroup, c.Header.Topic)
	if err != nil {
		return nil, err
	}
	for _, topic := range topics {
		if _, ok := h.Names.Queues(topic); !ok {
			h.Logger.Warn("offsets not cloned: the topic does not exist", "topic", topic)
			continue
		}
		if err := h.cloneTopic(ctx, c.Caller(), c.Header, topic); err != nil {
			return nil, err
		}
	}
	return &remoting.Reply{}, h.settle(ctx)
}

// cloneTopic resets a destination that is pulling, because its consumers would overwrite the offsets otherwise.
func (h *Handlers) cloneTopic(ctx context.Context, caller any, r *protocol.CloneGroupOffsetRequest, topic string) error {
	online := len(h.Online(r.DestGroup)) > 0
	if online && !r.Offline {
		return protocol.Errorf(protocol.SystemError, "group %q is online: its consumers would overwrite the offsets; stop them first", r.DestGroup)
	}
	targets, err := h.offsets(r.SrcGroup, topic)
	if err == nil {
		err = h.lowerToProgress(r.SrcGroup, topic, targets)
	}
	if err != nil {
		return err
	}
	m := Move{Group: r.DestGroup, Topic: topic, Targets: targets, set: h.Table.overwrite}
	return h.audited(caller, m, func() error {
		if !online || h.Replica() || !h.pulls(m) {
			return h.move(ctx, m)
		}
		return h.moveMembers(ctx, &protocol.ResetOffsetRequest{Group: m.Group, Topic: topic, IsForce: true}, m, h.ServerSideReset())
	})
}

// pulls reports whether a group subscribes to the queues of a move, or has pulled from one.
func (h *Handlers) pulls(m Move) bool {
	for id := range m.Targets {
		if h.Table.Pulled(m.Group, m.Topic, id) >= 0 {
			return true
		}
	}
	return len(m.Targets) > 0 && h.Rewinds.Subscribes(m.Group, m.Topic)
}

// settle makes an operator's change of offsets durable, here and on the replicas.
func (h *Handlers) settle(ctx context.Context) error {
	if err := h.Table.Persist(); err != nil {
		return err
	}
	return h.Replicate(ctx)
}

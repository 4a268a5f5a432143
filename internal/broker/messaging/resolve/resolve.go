// Package resolve gives proxies the topic and consumer group settings that their gRPC clients need.
package resolve

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/core/paging"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// autoQueues is the queue count that RocketMQ's remoting producers request for a new topic.
const autoQueues = 4

// Handlers serves QUORATE_RESOLVE_CLIENT.
type Handlers struct {
	Topics       *topic.Table
	Groups       *group.Table
	Announcer    topic.Announcer
	Replicas     group.Replicas
	Replica      func() bool
	BrokerName   string
	BodyBytesMax int
	CreatorOf    func(*remoting.Conn, *protocol.Command) topic.Creator
}

// Routes lists the request.
func (h *Handlers) Routes() []remoting.Route {
	return []remoting.Route{remoting.Handle(remoting.Query, h.resolve)}
}

func (h *Handlers) resolve(ctx context.Context, call remoting.Call[protocol.ResolveClientRequest]) (*remoting.Reply, error) {
	r := call.Header
	if r.Create && h.Topics.Get(r.Topic) == nil && !strings.HasPrefix(r.Topic, topic.RetryPrefix) && !h.Topics.System(r.Topic) {
		if err := h.create(ctx, r.Topic, h.CreatorOf(call.Conn, call.Command)); err != nil {
			return nil, err
		}
	}
	if r.CreateOrderly != nil && *r.CreateOrderly {
		if err := h.createOrderly(ctx, r.ConsumerGroup); err != nil {
			return nil, err
		}
	}
	g := h.Groups.Lookup([]byte(r.ConsumerGroup))
	missing := g == nil
	if missing {
		g = new(group.Default(r.ConsumerGroup))
	}
	out := protocol.ResolvedClient{
		BodyBytesMax: h.BodyBytesMax, Now: time.Now().UnixMilli(), GroupMissing: missing,
		Orderly: g.ConsumeMessageOrderly, RetryMaxTimes: g.RetryMaxTimes, RetryPolicy: g.RetryPolicy,
		LiteParent: g.Attributes[names.LiteBindTopic], LiteQuota: liteQuota(g),
	}
	if t := h.Topics.Get(r.Topic); t != nil {
		out.MessageType = t.Attributes["message.type"]
		out.Queues = &protocol.QueueData{BrokerName: h.BrokerName, ReadQueueNums: t.ReadQueues, WriteQueueNums: t.WriteQueues, Perm: t.Perm}
	}
	return paging.Reply(out, nil)
}

// liteQuota gives a group without a limit the largest one, because clients compare their count with it.
func liteQuota(g *group.Config) int32 {
	n, err := strconv.ParseInt(g.Attributes[names.LiteClientQuota], 10, 64)
	switch {
	case err != nil:
		return names.LiteClientQuotaDefault
	case n < 0:
		return math.MaxInt32
	}
	return int32(min(n, math.MaxInt32))
}

// create does nothing if automatic creation is off.
func (h *Handlers) create(ctx context.Context, name string, by topic.Creator) error {
	if h.Replica() {
		return protocol.Errorf(protocol.SlaveNotAvailable, "this broker is a replica; topics are created on the master")
	}
	_, err := h.Topics.CreateOnSend(name, topic.Template, autoQueues, 0, by)
	if errors.Is(err, topic.ErrAutoCreateOff) || errors.Is(err, topic.ErrNoTemplate) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("create topic: %w", err)
	}
	h.Announcer.Await(ctx, h.Topics.Changes().Load())
	return nil
}

// createOrderly waits for the replicas, because a next master that lacks the group would create it without order.
func (h *Handlers) createOrderly(ctx context.Context, name string) error {
	if h.Groups.Lookup([]byte(name)) != nil || !h.Groups.AutoCreates(name) {
		return nil
	}
	if h.Replica() {
		return protocol.Errorf(protocol.SlaveNotAvailable, "this broker is a replica; consumer groups are created on the master")
	}
	if err := h.Groups.CreateOrderly(name); err != nil {
		return fmt.Errorf("create consumer group: %w", err)
	}
	return h.Replicas.Tell(ctx)
}

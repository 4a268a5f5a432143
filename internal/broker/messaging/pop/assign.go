package pop

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker/core/paging"
	"github.com/quorate/quorate/internal/broker/core/share"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/cluster/nameservers"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/audit"
)

const (
	strategyAverage = "AVG"
	strategyCircle  = "AVG_BY_CIRCLE"
	// routeTimeout bounds a route lookup. Clients wait 3 s for an assignment.
	routeTimeout = 2500 * time.Millisecond
)

// Assigner serves request modes, and assigns queues to consumers that leave rebalancing to the broker.
type Assigner struct {
	Engine      *Engine
	Modes       *Modes
	Replicate   func(context.Context) error // waits until every possible next master has the modes
	NameServers *nameservers.List
	Invoker     remoting.Invoker
}

// Routes lists the requests about assignment.
func (a *Assigner) Routes() []remoting.Route {
	return []remoting.Route{
		remoting.Handle(remoting.Query, a.query),
		remoting.Handle(remoting.Admin, a.setMode),
		remoting.Handle(remoting.Admin, a.allModes),
	}
}

func (a *Assigner) setMode(ctx context.Context, c remoting.Call[protocol.SetMessageRequestModeRequest]) (*remoting.Reply, error) {
	e, mode := a.Engine, protocol.SetMessageRequestModeRequestBody{Mode: modePull}
	if err := c.JSON("request mode", protocol.InvalidParameter, &mode); err != nil {
		return nil, err
	}
	switch {
	case mode.Mode != modePull && mode.Mode != modePop:
		return nil, protocol.Errorf(protocol.InvalidParameter, "mode %.64q is neither PULL nor POP", mode.Mode)
	case isRetry(mode.Topic):
		return nil, protocol.Errorf(protocol.NoPermission, "retry topic is not allowed to set mode")
	case e.Topics.Readable(mode.Topic) == nil:
		return nil, errNoTopic(mode.Topic)
	case e.Groups.Find(mode.ConsumerGroup) == nil:
		return nil, e.Groups.MissingGroup(mode.ConsumerGroup)
	}
	if err := e.refuseStatic(mode.Topic); err != nil && mode.Mode == modePop {
		return nil, err
	}
	if mode.Mode == modePull {
		if err := e.checkSwitchToPull(subscription{mode.Topic, mode.ConsumerGroup}); err != nil {
			return nil, err
		}
	}
	describe := func() any {
		m := (*a.Modes.table.Load())[subscription{mode.Topic, mode.ConsumerGroup}]
		return map[string]any{"mode." + mode.Topic: m.Mode, "popShareQueueNum." + mode.Topic: m.PopShareQueueNum}
	}
	before := describe()
	if err := a.Modes.set(mode); err != nil {
		return nil, err
	}
	audit.Changed(c.Caller(), "Group:"+mode.ConsumerGroup, before, describe())
	return &remoting.Reply{}, a.Replicate(ctx)
}

func (a *Assigner) allModes(_ context.Context, c remoting.Call[protocol.GetAllMessageRequestModeRequest]) (*remoting.Reply, error) {
	table := *a.Modes.table.Load()
	if own, limited := share.Of(c.Caller()); limited {
		table = maps.Clone(table)
		maps.DeleteFunc(table, func(s subscription, _ protocol.SetMessageRequestModeRequestBody) bool { return !own.Group(s.group) })
	} else if a.Modes.digest.Load().Known(c.Command) {
		return &remoting.Reply{}, nil
	}
	return paging.Reply(table.document(), nil)
}

// query omits the list when the topic or the consumer is unknown. The client then keeps its queues.
func (a *Assigner) query(ctx context.Context, c remoting.Call[protocol.QueryAssignmentRequest]) (*remoting.Reply, error) {
	var r protocol.QueryAssignmentRequestBody
	if err := c.JSON("assignment query", protocol.InvalidParameter, &r); err != nil {
		return nil, err
	}
	cfg := a.Engine.config.Load()
	mode, set := (*a.Modes.table.Load())[subscription{r.Topic, r.ConsumerGroup}]
	if !set && !isRetry(r.Topic) {
		mode.Mode, mode.PopShareQueueNum = cfg.DefaultMode, cfg.DefaultShare
	}
	if err := a.Engine.refuseStatic(r.Topic); err != nil {
		return nil, err
	}
	queues, err := a.readableQueues(ctx, r.Topic)
	if err != nil {
		return nil, err
	}
	unknown := &remoting.Reply{Body: []byte("{}")}
	if len(queues) == 0 {
		return unknown, nil
	}
	if r.MessageModel != protocol.Broadcasting && cfg.Balance {
		if refusal := a.Engine.Clients.AwaitMembers(ctx, c.Command, c.Yield); refusal != nil {
			return refusal, nil
		}
		_, members, online := a.Engine.Clients.Consumers(r.ConsumerGroup)
		if !online || r.StrategyName != strategyAverage && r.StrategyName != strategyCircle {
			return unknown, nil
		}
		ids := make([]string, len(members))
		for i, m := range members {
			ids[i] = m.ClientID
		}
		slices.Sort(ids)
		ids = slices.Compact(ids)
		queues = assign(queues, slices.Index(ids, r.ClientID), len(ids), r.StrategyName, mode)
	}
	assignments := make([]protocol.MessageQueueAssignment, len(queues))
	for i, q := range queues {
		assignments[i] = protocol.MessageQueueAssignment{MessageQueue: q, Mode: cmp.Or(mode.Mode, modePull)}
	}
	return paging.Reply(protocol.QueryAssignmentResponseBody{MessageQueueAssignments: assignments}, nil)
}

// assign returns the share of the sorted queues for the consumer at index, which is negative for a non-member.
func assign(queues []protocol.MessageQueue, index, consumers int, strategy string, mode protocol.SetMessageRequestModeRequestBody) (own []protocol.MessageQueue) {
	pops, share := mode.Mode == modePop, int(mode.PopShareQueueNum)
	switch {
	case pops && (share <= 0 || share >= consumers-1):
		for _, q := range queues {
			q.QueueID = -1
			own = append(own, q)
		}
		return slices.Compact(own)
	case index < 0:
		return nil
	case !pops:
		share = 0
	case consumers > len(queues):
		return []protocol.MessageQueue{queues[index%len(queues)]}
	}
	size, larger := len(queues)/consumers, len(queues)%consumers // the first consumers get one queue more
	for i, q := range queues {
		owner := i % consumers
		if strategy == strategyAverage {
			if owner = i / (size + 1); owner >= larger {
				owner = (i - larger) / size
			}
		}
		if (owner-index+consumers)%consumers <= share {
			own = append(own, q)
		}
	}
	return own
}

// readableQueues lists the topic's queues on all brokers, sorted.
func (a *Assigner) readableQueues(ctx context.Context, name string) (queues []protocol.MessageQueue, err error) {
	brokers, err := a.route(ctx, name)
	slices.SortFunc(brokers, func(x, y protocol.QueueData) int { return cmp.Compare(x.BrokerName, y.BrokerName) })
	for _, b := range brokers {
		for id := int32(0); b.Perm&topic.PermRead != 0 && id < min(b.ReadQueueNums, topic.QueuesMax); id++ {
			queues = append(queues, protocol.MessageQueue{Topic: name, BrokerName: b.BrokerName, QueueID: id})
		}
	}
	return queues, err
}

// route returns no queues if every NameServer lacks the topic. A broker without NameServers knows only its own queues.
func (a *Assigner) route(ctx context.Context, name string) ([]protocol.QueueData, error) {
	if !a.NameServers.Configured() || names.IsLMQ(name) && a.Engine.Topics.Get(name) == nil { // an LMQ has no route
		if c := a.Engine.Topics.Readable(name); c != nil {
			return []protocol.QueueData{{BrokerName: a.Engine.Broker, ReadQueueNums: c.ReadQueues, Perm: c.Perm}}, nil
		}
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, routeTimeout)
	defer cancel()
	var lacking atomic.Int64
	addrs := a.NameServers.Addrs()
	route, err := nameservers.Lookup(ctx, addrs, nameservers.UntilSuccess, func(ctx context.Context, addr string) (protocol.TopicRouteData, error) {
		route, err := nameservers.Get[protocol.TopicRouteData](ctx, a.Invoker, addr, &protocol.GetRouteInfoRequest{Topic: name})
		if nameservers.Refused(err, protocol.TopicNotExist) {
			lacking.Add(1)
		}
		return route, err
	})
	if err != nil && int(lacking.Load()) < max(len(addrs), 1) {
		return nil, protocol.Errorf(protocol.SystemError, "cannot get the route of topic %.255q from a NameServer: %v", name, err)
	}
	return route.QueueDatas, nil
}

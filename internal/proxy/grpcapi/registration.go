package grpcapi

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/proxy/forward"
)

// clientTopicsMax bounds the topics for which one client is registered.
const clientTopicsMax = 4096

// Heartbeat registers the client with the brokers. It needs no earlier settings.
func (s *Service) Heartbeat(ctx context.Context, req *pb.HeartbeatRequest) (*pb.HeartbeatResponse, error) {
	about := subjectOf(nil, req.GetGroup())
	if req.GetClientType() == pb.ClientType_PRODUCER {
		about.group = ""
	}
	result := s.serve(ctx, about, func(c *call) error {
		if _, known := pb.ClientType_name[int32(req.GetClientType())]; !known {
			return refuse(pb.Code_UNRECOGNIZED_CLIENT_TYPE, "client type %d is unknown; use a producer, a simple consumer or a push consumer", req.GetClientType())
		}
		c.client.mu.Lock()
		c.client.kind, c.client.group = cmp.Or(req.GetClientType(), c.client.kind), cmp.Or(c.group, c.client.group)
		c.client.namespace = cmp.Or(c.namespace, c.client.namespace)
		c.client.mu.Unlock()
		c.register()
		return nil
	})
	return &pb.HeartbeatResponse{Status: result}, nil
}

// NotifyClientTermination unregisters the client, ends its waiting receives and lite subscriptions, and releases its renewed messages.
func (s *Service) NotifyClientTermination(ctx context.Context, req *pb.NotifyClientTerminationRequest) (*pb.NotifyClientTerminationResponse, error) {
	return &pb.NotifyClientTerminationResponse{Status: s.serve(ctx, subjectOf(nil, req.GetGroup()), func(c *call) error {
		cl := c.client
		cl.mu.Lock()
		group := cmp.Or(c.group, cl.group)
		close(cl.terminated)
		cl.kind, cl.group, cl.terminated = 0, "", make(chan struct{})
		if len(cl.streams) == 0 {
			cl.terminatedAt = time.Now()
		}
		clear(cl.subscriptions)
		clear(cl.published)
		cl.mu.Unlock()
		c.unsubscribeLite(ctx, group)
		c.releaseRenewed(ctx)
		c.register()
		return nil
	})}, nil
}

// notePublished registers the client as a producer of the call's topic, after a broker has accepted its send.
func (c *call) notePublished(transaction bool) {
	cl := c.client
	cl.mu.Lock()
	before, known := cl.published[c.topic]
	added := !known && len(cl.published) < clientTopicsMax
	if added || known && transaction && !before {
		cl.published[c.topic] = transaction
	}
	cl.mu.Unlock()
	if added {
		c.register()
	}
}

// noteSubscribed registers a subscription that a broker has accepted, since clients repeat their settings only every few minutes.
func (c *call) noteSubscribed(f filter) {
	cl := c.client
	cl.mu.Lock()
	changed := cl.subscriptions[c.topic] != f && (cl.group == "" || cl.group == c.group) && cl.hasRoomFor(f)
	if changed {
		cl.group, cl.subscriptions[c.topic], cl.version = c.group, f, time.Now().UnixMilli()
	}
	cl.mu.Unlock()
	if changed {
		c.register()
	}
}

// hasRoomFor applies the bounds of settings to subscriptions learned from receives. mu is held.
func (c *client) hasRoomFor(f filter) bool {
	bytes := len(f.expression)
	for _, other := range c.subscriptions {
		bytes += len(other.expression)
	}
	return len(c.subscriptions) < clientTopicsMax && bytes <= settingsBytesMax
}

// heartbeat describes the client, and returns its namespace. A producer group is named after its topic. A producer without a Telemetry stream is left
// out, because it would use up transaction checks that it cannot receive.
func (c *client) heartbeat() (*protocol.HeartbeatData, string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	data := &protocol.HeartbeatData{ClientID: c.id}
	if len(c.streams) > 0 {
		for _, topic := range slices.Sorted(maps.Keys(c.published)) {
			data.ProducerDataSet = append(data.ProducerDataSet, protocol.ProducerData{GroupName: topic})
		}
	}
	if c.group != "" {
		consumer := protocol.ConsumerData{
			GroupName: c.group, ConsumeType: protocol.ConsumePop, MessageModel: protocol.Clustering, ConsumeFromWhere: protocol.ConsumeFromLastOffset,
		}
		if isLite(c.kind) {
			consumer.MessageModel = protocol.LiteSelective
		}
		for topic, f := range c.subscriptions {
			consumer.SubscriptionDataSet = append(consumer.SubscriptionDataSet, f.subscription(topic, c.version))
		}
		data.ConsumerDataSet = []protocol.ConsumerData{consumer}
	}
	return data, c.namespace
}

// registration is what the brokers were last sent about a client.
type registration struct {
	origin  *origin // whose session carries it, so that brokers list the client once
	brokers []string
	groups  map[protocol.UnregisterClientRequest]bool
}

// register sends the client's state to the brokers of its topics without waiting. The session repeats it to a new master.
func (c *call) register() {
	cl := c.client
	cl.registering.Lock()
	defer cl.registering.Unlock()
	data, namespace := cl.heartbeat()
	if last := cl.registered; len(last.groups) == 0 || last.origin.removed.Load() {
		cl.registered = registration{origin: c.origin}
	}
	session := cl.registered.origin.session
	next := registration{cl.registered.origin, c.service.brokersOf(cl.topicNames()), map[protocol.UnregisterClientRequest]bool{}}
	for _, p := range data.ProducerDataSet {
		next.groups[protocol.UnregisterClientRequest{ClientID: cl.id, ProducerGroup: p.GroupName}] = true
	}
	for _, g := range data.ConsumerDataSet {
		next.groups[protocol.UnregisterClientRequest{ClientID: cl.id, ConsumerGroup: g.GroupName}] = true
	}
	if len(next.groups)+len(cl.registered.groups) == 0 {
		return
	}
	body, err := fastjson.Marshal(data)
	cmd := c.request(&protocol.HeartbeatRequest{}, body)
	cmd.Ext = cmd.Ext.Add(protocol.FieldGRPCClient, "true")
	if namespace != "" && c.namespace == "" {
		cmd.Ext = cmd.Ext.Add(protocol.FieldNamespace, namespace)
	}
	if err == nil {
		err = session.Register(cmd, data)
	}
	if err != nil {
		c.registrationDone(forward.Result{Err: err})
		return
	}
	for _, broker := range cl.registered.brokers {
		for h := range cl.registered.groups {
			if !next.groups[h] || !slices.Contains(next.brokers, broker) {
				session.Forward(broker, c.request(&h, nil), time.Now(), c.registrationDone)
			}
		}
	}
	if cl.registered = next; len(next.groups) > 0 {
		for _, broker := range next.brokers {
			session.Forward(broker, cmd, time.Now(), c.registrationDone)
		}
	}
	session.Flush()
}

func (c *call) registrationDone(r forward.Result) {
	if r.Err == nil {
		r.Err = responseError(r.Response)
	}
	if r.Err != nil && !unreachable(r.Err) {
		c.service.deps.Logger.Warn("cannot register a gRPC client with a broker; retrying with its next heartbeat", "client", c.client.id, "error", r.Err)
	}
}

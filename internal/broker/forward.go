package broker

import (
	"context"

	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// forwardChanges makes a replica in Controller mode forward changes of topics and consumer groups to its master. Java's tools and the
// OpenMessaging Benchmark send a change to every broker in any order, and stop at the first refusal.
//
// Without leases, an update changes the replica itself, as in RocketMQ. The master may then be RocketMQ, for which the fields that
// forwarding adds would break the caller's signature.
func (b *Broker) forwardChanges(routes []remoting.Route) []remoting.Route {
	leasedReplica := func() bool { return b.role.Replica() && tables{b}.leased() }
	for i, r := range routes {
		switch r.Code { //nolint:exhaustive // all other requests are served here
		case protocol.CodeUpdateAndCreateTopic, protocol.CodeUpdateAndCreateTopicList,
			protocol.CodeUpdateAndCreateSubscriptionGroup, protocol.CodeUpdateAndCreateSubscriptionGroupList,
			protocol.CodeUpdateAndGetGroupForbidden, protocol.CodeSetMessageRequestMode:
			routes[i] = r.Unless(leasedReplica, b.forwarder("change"))
		case protocol.CodeDeleteTopicInBroker, protocol.CodeDeleteSubscriptionGroup, protocol.CodeQuorateDeleteOffsets, protocol.CodeQuoratePurgeTopic:
			routes[i] = r.Unless(b.role.Replica, b.forwarder("deletion"))
		}
	}
	return routes
}

// forwarder returns the handler that forwards a request. kind names the request in a refusal.
func (b *Broker) forwarder(kind string) func(context.Context, *remoting.Exchange) (*remoting.Reply, error) {
	return func(ctx context.Context, x *remoting.Exchange) (*remoting.Reply, error) {
		if b.authority.JustDeposed() { // the request may have waited through a pause, while its sender gave up and made a later change
			return nil, protocol.Errorf(protocol.ServiceNotAvailable, "%s refused, nothing was changed: this broker is no longer the master; retry", kind)
		}
		return b.access.Forward(ctx, x)
	}
}

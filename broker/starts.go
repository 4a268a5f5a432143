package broker

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/nameservers"
	"github.com/quorate/quorate/protocol"
)

// offsetElsewhereTimeout leaves time for the response within the 3 s that a client waits for its offset.
const offsetElsewhereTimeout = 2 * time.Second

// consumerStarts implements offset.Starts.
type consumerStarts struct{ *Broker }

func (b consumerStarts) FromTimestamp(group string, connection uint64) (set, member bool) {
	g, clientID := b.clients.SettingsAt(group, connection)
	return g.FromWhere == protocol.ConsumeFromTimestamp, clientID != ""
}

// OffsetElsewhere queries only queue 0 of each replica group in the topic's route. That queue is as old as the topic is there.
func (b consumerStarts) OffsetElsewhere(ctx context.Context, group, topic string) (protocol.ExtFields, bool, error) {
	if !b.nameServers.Configured() {
		return nil, false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, offsetElsewhereTimeout)
	defer cancel()
	route, err := nameservers.Lookup(ctx, b.nameServers.Addrs(), nameservers.UntilSuccess, func(ctx context.Context, addr string) (protocol.TopicRouteData, error) {
		return nameservers.Get[protocol.TopicRouteData](ctx, b.outgoing, addr, &protocol.GetRouteInfoRequest{Topic: topic})
	})
	if err != nil {
		return nil, false, fmt.Errorf("route: %w", err)
	}
	for _, other := range route.BrokerDatas {
		if other.BrokerName == b.cfg.Identity.Name {
			continue
		}
		if other.BrokerAddrs[0] == "" {
			return nil, false, fmt.Errorf("replica group %s has no master", other.BrokerName)
		}
		query := &protocol.QueryConsumerOffsetRequest{ConsumerGroup: group, Topic: topic, SetZeroIfNotFound: new(false)}
		switch response, err := b.outgoing.Invoke(ctx, other.BrokerAddrs[0], protocol.NewRequest(query, nil)); {
		case err != nil:
			return nil, false, fmt.Errorf("replica group %s: %w", other.BrokerName, err)
		case response.Code == int32(protocol.Success):
			return response.Ext, true, nil
		case response.Code != int32(protocol.QueryNotFound):
			return nil, false, fmt.Errorf("replica group %s: code %d: %s", other.BrokerName, response.Code, response.Remark)
		}
	}
	return nil, false, nil
}

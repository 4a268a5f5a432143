// Package query reads the members of consumer groups from brokers, and the routes that their problems depend on.
package query

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/quorate/quorate/internal/cluster/inventory"
	"github.com/quorate/quorate/internal/cluster/membership"
	"github.com/quorate/quorate/internal/cluster/nameservers"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/protocol/static"
)

// lookupsMax bounds the concurrent route lookups.
const lookupsMax = 8

// Router looks up routes (admin.Client).
type Router interface {
	Route(ctx context.Context, topic string) (protocol.TopicRouteData, error)
}

// detailedRequest is GET_CONSUMER_CONNECTION_LIST with membership.Field. Unlike a request code of our own, it passes any proxy.
type detailedRequest struct {
	protocol.GetConsumerConnectionListRequest

	Detailed bool `ext:"quorateMembers"`
}

// Group reads one consumer group from the brokers at addrs. If none has a member, it fails with their errors, which include
// ConsumerNotOnline. RocketMQ and earlier releases report only the last heartbeat, which then stands for all members.
func Group(ctx context.Context, c inventory.Cluster, addrs []string, name string) (g membership.Group, failed error) {
	request := &detailedRequest{protocol.GetConsumerConnectionListRequest{ConsumerGroup: name}, true}
	for _, addr := range slices.Compact(slices.Sorted(slices.Values(addrs))) { // a proxy stands for several brokers
		var response membership.Detailed
		switch err := c.Call(ctx, addr, request, nil, &response); {
		case err != nil:
			failed = errors.Join(failed, err)
		case response.Group != nil:
			g.Add(addr, *response.Group)
		default:
			g.Add(addr, Uniform(name, response.ConsumerConnection))
		}
	}
	if len(g.Profiles) > 0 {
		return g, nil
	}
	return g, failed
}

// Uniform converts RocketMQ's description of a group, in which all members are alike.
func Uniform(name string, online protocol.ConsumerConnection) membership.Group {
	p := membership.Profile{
		ConsumeType: online.ConsumeType, MessageModel: online.MessageModel, FromWhere: online.ConsumeFromWhere,
		Subscriptions: membership.Subscriptions(slices.Collect(maps.Values(online.SubscriptionTable)), names.RetryPrefix+name),
	}
	for _, c := range online.ConnectionSet {
		p.Connections = append(p.Connections, membership.Connection{ID: c.ClientID, Addr: c.ClientAddr, Language: c.Language, Version: c.Version})
	}
	return membership.Group{Name: name, Profiles: []membership.Profile{p}}
}

// Groups are online consumer groups by name.
type Groups map[string]*membership.Group

// Add includes what one broker knows about a group.
func (all Groups) Add(addr string, g membership.Group) {
	if all[g.Name] == nil {
		all[g.Name] = &membership.Group{}
	}
	all[g.Name].Add(addr, g)
}

// List reads the online consumer groups that the caller may see at one broker. RocketMQ and earlier releases respond with RequestCodeNotSupported.
func List(ctx context.Context, c inventory.Cluster, addr string) (groups []membership.Group, _ error) {
	for after := ""; ; after = groups[len(groups)-1].Name {
		var page membership.Page
		if err := c.Call(ctx, addr, &protocol.ListMembersRequest{After: after, OwnShare: true}, nil, &page); err != nil {
			return nil, err
		}
		if groups = append(groups, page.Groups...); !page.More || len(page.Groups) == 0 {
			return groups, nil
		}
	}
}

// Problems returns the problems of each group that has some. If a route cannot be read, it returns the others with the error.
func (all Groups) Problems(ctx context.Context, router Router) (map[string][]membership.Problem, error) {
	doubtful := map[string]bool{}
	for _, g := range all {
		for _, topic := range g.Doubtful() {
			doubtful[topic] = true
		}
	}
	routes, err := queuesByRoute(ctx, router, doubtful)
	problems := map[string][]membership.Problem{}
	for name, g := range all {
		if found := g.Problems(routes); len(found) > 0 {
			problems[name] = found
		}
	}
	return problems, err
}

// queuesByRoute returns the argument of membership.Group.Problems. It stops at the first failure.
func queuesByRoute(ctx context.Context, router Router, topics map[string]bool) (map[string]int, error) {
	var mu sync.Mutex
	queues := map[string]int{}
	lookups, ctx := errgroup.WithContext(ctx)
	lookups.SetLimit(lookupsMax)
	for topic := range topics {
		lookups.Go(func() error {
			n, err := readableQueues(ctx, router, topic)
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				queues[topic] = n
			}
			return err
		})
	}
	return queues, lookups.Wait()
}

// readableQueues returns -1 for a topic without a route.
func readableQueues(ctx context.Context, router Router, topic string) (n int, _ error) {
	route, err := router.Route(ctx, topic)
	if nameservers.Refused(err, protocol.TopicNotExist) {
		return -1, nil
	}
	if err != nil {
		return 0, err
	}
	if logical, err := static.ParseRoute(route.TopicQueueMappingByBroker); err != nil {
		return 0, err
	} else if logical != nil {
		return len(logical.Owners), nil
	}
	for _, q := range route.QueueDatas {
		if q.Perm&protocol.PermRead != 0 {
			n += int(q.ReadQueueNums)
		}
	}
	return n, nil
}

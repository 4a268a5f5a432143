package admin

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/quorate/quorate/protocol"
)

// unregisteredTimeout bounds the search for replica groups that only the Controllers know.
const unregisteredTimeout = 3 * time.Second

// EachUserStore calls fn for every broker of a cluster ("" is every cluster) that stores users and rules: the masters, and the
// replicas of RocketMQ masters, which do not replicate them. It continues after a failure, and its error is as in EachMaster.
func (c *Client) EachUserStore(ctx context.Context, cluster string, fn func(addr string) error) error {
	groups, err := c.groupsOf(ctx, cluster)
	if err != nil {
		return err
	}
	return c.eachGroup(ctx, groups, func(b protocol.BrokerData) error { return c.userStores(ctx, b, fn) })
}

// EachUserStoreOf is EachUserStore for the replica group that has a broker name.
func (c *Client) EachUserStoreOf(ctx context.Context, name string, fn func(addr string) error) error {
	b, err := c.registered(ctx, name)
	if err != nil {
		return err
	}
	return errors.Join(missedGroups([]protocol.BrokerData{b}, func(b protocol.BrokerData) error { return c.userStores(ctx, b, fn) })...)
}

func (c *Client) userStores(ctx context.Context, b protocol.BrokerData, fn func(addr string) error) error {
	if _, err := c.WhoAmI(ctx, Master(b)); err == nil {
		return fn(Master(b))
	} else if !Is(err, protocol.RequestCodeNotSupported) {
		return err
	}
	var errs []error
	for _, id := range slices.Sorted(maps.Keys(b.BrokerAddrs)) {
		errs = append(errs, fn(b.BrokerAddrs[id]))
	}
	return errors.Join(errs...)
}

// unregistered names the replica groups that the Controllers of the registered ones have in the same clusters, except retired ones.
func (c *Client) unregistered(ctx context.Context, registered []protocol.BrokerData) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, unregisteredTimeout)
	defer cancel()
	var t Topology
	for _, b := range registered {
		t.Groups = append(t.Groups, &ReplicaGroup{Name: b.BrokerName, Members: []*Member{{Addr: readAddr(b)}}})
	}
	concurrently(t.members(), func(m *Member) {
		text, err := c.BrokerConfig(ctx, m.Addr)
		m.Config, m.Err = ParseConfig(text), err
	})
	type probe struct {
		addr  string
		state protocol.ControllerState
		err   error
	}
	var probes []*probe
	for _, addr := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(t.controllerLists()...)))) {
		probes = append(probes, &probe{addr: addr})
	}
	concurrently(probes, func(p *probe) { p.state, p.err = c.ControllerState(ctx, p.addr) })
	for _, p := range probes {
		if p.err == nil {
			t.addControlled(ControllerSet{State: &p.state}, clustersOf(registered))
		}
	}
	if names = t.names()[len(registered):]; len(names) == 0 {
		return nil
	}
	for _, g := range c.scalingStates(ctx, registered) {
		names = slices.DeleteFunc(names, func(name string) bool { return len(g.state.Retired[name]) > 0 })
	}
	return names
}

package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/protocol"
)

// unregisteredTimeout bounds the search for replica groups that only the Controllers know.
const unregisteredTimeout = 3 * time.Second

// EachUserMaster is EachMaster for users and rules. Its error also names the replica groups whose brokers are all down, which
// would return with their old users. The NameServers no longer list those, so they are found only if a Controller responds.
func (c *Client) EachUserMaster(ctx context.Context, cluster string, fn func(addr string) error) error {
	groups, err := c.groupsOf(ctx, cluster)
	if err != nil {
		return err
	}
	missed := missedMasters(groups, fn) // first, so that a stalled Controller cannot delay a revocation
	down := c.unregistered(ctx, groups)
	for _, name := range down {
		missed = append(missed, fmt.Errorf("%w (if the replica group is gone for good, remove it with quorate admin cleanBrokerMetadata); missed %s", errNoMaster, name))
	}
	return incomplete(missed, len(groups)+len(down))
}

// unregistered names the replica groups that the Controllers of the registered ones have in the same clusters.
func (c *Client) unregistered(ctx context.Context, registered []protocol.BrokerData) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, unregisteredTimeout)
	defer cancel()
	var t Topology
	var clusters []string
	for _, b := range registered {
		t.Groups = append(t.Groups, &ReplicaGroup{Name: b.BrokerName, Members: []*Member{{Addr: readAddr(b)}}})
		clusters = append(clusters, b.Cluster)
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
			t.addControlled(ControllerSet{State: &p.state}, clusters)
		}
	}
	return t.names()[len(registered):]
}

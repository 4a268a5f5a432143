package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/quorate/quorate/protocol"
)

// ControllerSet is the state of one Raft group of Controllers.
type ControllerSet struct {
	Nodes    []*ControllerNode
	Leader   string                           // client address of the leader; empty if none responded
	State    *protocol.ControllerState        // the leader's view if possible; nil for RocketMQ Controllers
	Replicas map[string]protocol.ReplicasInfo // by broker name; empty without a leader
	Err      error                            // no Controller responded, or the state could not be read
}

// ControllerNode is one Controller.
type ControllerNode struct {
	ID   string // empty if the peer list has it under another address
	Addr string // client address
	Err  error  // why it did not respond

	metadata protocol.GetMetaDataResponse
}

// Controllers queries the Controllers at addrs and their peers. RocketMQ Controllers do not list their replica groups, so
// brokerNames says which to ask them about.
func (c *Client) Controllers(ctx context.Context, addrs []string, brokerNames ...string) ControllerSet {
	var s ControllerSet
	for _, addr := range addrs {
		s.node(addr)
	}
	probe := func(n *ControllerNode) { n.metadata, n.Err = c.ControllerMetadata(ctx, n.Addr) }
	given := len(s.Nodes)
	concurrently(s.Nodes, probe)
	for _, n := range s.Nodes[:given] {
		for _, peer := range SplitAddresses(n.metadata.Peers) {
			if id, addr, _ := strings.Cut(peer, ":"); strings.Contains(addr, ":") {
				s.node(addr).ID = id
			}
		}
	}
	concurrently(s.Nodes[given:], probe)

	var errs []error
	responding := ""
	for _, n := range s.Nodes {
		if n.Err != nil {
			errs = append(errs, n.Err)
			continue
		}
		responding = cmp.Or(responding, n.Addr)
		if n.metadata.IsLeader {
			s.Leader = cmp.Or(s.Leader, n.Addr)
		}
	}
	if responding == "" {
		s.Err = cmp.Or(errors.Join(errs...), errors.New("no Controller address"))
		return s
	}
	s.Err = c.readControllers(ctx, &s, cmp.Or(s.Leader, responding), brokerNames)
	return s
}

func (c *Client) readControllers(ctx context.Context, s *ControllerSet, addr string, brokerNames []string) error {
	switch state, err := c.ControllerState(ctx, addr); {
	case err == nil:
		s.State, brokerNames = &state, nil
		for _, g := range state.Groups {
			brokerNames = append(brokerNames, g.Broker)
		}
	case !Is(err, protocol.RequestCodeNotSupported):
		return err
	}
	if s.Leader == "" || len(brokerNames) == 0 {
		return nil
	}
	info, err := c.SyncStateSets(ctx, s.Leader, brokerNames)
	s.Replicas = info.ReplicasInfoTable
	return err
}

// node returns the node at addr, adding it if necessary.
func (s *ControllerSet) node(addr string) *ControllerNode {
	for _, n := range s.Nodes {
		if n.Addr == addr {
			return n
		}
	}
	n := &ControllerNode{Addr: addr}
	s.Nodes = append(s.Nodes, n)
	return n
}

func (s *ControllerSet) hasAll(addrs []string) bool {
	for _, addr := range addrs {
		if !slices.ContainsFunc(s.Nodes, func(n *ControllerNode) bool { return n.Addr == addr }) {
			return false
		}
	}
	return true
}

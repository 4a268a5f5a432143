package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Member is one node of one of the lists of Membership.
type Member struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
}

// Membership is what is configured, what is committed, and what answers: three lists that may all differ.
type Membership struct {
	Configured []Member `json:"configured"`
	Committed  []Member `json:"committed"` // members by the newest committed entry about it, voters and others
	Reachable  []string `json:"reachable"` // ids of committed or configured nodes that answer now, this one included
	Pending    bool     `json:"pending"`   // a newer membership is not committed yet
}

// probeTimeout is how long a node may take to count as reachable.
const probeTimeout = time.Second

// Membership asks every known node whether it is there.
func (n *Node) Membership(ctx context.Context) (Membership, error) {
	var m Membership
	address := map[string]string{}
	for _, p := range n.cfg.Peers {
		m.Configured = append(m.Configured, Member{ID: p.ID, Address: p.Address, Voter: true})
		address[p.ID] = p.Address
	}
	r, err := n.running()
	if err != nil {
		return m, err
	}
	configuration := r.GetConfiguration()
	if err := configuration.Error(); err != nil {
		return m, leaderError(err)
	}
	m.Pending = configuration.Index() > r.CommitIndex()
	for _, s := range configuration.Configuration().Servers {
		m.Committed = append(m.Committed, Member{ID: string(s.ID), Address: string(s.Address), Voter: s.Suffrage == raft.Voter})
		address[string(s.ID)] = string(s.Address)
	}
	for id := range n.probe(ctx, address) {
		m.Reachable = append(m.Reachable, id)
	}
	slices.Sort(m.Reachable)
	return m, nil
}

// probe asks nodes for their status, all at once.
func (n *Node) probe(ctx context.Context, address map[string]string) map[string]nodeStatus {
	var mu sync.Mutex
	answers := map[string]nodeStatus{}
	var wait sync.WaitGroup
	for id, addr := range address {
		wait.Go(func() {
			s, err := n.statusOf(ctx, id, addr)
			if err != nil {
				n.logger.Debug("peer is unreachable", "peer", id, "error", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			answers[id] = s
		})
	}
	wait.Wait()
	return answers
}

func (n *Node) statusOf(ctx context.Context, id, addr string) (nodeStatus, error) {
	if id == n.cfg.ID {
		return n.status()
	}
	b, err := n.trans.call(ctx, raft.ServerAddress(addr), methodStatus, probeTimeout, nil)
	if err != nil {
		return nodeStatus{}, err
	}
	s, err := decodeStatus(b)
	if err == nil && s.ID != id {
		err = fmt.Errorf("%w: node %.40q responds at %s, which is configured as %q", ErrConfig, s.ID, addr, id)
	}
	return s, err
}

// existing is the last index of what the disk holds, 0 for nothing.
func (n *Node) existing() (uint64, error) {
	last, err := n.store.LastIndex()
	if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrStorage, err)
	}
	snapshots, err := n.store.snapshots().List()
	if err != nil {
		return 0, err
	}
	for _, s := range snapshots {
		last = max(last, s.Index)
	}
	return last, nil
}

func (n *Node) status() (nodeStatus, error) {
	r, err := n.running()
	if err != nil {
		return nodeStatus{}, err
	}
	return nodeStatus{ID: n.cfg.ID, LastIndex: r.LastIndex(), Voting: n.store.voting()}, nil
}

// follows lets this node vote once it holds what m says is committed, and that reaches into the term of the leader who sent
// m: no earlier leader has committed anything behind it. What a leader knows to be committed before that may be far less,
// and so may what its snapshot holds.
func (n *Node) follows(m *raft.AppendEntriesRequest) {
	commit, sent := m.LeaderCommitIndex, uint64(len(m.Entries))
	if n.store.voting() || commit == 0 || commit > m.PrevLogEntry+sent {
		return
	}
	term := m.PrevLogTerm
	if commit != m.PrevLogEntry {
		var l raft.Log
		if err := n.store.GetLog(commit, &l); err != nil {
			n.logger.Warn("cannot read the committed Raft entry; this node cannot vote yet", "index", commit, "error", err)
			return
		}
		term = l.Term
	}
	if term != m.Term {
		return
	}
	if err := n.store.setVoting(m.Term + 1); err != nil { // it may have voted in this one
		n.logger.Error("cannot persist voting status", "error", err)
		return
	}
	n.logger.Info("caught up with the leader; this node can vote")
}

// smallest is the id that begins the cluster: n2 before n10.
func smallest(peers []Peer) string {
	first := slices.MinFunc(peers, func(x, y Peer) int { return cmp.Or(cmp.Compare(len(x.ID), len(y.ID)), cmp.Compare(x.ID, y.ID)) })
	return first.ID
}

// initialiseEvery is how often a node that may begin the cluster looks for its peers.
const initialiseEvery = 500 * time.Millisecond

// initialise begins the cluster when that was ordered, this node is the one to do it, and no configured peer has any state.
func (n *Node) initialise(ctx context.Context, r *raft.Raft, state uint64) error {
	if state > 0 {
		return nil
	}
	first := smallest(n.cfg.Peers)
	switch {
	case !n.cfg.AutoInit:
		n.logger.Warn("no Raft state found and bootstrap is disabled; waiting for a leader to add this node. " +
			"To bootstrap a new cluster, set controllerAutoInit=true on every node")
		return nil
	case first != n.cfg.ID:
		n.logger.Info("waiting for the node with the smallest id to bootstrap the cluster", "node", first)
		return nil
	}
	said := ""
	for {
		missing, err := n.beginEverywhere(ctx, r)
		if err == nil && len(missing) == 0 {
			return nil
		}
		if text := fmt.Sprint(missing, err); text != said {
			n.logger.Info("bootstrap is waiting for every configured peer to confirm that it has no Raft state", "missing", missing, "error", err)
			said = text
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(initialiseEvery):
		}
	}
}

var errHasState = errors.New("already has Raft state")

// beginEverywhere gives every peer the first membership, this node last. A peer that got it in an earlier attempt has
// index 1 and nothing else.
func (n *Node) beginEverywhere(ctx context.Context, r *raft.Raft) (missing []string, err error) {
	if r.LastIndex() > 0 {
		return nil, nil // a leader has taken this node in
	}
	address := map[string]string{}
	for _, p := range n.cfg.Peers {
		address[p.ID] = p.Address
	}
	answers := n.probe(ctx, address)
	for _, p := range n.cfg.Peers {
		s, ok := answers[p.ID]
		switch {
		case !ok:
			missing = append(missing, p.ID)
		case s.LastIndex > firstIndex:
			return nil, fmt.Errorf("peer %s %w: waiting to rejoin the existing cluster", p.ID, errHasState)
		}
	}
	if len(missing) > 0 {
		return missing, nil
	}
	for _, p := range n.cfg.Peers {
		if p.ID == n.cfg.ID || answers[p.ID].LastIndex == firstIndex {
			continue
		}
		if _, err := n.trans.call(ctx, raft.ServerAddress(p.Address), methodBegin, callTimeout, encodePeers(n.cfg.Peers)); err != nil {
			return nil, err
		}
	}
	return nil, n.bootstrap(r, n.cfg.Peers)
}

// firstIndex is that of the entry with the first membership.
const firstIndex = 1

// begin takes the first membership from the node with the smallest id. Only a node that was told to begin a cluster, that
// has no state, and that is configured alike takes it.
func (n *Node) begin(peers []Peer) error {
	r, err := n.running()
	if err != nil {
		return err
	}
	switch {
	case r.LastIndex() > 0:
		return fmt.Errorf("node %s %w", n.cfg.ID, errHasState)
	case !n.cfg.AutoInit:
		return fmt.Errorf("%w: bootstrap is disabled on node %s; set controllerAutoInit=true", ErrConfig, n.cfg.ID)
	case !samePeers(peers, n.cfg.Peers):
		return fmt.Errorf("%w: node %s has a different peer list", ErrConfig, n.cfg.ID)
	}
	return n.bootstrap(r, peers)
}

func samePeers(x, y []Peer) bool {
	order := func(a, b Peer) int { return cmp.Compare(a.ID, b.ID) }
	x, y = slices.Clone(x), slices.Clone(y)
	slices.SortFunc(x, order)
	slices.SortFunc(y, order)
	return slices.Equal(x, y)
}

func (n *Node) bootstrap(r *raft.Raft, peers []Peer) error {
	var c raft.Configuration
	for _, p := range peers {
		c.Servers = append(c.Servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(p.ID), Address: raft.ServerAddress(p.Address)})
	}
	if err := n.store.setVoting(1); err != nil {
		return err
	}
	if err := r.BootstrapCluster(c).Error(); err != nil && !errors.Is(err, raft.ErrCantBootstrap) { // a leader was faster
		return fmt.Errorf("bootstrap the cluster: %w", err)
	}
	n.logger.Info("cluster bootstrapped", "peers", len(peers))
	return nil
}

// changeTimeout bounds the wait for the entry of a membership change.
const changeTimeout = 10 * time.Second

func (n *Node) change(do func(*raft.Raft) raft.IndexFuture) error {
	r, err := n.running()
	if err != nil {
		return err
	}
	return leaderError(do(r).Error())
}

// members are the servers of the latest configuration.
func (n *Node) members() (*raft.Raft, []raft.Server, error) {
	r, err := n.running()
	if err != nil {
		return nil, nil, err
	}
	configuration := r.GetConfiguration()
	if err := configuration.Error(); err != nil {
		return nil, nil, leaderError(err)
	}
	return r, configuration.Configuration().Servers, nil
}

// AddNonVoter takes a node in that follows and does not vote. Only the leader can. The node may start later; where another
// service answers in its place, or another node, it is a slip of who wrote the address, and refused.
func (n *Node) AddNonVoter(ctx context.Context, p Peer) error {
	_, members, err := n.members()
	if err != nil {
		return err
	}
	for _, s := range members {
		sameID, sameAddress := string(s.ID) == p.ID, string(s.Address) == p.Address
		if sameID != sameAddress {
			return fmt.Errorf("%w: node %s is already a member, at %s: remove it first, or use another id and address", ErrConfig, s.ID, s.Address)
		}
	}
	if err := n.trans.strangerAt(ctx, p); err != nil {
		return err
	}
	return n.change(func(r *raft.Raft) raft.IndexFuture {
		return r.AddNonvoter(raft.ServerID(p.ID), raft.ServerAddress(p.Address), 0, changeTimeout)
	})
}

// ErrNotCaughtUp refuses to give a vote to a node that does not hold what was committed. Match with errors.Is.
var ErrNotCaughtUp = errors.New("the node has not caught up")

// catchUpTimeout is how long Promote waits for a node that is about to have everything.
const catchUpTimeout = 2 * time.Second

// Promote gives a vote to a node that was taken in and holds what is committed now: what is committed while it is asked, it
// need not hold, or a busy cluster would refuse at random. It waits for catchUpTimeout.
func (n *Node) Promote(ctx context.Context, id string) error {
	r, members, err := n.members()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(members, func(s raft.Server) bool { return string(s.ID) == id })
	if i < 0 {
		return fmt.Errorf("%w: node %.40q is not a member", ErrConfig, id)
	}
	s, committed := members[i], r.CommitIndex()
	expired := time.After(catchUpTimeout) // not on ctx: a status request that it interrupted would hide the node's lag
	for {
		st, err := n.statusOf(ctx, id, string(s.Address))
		if err != nil {
			return fmt.Errorf("%w: %w", ErrNotCaughtUp, err)
		}
		if st.Voting && st.LastIndex >= committed {
			return n.change(func(r *raft.Raft) raft.IndexFuture { return r.AddVoter(s.ID, s.Address, 0, changeTimeout) })
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ErrNotCaughtUp, context.Cause(ctx))
		case <-expired:
			return fmt.Errorf("%w: log index %d of %d", ErrNotCaughtUp, st.LastIndex, committed)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// Remove takes a member out. The leader and the last voter stay, and so does a voter whose leaving would leave voters
// without a majority that answers.
func (n *Node) Remove(ctx context.Context, id string) error {
	if id == n.cfg.ID {
		return fmt.Errorf("%w: the leader cannot be removed: restart it, then send the request to the new leader", ErrConfig)
	}
	m, err := n.Membership(ctx)
	if err != nil {
		return err
	}
	voters, reachable, found := 0, 0, false
	for _, c := range m.Committed {
		if c.ID == id {
			found = true
			continue
		}
		if c.Voter {
			voters++
			if slices.Contains(m.Reachable, c.ID) {
				reachable++
			}
		}
	}
	switch {
	case !found:
		return fmt.Errorf("%w: node %.40q is not a member", ErrConfig, id)
	case reachable <= voters/2:
		return fmt.Errorf("%w: %d voters would remain, of which only %d are reachable", ErrConfig, voters, reachable)
	}
	return n.change(func(r *raft.Raft) raft.IndexFuture { return r.RemoveServer(raft.ServerID(id), 0, changeTimeout) })
}

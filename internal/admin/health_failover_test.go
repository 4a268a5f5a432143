package admin

import (
	"context"
	"log/slog"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

func controlledGroup(voters, learners int, policy protocol.HAPolicy) *ReplicaGroup {
	g := &ReplicaGroup{Name: "g"}
	for id := range voters + learners {
		m := &Member{RouteID: int64(id), HA: &protocol.HAState{Controlled: true, Policy: policy}}
		if id >= voters {
			m.Config = map[string]string{"asyncLearner": "true"}
		}
		g.Members = append(g.Members, m)
	}
	return g
}

func TestLoneBrokerWarningNeedsTheControllersState(t *testing.T) {
	g := controlledGroup(1, 0, protocol.HAPolicy{InSyncReplicas: 2})
	require.Len(t, new(Topology).failoverWarnings(g), 1)

	g.Members[0].Config = map[string]string{"enableControllerMode": "true"}
	denied := &Topology{Groups: []*ReplicaGroup{g}, Controllers: []ControllerSet{{Err: &protocol.Error{Code: protocol.NoPermission}}}}
	unreachable := remoting.NewClient(remoting.ClientConfig{
		Dial: func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed },
	}, slog.New(slog.DiscardHandler))
	defer func() { require.NoError(t, unreachable.Close()) }()
	New(unreachable, nil).newCrawl(t.Context()).addEnrolled(denied)
	require.Empty(t, denied.failoverWarnings(g), "the other brokers may be down")
}

func TestAGroupWithoutASpareBrokerIsReported(t *testing.T) {
	for name, c := range map[string]struct {
		voters, learners, total, inSync, minimum int
		all                                      bool
		problems, notices                        int
	}{
		"complete":                {voters: 3, total: 3, inSync: 2, minimum: 2},
		"one never joined":        {voters: 2, total: 3, inSync: 2, minimum: 2, problems: 1},
		"inSyncReplicas needs it": {voters: 2, total: 3, inSync: 2, minimum: 1, problems: 1},
		"the set may shrink":      {voters: 2, total: 3, inSync: 2, minimum: 1, all: true},
		"two of five missing":     {voters: 3, total: 5, inSync: 2, minimum: 3, problems: 1},
		"the third is a learner":  {voters: 2, learners: 1, total: 3, inSync: 2, minimum: 2, problems: 1},
		"alone with a learner":    {voters: 1, learners: 1, total: 1, minimum: 1, all: true, problems: 1},
		"the fourth is a learner": {voters: 3, learners: 1, total: 4, inSync: 2, minimum: 2},
		"two by choice":           {voters: 2, total: 2, inSync: 2, minimum: 2, notices: 1},
		"totalReplicas unset":     {voters: 2, total: 1, inSync: 2, minimum: 1, notices: 1},
	} {
		g := controlledGroup(c.voters, c.learners, protocol.HAPolicy{TotalReplicas: c.total, InSyncReplicas: c.inSync, MinInSync: c.minimum, AllInSyncSet: c.all})
		require.Len(t, new(Topology).failoverWarnings(g), c.problems, name)
		require.Len(t, g.spareNotices(), c.notices, name)
	}
}

func TestHealthSaysWhatADenialByTheControllersHides(t *testing.T) {
	g := controlledGroup(2, 0, protocol.HAPolicy{TotalReplicas: 3, InSyncReplicas: 2, MinInSync: 2})
	topology := Topology{Groups: []*ReplicaGroup{g}, Controllers: []ControllerSet{{Err: &protocol.Error{Code: protocol.NoPermission}}}}
	require.Contains(t, topology.DenialNotices()[0].What, "their state was not checked")

	g.unlisted = true // as with a master of 0.3
	require.Contains(t, topology.DenialNotices()[0].What, "may go unnoticed")
	require.Contains(t, topology.failoverWarnings(g)[0].What, "only 2 of its 3 brokers")

	g.listErr = protocol.Errorf(protocol.ServiceNotAvailable, "no leader")
	require.Contains(t, g.problems()[0].What, "cannot list the members")
}

func TestAStoppedBrokerWithAReplacedStoreHasItsLaterID(t *testing.T) {
	g := &ReplicaGroup{}
	g.addControlled(protocol.ReplicaIdentity{BrokerID: 4, BrokerAddress: "a:1"}, false)
	g.addControlled(protocol.ReplicaIdentity{BrokerID: 1, BrokerAddress: "a:1"}, true)
	require.Equal(t, []*Member{{ID: 4, RouteID: -1, Addr: "a:1"}}, g.Members)
}

func TestTheMasterNamesTheReplicasOutsideTheSyncStateSet(t *testing.T) {
	g := controlledGroup(4, 0, protocol.HAPolicy{})
	for i, m := range g.Members {
		m.ID = int64(i + 1)
	}
	g.Members[0].HA.Replicas = []protocol.HAReplica{{ID: 2, InSet: true}, {ID: 3}}
	g.markOutOfSync()
	for i, want := range []bool{false, false, true, true} {
		require.Equal(t, want, g.Members[i].outOfSync, i)
	}
}

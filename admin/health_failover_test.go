package admin

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/protocol"
)

func TestLoneBrokerWarningNeedsTheControllersState(t *testing.T) {
	master := &Member{RouteID: MasterID, HA: &protocol.HAState{Controlled: true, Policy: protocol.HAPolicy{InSyncReplicas: 2}}}
	g := &ReplicaGroup{Name: "broker-a", Members: []*Member{master}}
	topology := Topology{Controllers: []ControllerSet{{}}}
	require.Len(t, topology.failoverWarnings(g), 1)

	topology.Controllers[0].Err = &protocol.Error{Code: protocol.NoPermission}
	require.Empty(t, topology.failoverWarnings(g), "the other brokers may be down")
}

func TestABrokerThatNeverJoinedIsReportedIfFailoverNeedsIt(t *testing.T) {
	for _, c := range []struct{ members, total, minimum, problems int }{{2, 3, 2, 1}, {3, 3, 2, 0}, {2, 3, 1, 0}, {2, 2, 2, 0}, {3, 5, 3, 1}} {
		g := &ReplicaGroup{Name: "g"}
		for id := range int64(c.members) {
			policy := protocol.HAPolicy{TotalReplicas: c.total, InSyncReplicas: 2, MinInSync: c.minimum}
			g.Members = append(g.Members, &Member{RouteID: id, HA: &protocol.HAState{Controlled: true, Policy: policy}})
		}
		require.Len(t, new(Topology).failoverWarnings(g), c.problems, "%+v", c)
	}
}

func TestHealthSaysWhatADenialByTheControllersHides(t *testing.T) {
	master := &Member{RouteID: MasterID, Config: map[string]string{"enableControllerMode": "true"}, HA: &protocol.HAState{
		Controlled: true, Policy: protocol.HAPolicy{TotalReplicas: 3, InSyncReplicas: 2, MinInSync: 2},
	}}
	g := &ReplicaGroup{Name: "g", Members: []*Member{master, {RouteID: 2}}}
	topology := Topology{Groups: []*ReplicaGroup{g}, Controllers: []ControllerSet{{Err: &protocol.Error{Code: protocol.NoPermission}}}}
	require.Contains(t, topology.denialNotices()[0].What, "may go unnoticed", "a master of 0.3 lists no members")
	require.Contains(t, topology.failoverWarnings(g)[0].What, "only 2 of its 3 brokers")

	g.listedByMaster = true
	require.Contains(t, topology.denialNotices()[0].What, "their state was not checked")

	g.listErr = protocol.Errorf(protocol.ServiceNotAvailable, "no leader")
	require.Contains(t, g.problems()[0].What, "cannot list the members")
}

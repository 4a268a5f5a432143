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

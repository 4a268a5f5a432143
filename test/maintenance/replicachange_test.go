package maintenance_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/test/cluster"
)

// A tool with an outdated route reaches the former master. No other member would ever get its change.
func TestReplicaConfirmsNoMetadataChange(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.FakeTime, func(t *testing.T, rig *cluster.Cluster) {
		g := rig.ControlledGroup("g", 2, nil)
		replica := g.Addr(1 - g.Settled())
		require.ErrorContains(t, g.Admin().PutTopic(t.Context(), replica, admin.NewTopic("T"), ""), "repeat it at the master")
		require.ErrorContains(t, g.Admin().PutGroup(t.Context(), replica, admin.NewGroup("cg")), "repeat it at the master")
		require.NotContains(t, string(g.OK(g.Invoke(replica, &protocol.GetAllTopicConfigRequest{}, nil)).Body), `"T"`)
		require.NotContains(t, string(g.OK(g.Invoke(replica, &protocol.GetAllSubscriptionGroupRequest{}, nil)).Body), `"cg"`)
	})
}

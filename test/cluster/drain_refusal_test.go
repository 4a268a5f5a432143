package cluster_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/cluster"
)

// A master that gives up its epoch refuses sends until the next election, so it first makes sure that one can succeed.
func TestDrainWithoutASuccessorIsRefusedBeforeSendsStop(t *testing.T) {
	t.Parallel()
	for want, prepare := range map[string]func(rig *cluster.Cluster, g *cluster.Group, master int){
		"quorate cluster switchover --resume": func(rig *cluster.Cluster, g *cluster.Group, master int) {
			_, err := rig.Admin().Drain(rig.Context(), g.Addr((master+1)%3))
			require.NoError(rig, err)
			g.Kill((master + 2) % 3)
		},
		"no leading Controller responds": func(rig *cluster.Cluster, _ *cluster.Group, _ int) {
			for _, n := range rig.Controllers() {
				n.Kill()
			}
		},
	} {
		t.Run(want, func(t *testing.T) {
			cluster.Run(t, cluster.FakeTime, func(t *testing.T, rig *cluster.Cluster) {
				g := rig.ControlledGroup("g", 3, nil)
				master := g.Settled()
				epoch := g.State(master).Epoch
				prepare(rig, g, master)
				_, err := rig.Admin().Drain(t.Context(), g.Addr(master))
				require.ErrorContains(t, err, want)
				require.Equal(t, epoch, g.State(master).Epoch)
				require.False(t, g.State(master).Drained)
				g.OK(g.SendTo(master, "T", "still accepted", ""))
			})
		})
	}
}

package maintenance_test

import (
	"testing"

	"github.com/quorate/quorate/test/cluster"
)

func TestStoppedMasterOfOneCopyGetsASuccessor(t *testing.T) {
	t.Parallel()
	for _, passOn := range []string{"0", "35000"} {
		t.Run("passOnMillis="+passOn, func(t *testing.T) {
			cluster.Run(t, cluster.FakeTime, func(_ *testing.T, rig *cluster.Cluster) {
				g := rig.ControlledGroup("g", 3, cluster.Keys{"inSyncReplicas": "1", "passOnMillis": passOn})
				master := g.Settled()
				g.OK(g.SendTo(master, "T", "before", ""))
				g.Stop(master)
				g.KeepsAll(g.Leader())
			})
		})
	}
}

func TestStoppedMasterGetsASuccessorAfterItsQuorumWasLowered(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.FakeTime, func(_ *testing.T, rig *cluster.Cluster) {
		g := rig.ControlledGroup("g", 3, cluster.Keys{"inSyncReplicas": "2", "passOnMillis": "0"})
		master := g.Settled()
		g.Set(master, "inSyncReplicas=1")
		cluster.Wait(g, func() bool { return g.State(master).Required.Copies == 1 }, "the lower quorum is not committed")
		g.OK(g.SendTo(master, "T", "before", ""))
		g.Stop(master)
		g.KeepsAll(g.Leader())
	})
}

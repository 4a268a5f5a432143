package cluster_test

import (
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/cluster"
)

// withPreferredMaster starts a group with balancing, whose preferred member 0 is master.
func withPreferredMaster(t *testing.T, test func(t *testing.T, g *cluster.Group)) {
	t.Helper()
	t.Parallel()
	cluster.Run(t, cluster.FakeTime, func(t *testing.T, rig *cluster.Cluster) {
		g := rig.ControlledGroup("g", 3, cluster.Keys{
			"masterBalanceDelayMillis": strconv.FormatInt(balanceDelay.Milliseconds(), 10), "brokerHeartbeatInterval": "1000",
			"inSyncReplicas": "2", "earlyElectionSilenceMillis": "2000",
		}, cluster.With(0, cluster.Keys{"brokerElectionPriority": "1"}))
		require.Zero(t, g.Settled())
		g.OK(g.SendTo(0, "T", "first", ""))
		test(t, g)
	})
}

func TestMasterDoesNotKeepReturningToAHostThatFreezes(t *testing.T) {
	withPreferredMaster(t, func(t *testing.T, g *cluster.Group) {
		controller := g.Controllers()[0]
		others := []*cluster.Node{controller, g.Nodes[1], g.Nodes[2]}
		for range 5 {
			for _, n := range others {
				g.Net.Cut(g.Nodes[0].Host(), n.Host())
			}
			time.Sleep(3 * time.Second)
			for _, n := range others {
				g.Net.Heal(g.Nodes[0].Host(), n.Host())
			}
			time.Sleep(3 * balanceDelay)
		}
		moves := regexp.MustCompile(`"master elected".*"balancing: `).FindAllString(controller.Log(), -1)
		require.LessOrEqual(t, len(moves), 2, "the delay doubles to 10, 20 and 40 s")
		cluster.Wait(t, func() bool { return g.Leader() == 0 })
	})
}

func TestMasterReturnsAfterEachPlannedRestart(t *testing.T) {
	withPreferredMaster(t, func(t *testing.T, g *cluster.Group) {
		for range 3 {
			g.Stop(0)
			require.NotZero(t, g.Leader())
			g.Start(0)
			g.Settled()
			time.Sleep(2*balanceDelay - time.Second) // on fake time, and less than a doubled delay
			require.Zero(t, g.Leader())
			g.Settled()
		}
	})
}

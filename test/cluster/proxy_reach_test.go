package cluster_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/cluster"
)

func isReady(n *cluster.Node) bool {
	status, _ := n.Get("/ready")
	return status == http.StatusOK
}

func TestProxyCutFromTheMasterYieldsOnlyToABetterOne(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.FakeTime, func(t *testing.T, rig *cluster.Cluster) {
		g := rig.StaticGroup("g", 1, nil)
		cut, other, master := rig.StartProxy(nil), rig.StartProxy(nil), g.Nodes[0].Host()
		cluster.Wait(t, func() bool { return isReady(cut) && isReady(other) })

		rig.Net.Cut(cut.Host(), master)
		began := time.Now()
		cluster.Wait(t, func() bool { return !isReady(cut) })
		require.Less(t, time.Since(began), 12*time.Second, "on fake time")
		require.True(t, isReady(other))
		awaitOnlyProblem(t, rig, cut.Addr(), "cannot reach the master of g")
		_, metrics := cut.Get("/metrics")
		require.Regexp(t, `rmq_proxy_master_unreachable\{[^}]*broker_set="g"[^}]*\} 1`, metrics)

		other.Kill()
		cluster.Wait(t, func() bool { return isReady(cut) }, "the last proxy stays ready")
		other.Start()
		cluster.Wait(t, func() bool { return !isReady(cut) })
		rig.Net.Heal(cut.Host(), master)
		cluster.Wait(t, func() bool { return isReady(cut) })
		awaitNoProblem(t, rig)
	})
}

func TestProxiesStayReadyWhenNoneReachesTheMaster(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.FakeTime, func(t *testing.T, rig *cluster.Cluster) {
		g := rig.StaticGroup("g", 1, nil)
		first := rig.StartProxy(nil)
		time.Sleep(1500 * time.Millisecond) // their probes alternate
		second := rig.StartProxy(nil)
		time.Sleep(10 * time.Second)
		rig.Net.Cut(first.Host(), g.Nodes[0].Host())
		rig.Net.Cut(second.Host(), g.Nodes[0].Host())
		for range 60 {
			require.True(t, isReady(first) && isReady(second))
			time.Sleep(500 * time.Millisecond)
		}
		require.Contains(t, first.Log(), "cannot reach a registered master")
	})
}

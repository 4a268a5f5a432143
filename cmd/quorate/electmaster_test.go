package main

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/cluster"
)

// On fake time, the named broker always reports before the Controllers stop waiting for it.
func TestElectMasterElectsTheNamedBroker(t *testing.T) {
	cluster.Run(t, cluster.FakeTime, func(t *testing.T, rig *cluster.Cluster) {
		g := rig.ControlledGroup("g", 3, nil)
		s := &scene{Cluster: rig, site: site{namesrv: rig.NameServers()[0].Addr()}}
		for _, step := range []int{1, 1, 2, 2} {
			next := (g.Settled() + step) % len(g.Nodes)
			output := s.must(fmt.Sprintf("admin electMaster -c DefaultCluster -bn g -b %d -a %s", g.State(next).BrokerID, rig.Controllers()[0].Addr()))
			require.Contains(t, output, "#BrokerMasterAddr\t"+g.Addr(next)+"\n")
			require.Equal(t, next, g.Settled())
		}
	})
}

package maintenance

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/cluster"
)

// zoneNotices returns the notices about zones, one a line.
func zoneNotices(rig *cluster.Cluster) string {
	rig.Helper()
	report, err := rig.Admin().CheckHealth(rig.Context())
	require.NoError(rig, err)
	for _, p := range report.Problems {
		require.NotContains(rig, p.What, "zone", "a placement must not fail the check or block a roll")
	}
	var lines []string
	for _, p := range report.Notices {
		if strings.Contains(p.What, "zone") {
			lines = append(lines, p.Where+": "+p.What)
		}
	}
	return strings.Join(lines, "\n")
}

func awaitRegistered(rig *cluster.Cluster, brokers int) {
	cluster.Wait(rig, func() bool {
		info, err := rig.Admin().Cluster(rig.Context())
		n := 0
		for _, b := range info.All() {
			n += len(b.BrokerAddrs)
		}
		return err == nil && n == brokers
	})
}

// inZones gives member i the i-th letter as its zone, or none for a dash.
func inZones(letters string) (all []cluster.Option) {
	for i, letter := range letters {
		all = append(all, cluster.With(i, cluster.Keys{"zone": strings.Trim(string(letter), "-")}))
	}
	return all
}

func startControllersIn(rig *cluster.Cluster, letters string) (all []*cluster.Node) {
	for i, letter := range letters {
		all = append(all, rig.NewController(fmt.Sprint("n", i), cluster.Keys{"zone": strings.Trim(string(letter), "-"), "controllerAutoInit": "true"}))
	}
	for _, n := range all {
		n.SetPeers(all...)
		n.Start()
	}
	return all
}

func TestZonesInControllerMode(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		controllers, brokers string
		keys                 cluster.Keys
		lastIsLearner        bool
		want                 string
	}{
		"no zones":             {controllers: "---", brokers: "---", want: `^$`},
		"spread":               {controllers: "abc", brokers: "abc", want: `^$`},
		"two replicas":         {controllers: "abc", brokers: "abb", want: `^g: zone "b" could hold every acknowledged copy.*$`},
		"three copies":         {controllers: "abc", brokers: "abb", keys: cluster.Keys{"inSyncReplicas": "3"}, want: `^$`},
		"a learner":            {controllers: "abc", brokers: "abb", lastIsLearner: true, want: `^$`},
		"all, down to one":     {controllers: "abc", brokers: "abc", keys: cluster.Keys{"allAckInSyncStateSet": "true"}, want: `^g: .*only the master's copy$`},
		"all, down to two":     {controllers: "abc", brokers: "abc", keys: cluster.Keys{"allAckInSyncStateSet": "true", "minInSyncReplicas": "2"}, want: `^$`},
		"two Controllers":      {controllers: "aac", brokers: "abc", want: `^Controllers: zone "a" holds 2 of 3 Controllers.*$`},
		"only some have zones": {controllers: "---", brokers: "ab-", want: `^cluster: the check of zones is incomplete.*: Controller n0 .*, and 1 more$`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster.Run(t, cluster.FakeTime, func(t *testing.T, rig *cluster.Cluster) {
				startControllersIn(rig, c.controllers)
				learner := cluster.With(2, cluster.Keys{"asyncLearner": fmt.Sprint(c.lastIsLearner)})
				rig.ControlledGroup("g", 3, c.keys, append(inZones(c.brokers), learner)...)
				awaitRegistered(rig, 3)
				require.Regexp(t, c.want, zoneNotices(rig))
			})
		})
	}
}

func TestZonesOfStaticGroups(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.FakeTime, func(t *testing.T, rig *cluster.Cluster) {
		two := cluster.Keys{"inSyncReplicas": "2"}
		rig.ActingGroup("degrading", 3, nil, inZones("abc")...)
		rig.StaticGroup("replicas-together", 3, two, inZones("abb")...)
		rig.StaticGroup("with-master", 3, two, inZones("aab")...)
		rig.StaticGroup("async", 2, two, append(inZones("ba"), cluster.With(0, cluster.Keys{"brokerRole": "ASYNC_MASTER"}))...)
		awaitRegistered(rig, 11)
		require.Regexp(t, `^async: zone "b".*only the master's copy\ndegrading: zone "a".*only the master's copy\nwith-master: zone "a".*$`, zoneNotices(rig))
	})
}

func TestStoppedServersCountTowardNoZone(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.FakeTime, func(t *testing.T, rig *cluster.Cluster) {
		controllers := startControllersIn(rig, "abc")
		g := rig.ControlledGroup("g", 3, nil, inZones("abc")...)
		g.Stop((g.Settled() + 1) % 3)
		controllers[0].Stop()
		require.Empty(t, zoneNotices(rig))
	})
}

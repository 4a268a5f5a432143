package cluster_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/quorate/quorate/test/cluster"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// alsoOnSockets runs a test on fake time and on real sockets, where connections take paths of their own.
// The caller must not be parallel: tests on fake time never sleep, and starve the leases and elections of a run on real time.
func alsoOnSockets(t *testing.T, test func(*testing.T, *cluster.Cluster)) {
	for name, mode := range map[string]cluster.Mode{"fake time": cluster.FakeTime, "sockets": cluster.Sockets} {
		t.Run(name, func(t *testing.T) { cluster.Run(t, mode, test) })
	}
}

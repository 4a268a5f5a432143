package cluster_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/quorate/quorate/test/cluster"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// alsoOnSockets runs a test on fake time and on real sockets, where connections take paths of their own.
func alsoOnSockets(t *testing.T, test func(*testing.T, *cluster.Cluster)) {
	for name, mode := range map[string]cluster.Mode{"fake time": cluster.FakeTime, "sockets": cluster.Sockets} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster.Run(t, mode, test)
		})
	}
}

package maintenance_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestClusterWideChangesSkipARetiredGroup(t *testing.T) {
	scaleTest(t, true, func(r *scaleRig) {
		r.retire()
		r.awaitWaits()
		for id := range r.g.Nodes {
			r.g.Stop(id)
		}
		var reached []string
		visit := func(addr string) error { reached = append(reached, addr); return nil }
		require.NoError(r, r.admin.EachUserStore(r.Context(), "", visit))
		require.NoError(r, r.admin.EachBroker(r.Context(), "", visit))
		require.Contains(r, reached, r.master("h"))
		require.NotContains(r, reached, r.g.Addr(0))
	})
}

package repair

import (
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/cluster"
)

// crashAfterSends cuts the master's power after ten acknowledged messages that its checkpoint does not cover.
func (g *group) crashAfterSends() {
	g.Helper()
	g.send(5)
	g.restart()
	checkpoint := g.Nodes[0].ReadFile("checkpoint")
	g.send(10)
	g.awaitEqual()
	g.Nodes[0].PowerCut(func() bool { return true })
	g.writeFile(0, "checkpoint", checkpoint)
}

func TestStaticMasterTakesItsDamagedTailFromAReplica(t *testing.T) {
	for name, spoil := range map[string]func(g *group){
		"bit":             func(g *group) { g.flipBody(0, g.sent[8]) },
		"bit in the last": func(g *group) { g.flipBody(0, g.sent[14]) },
		"zeros":           func(g *group) { g.zero(0, 8, 10) },
	} {
		t.Run(name, func(t *testing.T) {
			runStatic(t, 2, nil, func(g *group) {
				g.crashAfterSends()
				spoil(g)
				g.Start(0)
				g.settle()
				g.awaitEqual()
				g.requireDelivery(0)
				require.Len(g, g.events(0, "repaired"), 1)
			})
		})
	}
}

func TestStaticReplicaSavesWhatItsMasterLost(t *testing.T) {
	runStatic(t, 2, nil, func(g *group) {
		g.crashAfterSends()
		g.Stop(1)
		g.zero(0, 8, 10)
		g.Start(0)
		g.Start(1)
		g.settle()
		cluster.Wait(g, func() bool { return g.State(1).Appended == g.State(0).Appended })

		dir := path.Join(g.Nodes[1].Dir, "quorate-truncated")
		saved, err := g.disk(1).ReadDir(dir)
		require.NoError(g, err)
		require.Len(g, saved, 1)
		files, err := store.OpenFiles(g.disk(1), path.Join(dir, saved[0].Name), "")
		require.NoError(g, err)
		var bodies []string
		_, bad, err := files.Records(g.Context(), 0, func(r *message.Record) (bool, error) {
			bodies = append(bodies, string(r.Body))
			return true, nil
		})
		require.NoError(g, err)
		require.Empty(g, bad)
		require.Equal(g, g.sent[8:], bodies)
		require.NoError(g, files.Close())
	})
}

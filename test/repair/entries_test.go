package repair

import (
	"fmt"
	"path"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/condition"
	"github.com/quorate/quorate/test/cluster"
)

func (g *group) zeroEntries(id int, topic string, first, count int64) {
	g.Helper()
	const entryBytes = 20
	file := path.Join(g.Nodes[id].Dir, fmt.Sprintf("consumequeue/%s/0/%020d", topic, 0))
	require.NoError(g, g.disk(id).Corrupt(file, first*entryBytes, count*entryBytes, func(b []byte) { clear(b) }))
}

func TestALossIsAcceptedAlthoughItsQueueEntryIsDamaged(t *testing.T) {
	runStatic(t, 1, cluster.Keys{"brokerRole": "ASYNC_MASTER"}, func(g *group) {
		g.fill()
		g.flipBody(0, g.sent[10])
		g.zeroEntries(0, "T", 9, 3)
		cluster.Wait(g, func() bool { return len(g.consume(0)) == 10 })
		g.awaitConditions(0, condition.NoGoodCopy)
		lost := g.losses(0, g.losses(0, nil))
		require.Len(g, lost, 1)
		require.EqualValues(g, 10, lost[0].Queues[0].First)
		g.sent = slices.Delete(g.sent, 10, 11)
		g.requireDelivery(0)
		g.awaitConditions(0)
	})
}

func TestAQueueIsRebuiltAcrossTheLostRecordsOfAnother(t *testing.T) {
	runStatic(t, 1, cluster.Keys{"brokerRole": "ASYNC_MASTER"}, func(g *group) {
		var others []string
		for i := range 4 {
			others = append(others, fmt.Sprint("other ", i))
			g.store("U", others[i], "")
			g.send(5)
		}
		g.fill()
		g.zero(0, 6, 8)
		g.zeroEntries(0, "U", 1, 2)
		require.Len(g, g.consume(0), 6)
		cluster.Wait(g, func() bool { return slices.Equal(others, g.Bodies(0, "U")) })
		g.awaitConditions(0, condition.NoGoodCopy)
		g.losses(0, g.losses(0, nil))
		g.sent = slices.Delete(g.sent, 6, 9)
		g.requireDelivery(0)
		g.awaitConditions(0)
	})
}

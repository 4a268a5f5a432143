package repair

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/testkit/poptest"
	"github.com/quorate/quorate/test/cluster"
)

func TestAnOrderlyGroupHasNoLagAfterTheLossOfItsLastMessage(t *testing.T) {
	for _, received := range []int32{1, 2} {
		t.Run(fmt.Sprint(received, " received"), func(t *testing.T) {
			runStatic(t, 1, cluster.Keys{"brokerRole": "ASYNC_MASTER"}, func(g *group) {
				g.store("Fifo", "first", "")
				g.store("Fifo", "doomed", "")
				g.fill()
				fifo := g.consumer("fifo", "Fifo")
				fifo.Orderly = true
				popped, err := fifo.Pop(received, time.Second, time.Second)
				require.NoError(g, err)
				require.Len(g, popped, int(received))
				require.NoError(g, fifo.Ack(popped[0]))
				g.flipBody(0, "doomed")
				g.acceptWhatTheScrubFinds()
				cluster.Wait(g, func() bool {
					popped, err = fifo.Pop(1, time.Second, time.Second)
					require.NoError(g, err)
					require.Empty(g, poptest.Bodies(popped))
					return g.lag("fifo", "Fifo") == 0
				})
			})
		})
	}
}

func (g *group) lag(group, topic string) (lag int64) {
	g.Helper()
	stats, err := g.Admin().BrokerConsumeStats(g.Context(), g.Addr(0), group, topic)
	require.NoError(g, err)
	require.NotEmpty(g, stats.OffsetTable)
	for _, w := range stats.OffsetTable {
		lag += w.BrokerOffset - w.ConsumerOffset
	}
	return lag
}

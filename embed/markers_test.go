package embed_test

import (
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/protocol"
)

// awaitOffsetSync returns once a replica has copied the master's current consumer offsets. Call it once per test.
func (g *replicas) awaitOffsetSync(id int) {
	g.Helper()
	g.ok(g.ask(0, &protocol.UpdateConsumerOffsetRequest{ConsumerGroup: "marker", Topic: "T", CommitOffset: 1}, nil))
	require.Eventually(g, func() bool {
		return g.ask(id, &protocol.QueryConsumerOffsetRequest{ConsumerGroup: "marker", Topic: "T"}, nil).Ext.Get("offset") == "1"
	}, time.Minute, 20*time.Millisecond)
}

// awaitDelayLevels sends a marker through each of the first delay levels and waits for them. A level delivers in order,
// so any duplicate of an earlier message has arrived by then. Call it once per test.
func (g *replicas) awaitDelayLevels(levels int) {
	g.Helper()
	for level := 1; level <= levels; level++ {
		g.ok(g.sendTo(0, "Marker", "marker", delayed(level)))
	}
	require.Eventually(g, func() bool { return len(g.bodies(0, "Marker")) >= levels }, time.Minute, 20*time.Millisecond)
}

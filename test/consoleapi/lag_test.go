package consoleapi

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/protocol"
)

func TestGroupPageListsAReplicaGroupWithoutOffsets(t *testing.T) {
	n := startBrokers(t, nil, "a", "b")
	v := startConsole(t, n, console.ServerConfig{})
	v.ok("POST /topics", object{"name": "jobs", "type": "NORMAL", "queues": 1})
	v.ok("POST /groups", newGroup("workers"))
	_, err := adminOf(t, n).ResetQueue(t.Context(), n.Brokers()[0], "workers", "jobs", 0, 0, 0)
	require.NoError(t, err)
	other, err := adminOf(t, n).BrokerConsumeStats(t.Context(), n.Brokers()[1], "workers", "")
	require.NoError(t, err)
	require.NotContains(t, other.OffsetTable, protocol.MessageQueue{Topic: "jobs", BrokerName: "b"})
	require.ElementsMatch(t, []any{"a", "b"}, column(v.ok("GET /groups/workers", nil)["queues"], "broker"))
}

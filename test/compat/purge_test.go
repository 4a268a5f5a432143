package compat

import (
	"os/exec"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/stretchr/testify/require"
)

func TestPurgeLeavesAConsumerOnlyTheLaterMessages(t *testing.T) {
	needsProduct(t)
	t.Parallel()
	c := startQuorate(t, nil)
	createTopic(t, c, "Purged", 1)
	sendMany(t, c, "Purged", 40)
	out, err := exec.CommandContext(t.Context(), quorateBinary, "topic", "purge", "Purged", "--yes", "-n", c.nameServer).CombinedOutput() //nolint:gosec // our own binary
	require.NoError(t, err, "%s", out)
	later := sendMany(t, c, "Purged", 3)
	var received inbox
	startConsumer(t, c, "Purged", "*", collect(&received), consumer.WithGroupName(unique("purged")))
	eventually(t, "the later messages arrive", func() bool { return received.len() >= len(later) })
	require.ElementsMatch(t, later, received.bodies())
}

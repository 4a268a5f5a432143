package browser

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/test/process"
)

func TestTopicOnTwoReplicaGroups(t *testing.T) {
	t.Parallel()
	c, port := startStandalone(t, 1), freePort(t)
	c.createTopic(t, "orders", 2)
	second := c.quorate("boot success", []string{
		"brokerName=broker-b", "bindAddress=127.0.0.1", "brokerIP1=127.0.0.1", "brokerIP2=127.0.0.1", fmt.Sprint("listenPort=", port),
		fmt.Sprint("haListenPort=", port+1), "storePathRootDir=" + t.TempDir(), "mappedFileSizeCommitLog=16777216", "metricsPromExporterHost=127.0.0.1",
	}, "broker", "-n", c.nameServer)
	require.NoError(t, c.admin.PutTopic(t.Context(), process.Loopback(port), admin.NewTopic("orders"), ""))
	p := openConsole(t, c)
	p.task(t, "edit everywhere", func(p page) { editEverywhere(p, second) })
}

func editEverywhere(p page, second *process.Process) {
	p.visit("/topics/orders?tab=settings")
	p.counts("tbody tr", 2)
	p.click("Edit on all replica groups")
	p.sees(".banner", "^The replica groups have different settings These are the settings of broker-a")
	p.fill("Read queues", "12")
	p.fill("Write queues", "10")
	p.review("topic-edit-all")
	p.confirm("Save")
	p.sees("tr", "^broker-a .* 12 10 Yes Yes ")
	p.sees("tr", "^broker-b .* 12 10 Yes Yes ")

	second.Kill()
	p.visit("/topics/orders?tab=settings")
	p.click("Edit on all replica groups")
	p.fill("Write queues", "12")
	p.click("Save")
	p.sees("[role=alert]", "changed only on broker-a;.*broker-b")
	require.NotContains(p, eval[string](p.tab, "document.body.innerText"), "The change was applied")
	p.review("topic-edit-partial")
}

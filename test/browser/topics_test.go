package browser

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/client"
	"github.com/quorate/quorate/test/process"
)

func TestTopicOnTwoReplicaGroups(t *testing.T) {
	t.Parallel()
	c, port := startStandalone(t, 1), freePort(t)
	c.createTopic(t, "orders", 2)
	c.createTopic(t, "notes", 1)
	c.createTopic(t, "events", 1)
	second := c.quorate("boot success", []string{
		"brokerName=broker-b", "bindAddress=127.0.0.1", "brokerIP1=127.0.0.1", "brokerIP2=127.0.0.1", fmt.Sprint("listenPort=", port),
		fmt.Sprint("haListenPort=", port+1), "storePathRootDir=" + t.TempDir(), "mappedFileSizeCommitLog=16777216", "metricsPromExporterHost=127.0.0.1",
	}, "broker", "-n", c.nameServer)
	require.NoError(t, c.admin.PutTopic(t.Context(), process.Loopback(port), admin.NewTopic("orders"), ""))
	p := openConsole(t, c)
	p.task(t, "body filter", bodyFilter)
	p.task(t, "sizes", topicSizes)
	p.task(t, "edit everywhere", func(p page) { editEverywhere(p, second) })
}

func bodyFilter(p page) {
	send := func(body []byte) {
		p.send(p, client.Message{Topic: "notes", Keys: []string{"note"}, Body: body})
	}
	send([]byte("a <b>needle</b>"))
	send([]byte("hay"))
	p.awaitResponse(p, "/api/v1/messages?q=note", "hay")
	p.visit("/messages?q=note")
	p.counts(".messages tbody tr", 2)
	p.fill("Body contains", "<b>needle")
	p.click("Search")
	p.counts(".messages tbody tr", 1)
	p.sees(".messages tr", "a <b>needle</b>$")
	p.review("messages-body-search")

	for range 24 { // 72 MiB
		send(make([]byte, 3<<20))
	}
	p.awaitResponse(p, "/api/v1/topics/notes", `"messages":26`)
	p.visit("/topics/notes?body=hay")
	p.fill("Body contains", "<b>needle")
	p.click("Apply")
	p.until(`location.search.includes("needle")`)
	p.sees(".banner", "^The scan stopped at its limit")
	p.sees(".empty", "^No match so far")
	p.review("topic-body-limit")
	p.click("Older")
	p.sees(".messages tr", "a <b>needle</b>$")
	p.counts(".banner", 0)
	p.visit("/topics/notes?body=needle")
	p.reviewInChinese("topic-body-limit", ".banner", "^扫描已达到上限")
}

func topicSizes(p page) {
	for range 300 {
		p.send(p, client.Message{Topic: "events", Body: make([]byte, 1024)})
	}
	p.visit("/topics")
	p.sees("tr", `^events .* 300 3\d\d(\.\d)? KiB `)
	p.sees("tr", "^orders .* 0 0 B ")
	p.sees("small", "^Size counts one copy")
	p.review("topics-sizes")
	p.click("events")
	p.sees(".stats", `^Messages 300 Size 3\d\d(\.\d)? KiB `)
	p.sees("small", "^Size counts one copy")
	p.review("topic-size")
	p.reviewInChinese("topic-size", "small", "^大小按")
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

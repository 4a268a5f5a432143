package consoleapi

import (
	"fmt"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

func TestConsumerOffsetLeadsToTheNextMessage(t *testing.T) {
	t.Parallel()
	v := startConsole(t, startBrokers(t, nil, "a"), console.ServerConfig{})
	v.ok("POST /groups", newGroup("billing"))
	v.ok("POST /topics", object{"name": "orders", "queues": 1})
	for _, body := range []string{"consumed", "poison", "waiting"} {
		v.ok("POST /topics/orders/messages", object{"body": body})
	}
	v.await("GET /topics/orders", `"max":3`)
	v.ok("POST /groups/billing/reset", object{"topic": "orders", "offsets": []object{{"broker": "a", "queue": 0, "offset": 1}}})
	const next = "GET /topics/orders/next-message?"
	offset := column(v.ok("GET /groups/billing", nil)["queues"], "offset")[0]
	require.Equal(t, "poison", v.ok(fmt.Sprint(next, "broker=a&queue=0&offset=", offset), nil)["preview"])
	for _, missing := range []string{"broker=a&offset=3", "broker=a&offset=9223372036854775807", "broker=a&queue=1", "broker=b"} {
		v.expect(http.StatusNotFound, next+missing, nil)
	}
}

func TestTopicIsEditedOnAllItsReplicaGroups(t *testing.T) {
	t.Parallel()
	n := startBrokers(t, nil, "a", "b")
	last := startNodes(t, embed.Config{Brokers: []embed.Broker{{Name: "c", Memory: true, NameServers: n.NameServers()}}})
	v, a := startConsole(t, n, console.ServerConfig{}), adminOf(t, n)
	for _, addr := range []string{n.Brokers()[0], last.Brokers()[0]} {
		require.NoError(t, a.PutTopic(t.Context(), addr, admin.NewTopic("orders"), ""))
	}
	v.await("GET /topics/orders", `"route":\[\{"broker":"a".*\{"broker":"c"`)
	edit := func(queues int, broker string, all bool) object {
		return object{"broker": broker, "allBrokers": all, "readQueues": queues, "writeQueues": queues, "readable": true, "writable": true}
	}
	v.expect(http.StatusBadRequest, "PUT /topics/orders", edit(20, "", false))
	v.expect(http.StatusBadRequest, "PUT /topics/orders", edit(20, "a", true))

	v.ok("PUT /topics/orders", edit(20, "", true))
	require.Equal(t, []any{20.0, 20.0}, column(v.ok("GET /topics/orders", nil)["route"], "writeQueues"))
	_, err := a.TopicConfig(t.Context(), n.Brokers()[1], "orders")
	require.True(t, admin.Is(err, protocol.TopicNotExist), "the topic must not spread to b: %v", err)

	require.NoError(t, last.Stop())
	v.await("GET /topics/orders", `"source":"c","message":"[^"]*no longer registered`)
	require.Regexp(t, `changed only on a;.*missed c`, v.expect(http.StatusBadGateway, "PUT /topics/orders", edit(30, "", true))["detail"])
	require.Equal(t, []any{30.0}, column(v.ok("GET /topics/orders", nil)["route"], "writeQueues"))
}

func TestTopicSizeIsExact(t *testing.T) {
	t.Parallel()
	n := startBrokers(t, nil, "a", "b")
	v, a := startConsole(t, n, console.ServerConfig{}), adminOf(t, n)
	logEnds := func() (sum float64) {
		for _, addr := range n.Brokers() {
			state, err := a.HAState(t.Context(), addr)
			require.NoError(t, err)
			sum += float64(state.Appended)
		}
		return sum
	}
	// fill sends messages of growing size to each broker, and returns by how much the CommitLogs grew.
	fill := func(topic string, messages int) float64 {
		v.ok("POST /topics", object{"name": topic, "queues": 2})
		before := logEnds()
		for _, addr := range n.Brokers() {
			for i := range messages {
				_, err := a.SendToQueue(t.Context(), addr, protocol.MessageQueue{Topic: topic}, 0, nil, make([]byte, 1000+i))
				require.NoError(t, err)
			}
			require.Eventually(t, func() bool { // the console keeps the first size that it reads for a while
				stats, err := a.BrokerTopicStats(t.Context(), addr, topic)
				return err == nil && stats.OffsetTable[admin.SortedQueues(stats.OffsetTable)[0]].MaxOffset == int64(messages)
			}, time.Minute, 10*time.Millisecond)
		}
		return logEnds() - before
	}
	fill("empty", 0)
	long, short := fill("long", 1000), fill("short", 256)

	sizes := column(v.ok("GET /topics", nil)["items"], "size")
	require.Equal(t, object{"bytes": 0.0, "estimated": false}, sizes[0])
	require.Equal(t, object{"bytes": long, "estimated": false}, sizes[1])
	require.Equal(t, object{"bytes": short, "estimated": false}, sizes[2])
	require.Equal(t, sizes[2], v.ok("GET /topics/short", nil)["size"])
	require.Equal(t, []any{"long", "short", "empty"}, column(v.ok("GET /topics?sort=size", nil)["items"], "name"))
	require.Equal(t, []any{"empty"}, column(v.ok("GET /topics?sort=size&offset=2", nil)["items"], "name"))

	partial := startConsole(t, n, dialer(func(addr string) bool { return addr == n.Brokers()[1] }))
	require.NotEmpty(t, partial.ok("GET /topics?sort=size", nil)["notices"])
	require.NotContains(t, partial.ok("GET /topics/short", nil), "size", "a part of the size is not shown as the size")
	require.Equal(t, []any{nil, nil, nil}, column(partial.ok("GET /topics", nil)["items"], "size"))
}

func TestFewerReadQueuesNeedConsentWhileMessagesAreUnread(t *testing.T) {
	t.Parallel()
	n := startBrokers(t, nil, "a")
	v := startConsole(t, n, console.ServerConfig{})
	v.ok("POST /topics", object{"name": "orders", "queues": 2})
	send := &protocol.SendMessageRequestV2{ProducerGroup: "pg", Topic: "orders", QueueID: 1}
	rc := remoting.NewClient(remoting.ClientConfig{}, slog.New(slog.DiscardHandler))
	defer rc.Close()
	_, err := remoting.InvokeTyped(t.Context(), rc, n.Brokers()[0], send, []byte("unread"), nil)
	require.NoError(t, err)
	v.await("GET /topics/orders", `"max":1`)
	edit := object{"broker": "a", "readQueues": 1, "writeQueues": 1, "readable": true, "writable": true}
	require.Contains(t, v.expect(http.StatusBadGateway, "PUT /topics/orders", edit)["detail"], "would hide 1 unread message(s)")
	edit["hideUnread"] = true
	v.ok("PUT /topics/orders", edit)
	v.await("GET /topics/orders", `"readQueues":1`)
}

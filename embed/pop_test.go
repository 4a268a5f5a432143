package embed_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert" //nolint:depguard // require.EventuallyWithT takes an assert.CollectT
	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/internal/testkit/poptest"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

func popConsumer(t *testing.T, client *remoting.Client, addr string) poptest.Consumer {
	t.Helper()
	return poptest.Consumer{Group: "cg", Topic: "T", Broker: "g", Invoke: func(cmd *protocol.Command) (*protocol.Command, error) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		return client.Invoke(ctx, addr, cmd)
	}}
}

// mustPop requires the next messages to have these bodies, and hides them for an hour.
func mustPop(t *testing.T, c poptest.Consumer, bodies ...string) (all []poptest.Message) {
	t.Helper()
	for _, body := range bodies {
		got, err := c.Pop(1, time.Hour, time.Minute)
		require.NoError(t, err)
		require.Equal(t, []string{body}, poptest.Bodies(got))
		all = append(all, got...)
	}
	return all
}

// mustReturn ends a message's invisible time and requires its redelivery.
func mustReturn(t *testing.T, c poptest.Consumer, m poptest.Message) {
	t.Helper()
	_, err := c.Change(m, 0, false)
	require.NoError(t, err)
	require.NoError(t, c.Ack(mustPop(t, c, string(m.Body))...))
}

func TestPopSurvivesASwitchoverThroughProxyAndFormerMaster(t *testing.T) {
	t.Parallel()
	node, ctx := startWithProxy(t, pairBehindProxy("g")), t.Context()
	rc := remoting.NewClient(remoting.ClientConfig{Dial: node.Dial}, nil)
	defer func() { require.NoError(t, rc.Close()) }()
	a, proxy := admin.New(rc, node.Proxies()), node.Proxies()[0]
	request := func(req protocol.Request, body string) (response []byte) {
		require.EventuallyWithT(t, func(t *assert.CollectT) {
			var err error
			response, err = remoting.InvokeTyped(ctx, rc, proxy, req, []byte(body), nil)
			require.NoError(t, err)
		}, time.Minute, 20*time.Millisecond)
		return response
	}
	send := &protocol.SendMessageRequestV2{ProducerGroup: "p", Topic: "T", DefaultTopic: "TBW102", DefaultTopicQueueNums: 1}
	for _, body := range []string{"a", "b", "c"} {
		request(send, body)
	}
	request(&protocol.HeartbeatRequest{}, `{"clientID":"c","consumerDataSet":[{"groupName":"cg"}]}`)
	request(&protocol.SetMessageRequestModeRequest{}, `{"topic":"T","consumerGroup":"cg","mode":"POP"}`)
	proxied, orderly := popConsumer(t, rc, proxy), popConsumer(t, rc, proxy)
	orderly.Group, orderly.Orderly = "orderly", true
	m, blocking := mustPop(t, proxied, "a", "b", "c"), mustPop(t, orderly, "a")
	require.NoError(t, proxied.Ack(m[1]))

	info, err := a.Cluster(ctx)
	require.NoError(t, err)
	former := admin.Master(info.All()[0])
	require.Eventually(t, func() bool { _, err := a.Drain(ctx, former); return err == nil }, time.Minute, 50*time.Millisecond)
	request(send, "d")
	mustPop(t, proxied, "d")
	mustReturn(t, proxied, m[0])
	mustReturn(t, popConsumer(t, rc, former), m[2])
	_, err = proxied.Change(m[1], 0, false)
	var refused *protocol.Error
	require.ErrorAs(t, err, &refused)
	require.Equal(t, protocol.NoMessage, refused.Code)
	blocked, err := orderly.Pop(1, time.Hour, 0)
	require.NoError(t, err)
	require.Empty(t, blocked)
	mustReturn(t, orderly, blocking[0])
	require.Eventually(t, func() bool {
		query := `{"topic":"T","consumerGroup":"cg","clientId":"c","strategyName":"AVG"}`
		return strings.Contains(string(request(&protocol.QueryAssignmentRequest{}, query)), `"POP"`)
	}, time.Minute, 20*time.Millisecond)
}

func TestTruncatedPopSkipsNoMessage(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 2, map[string]string{"inSyncReplicas": "1", "passOnMillis": "0"}, map[string]string{"enableElectUncleanMaster": "true"})
	a := g.settled()
	b := 1 - a
	// A master can lose its short lease at any time here, so requests are repeated.
	pop := func(want string) {
		require.Eventually(t, func() bool {
			got, err := popConsumer(t, g.client, g.addrs[a]).Pop(32, 10*time.Second, time.Second)
			return err == nil && slices.Contains(poptest.Bodies(got), want)
		}, time.Minute, 20*time.Millisecond)
	}
	g.sendKeyed(a, "replicated")
	require.Eventually(t, func() bool { return strings.Contains(string(g.log(b)), "replicated") }, time.Minute, 20*time.Millisecond)
	g.halt(b)
	pop("replicated")
	g.halt(a)
	g.start(b)
	g.sendKeyed(b, "later")
	g.start(a)
	g.settled()
	g.halt(b)
	g.sendKeyed(a, "last")
	pop("replicated")
}

func TestEmptyReplicaReceivesMessagesInFlight(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, nil, map[int]map[string]string{0: {"brokerRole": "ASYNC_MASTER"}})
	g.stop(1)
	require.NoError(t, os.RemoveAll(g.dirs[1]))
	g.ok(g.sendTo(0, "T", "a", ""))
	m := mustPop(t, popConsumer(t, g.client, g.addrs[0]), "a")[0]
	for range 3 { // an empty replica would start at the last file
		g.ok(g.sendTo(0, "Filler", strings.Repeat("x", 500_000), ""))
	}
	g.start(1)
	g.awaitOffsetSync(1)
	g.equal()
	var refused *protocol.Error
	require.ErrorAs(t, popConsumer(t, g.client, g.addrs[1]).Ack(m), &refused)
	require.Equal(t, protocol.ServiceNotAvailable, refused.Code)
	g.stop(1)
	g.stop(0)
	g.keys[1] = g.keys[0]
	g.keys[1]["metricsPromExporterPort"] = fmt.Sprint(freePort(t))
	g.start(1)
	mustReturn(t, popConsumer(t, g.client, g.addrs[1]), m)
	_, text := httpGet(t, g.nodes[1].Metrics()[0], "/metrics")
	require.Regexp(t, `rocketmq_pop_revive_retry_messages_total\{[^}]*topic="T"[^}]*\} 1\n`, text)
	for _, direction := range []string{"in", "out"} {
		require.Regexp(t, `rocketmq_pop_revive_`+direction+`_message_total\{[^}]*revive_message_type="ACK",topic="%RETRY%cg_T"[^}]*\} 1\n`, text)
	}
}

func TestPopAckNeedsTheWriteQuorum(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, map[string]string{"inSyncReplicas": "2"}, nil)
	g.sendsBecome(protocol.Success)
	c := popConsumer(t, g.client, g.addrs[0])
	m, err := c.Pop(1, time.Hour, time.Minute)
	require.NoError(t, err)
	g.stop(1)
	g.set(0, "slaveTimeout=50")
	for range 2 { // the repeat finds the message acknowledged in memory
		require.Error(t, c.Ack(m...))
	}
	g.start(1)
	require.Eventually(t, func() bool { return c.Ack(m...) == nil }, time.Minute, 20*time.Millisecond)
}

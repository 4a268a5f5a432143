package embed_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert" //nolint:depguard // require.EventuallyWithT takes an assert.CollectT
	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

func timerIn(d time.Duration) string {
	return fmt.Sprintf("TIMER_DELAY_MS\x01%d\x02", d.Milliseconds())
}

// awaitTimers waits until a member lists so many pending timers.
func (g *replicas) awaitTimers(id, n int) {
	g.Helper()
	require.Eventually(g, func() bool {
		page, err := admin.New(g.client, nil).Timers(g.Context(), g.addrs[id], protocol.ListTimersRequest{Limit: 100})
		return err == nil && len(page.Timers) == n
	}, time.Minute, 20*time.Millisecond)
}

func TestReplicaThatJoinsLateGetsPendingTimers(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 3, map[string]string{"syncFromLastFile": "true", "mappedFileSizeCommitLog": "1048576"}, nil)
	master := g.settled()
	g.ok(g.sendTo(master, "T", "pending", timerIn(time.Hour)))
	g.ok(g.sendTo(master, "T", "delivered", timerIn(time.Millisecond)))
	for range 3 {
		g.ok(g.sendTo(master, "T", strings.Repeat("x", 500<<10), ""))
	}
	late := (master + 1) % 3
	g.halt(late)
	require.NoError(t, os.RemoveAll(g.dirs[late]))
	g.start(late)
	g.awaitTimers(late, 1)
}

func TestReplicaWithShorterRetentionKeepsTimers(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, map[string]string{"inSyncReplicas": "2"}, map[int]map[string]string{1: {"fileReservedTime": "0"}})
	g.both()
	g.ok(g.sendTo(0, "T", "pending", timerIn(time.Hour)))
	for range 3 {
		g.ok(g.sendTo(0, "T", strings.Repeat("x", 500<<10), ""))
	}
	require.Eventually(t, func() bool {
		g.ok(g.ask(1, &protocol.DeleteExpiredCommitLogRequest{}, nil))
		return g.runtime(1)["commitLogMinOffset"] == "1048576"
	}, time.Minute, 20*time.Millisecond)
	for _, addr := range g.addrs {
		require.Eventually(t, func() bool {
			page, err := admin.New(g.client, nil).Timers(t.Context(), addr, protocol.ListTimersRequest{Limit: 9})
			return err == nil && len(page.Timers) == 1 && page.Timers[0].Topic == "T" && page.Timers[0].CommitLogOffset > 1<<20
		}, time.Minute, 20*time.Millisecond)
	}
}

func TestActingMasterDeliversTimersToAnotherGroup(t *testing.T) {
	t.Parallel()
	ns := actingNameServer(t)
	g := newGroupAt(t, "g", ns, 1, actingKeys("enableRemoteEscape", "true"), nil)
	other := newGroupAt(t, "other", ns, 0, map[string]string{"brokerRole": "ASYNC_MASTER"}, nil)
	other.ok(other.sendTo(0, "Later", "creates the topic", ""))
	for delay := time.Second; ; delay *= 2 {
		g.both()
		began, body := time.Now(), delay.String()
		g.ok(g.sendTo(0, "Later", body, timerIn(delay)))
		g.both()
		g.stop(0)
		if time.Since(began) >= delay { // the master may have delivered it
			g.start(0)
			continue
		}
		require.Eventually(t, func() bool { return slices.Contains(other.bodies(0, "Later"), body) }, time.Minute, 20*time.Millisecond)
		require.GreaterOrEqual(t, time.Since(began), delay)
		g.awaitTimers(1, 0)
		g.start(0)
		g.both()
		g.ok(g.sendTo(0, "Later", "last", timerIn(time.Millisecond)))
		require.Eventually(t, func() bool { return slices.Contains(g.bodies(0, "Later"), "last") }, time.Minute, 20*time.Millisecond)
		require.NotContains(t, g.bodies(0, "Later"), body)
		return
	}
}

func TestTimersAreRecalledThroughProxyAndFormerMaster(t *testing.T) {
	t.Parallel()
	cfg := embed.Config{
		NameServers: []embed.NameServer{{}},
		Controllers: []embed.Controller{{Memory: true, Settings: map[string]string{"controllerLeaseDurationMillis": "60000", "controllerLeaseMarginMillis": "10000"}}},
		Proxies:     []embed.Proxy{{Settings: map[string]string{"proxyHoldMillis": "60000"}}},
	}
	for range 2 {
		cfg.Brokers = append(cfg.Brokers, embed.Broker{Name: "a", Memory: true, Settings: map[string]string{
			"enableControllerMode": "true", "inSyncReplicas": "2", "totalReplicas": "2", "slaveTimeout": "60000", "enableEarlyElection": "false",
			"recallMessageEnable": "true",
		}})
	}
	node, ctx := startWithProxy(t, cfg), t.Context()
	rc := remoting.NewClient(remoting.ClientConfig{Dial: node.Dial}, nil)
	defer func() { require.NoError(t, rc.Close()) }()
	a := admin.New(rc, node.Proxies())
	info, err := a.Cluster(ctx)
	require.NoError(t, err)
	former := admin.Master(info.All()[0])
	require.Eventually(t, func() bool { _, err := a.Drain(ctx, former); return err == nil }, time.Minute, 50*time.Millisecond)
	g := &replicas{T: t, client: rc, addrs: []string{node.Proxies()[0], former}}
	for via := range g.addrs {
		handle := g.ok(g.sendTo(via, "T", "x", timerIn(time.Hour))).Ext.Get("recallHandle")
		g.awaitTimers(1, 1)
		g.ok(g.ask(via, &protocol.RecallMessageRequest{Topic: "T", RecallHandle: handle}, nil))
		g.awaitTimers(1, 0)
	}
}

func TestTimerMetrics(t *testing.T) {
	g := newGroup(t, 0, map[string]string{"brokerRole": "ASYNC_MASTER", "metricsPromExporterPort": fmt.Sprint(freePort(t))}, nil)
	for _, delay := range []time.Duration{time.Millisecond, 2 * time.Hour, 2 * time.Hour} {
		g.ok(g.sendTo(0, "T", "x", timerIn(delay)))
	}
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		_, text := httpGet(t, g.nodes[0].Metrics()[0], "/metrics")
		for _, series := range []string{
			`timing_messages.*topic="T"} 2`, `timer_enqueue_total.*topic="T"} 3`, `timer_dequeue_total.*topic="T"} 1`, `timer_dequeue_lag.*} 0`,
			`timer_message_snapshot.*timer_bound_s="14400"} 2`, `delay_message_latency_seconds_bucket.*le="3600"} 1`,
		} {
			require.Regexp(c, "rocketmq_"+series+"\n", text)
		}
	}, time.Minute, 20*time.Millisecond)
}

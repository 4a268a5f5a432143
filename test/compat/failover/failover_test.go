//go:build failover

// Package failover measures outages as official clients with default settings see them. Run it with make bench-failover.
package failover

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	setup = flag.String("setup", "proxy", "proxy (beside the clients), secured (the same with a cluster key and ACL), proxies (a list of three), "+
		"vip (three behind keepalived), direct (Quorate without the proxy) or rocketmq")
	rounds   = flag.Int("rounds", 10, "rounds per fault")
	selected = flag.String("faults", "kill,freeze,partition,stop,host,stop-all-ack", "faults, separated by commas")
	rest     = flag.Duration("rest", 2*time.Second, "healthy time before each round")
	logs     = flag.String("logs", "", "existing `directory` that keeps the servers' logs")
)

type fault struct {
	name   string
	limit  outage // through the proxy
	inject func(t *testing.T, v view) (repair func())
	allAck bool
}

var faults = []fault{
	{name: "kill", limit: outage{3 * time.Second, 4 * time.Second, 0}, inject: kill},
	{name: "freeze", limit: outage{5 * time.Second, 6 * time.Second, 1}, inject: freeze},
	{name: "partition", limit: outage{5 * time.Second, 6 * time.Second, 1}, inject: partition},
	{name: "stop", limit: outage{500 * time.Millisecond, 2 * time.Second, 0}, inject: stop},
	{name: "host", limit: outage{8 * time.Second, 10 * time.Second, 2}, inject: loseHost},
	{name: "stop-all-ack", limit: outage{500 * time.Millisecond, 2 * time.Second, 0}, inject: stop, allAck: true},
}

func kill(_ *testing.T, v view) func() {
	v.master.kill()
	return v.master.start
}

func freeze(t *testing.T, v view) func() {
	require.NoError(t, v.master.servers[0].Signal(syscall.SIGSTOP))
	return func() { require.NoError(t, v.master.servers[0].Signal(syscall.SIGCONT)) }
}

func partition(_ *testing.T, v view) func() {
	v.master.disconnect()
	return v.master.connect
}

func stop(t *testing.T, v view) func() {
	require.NoError(t, v.master.servers[0].Stop(2*time.Minute))
	return v.master.start
}

// loseHost takes away the master, the leading Controller, a NameServer and, if proxies have hosts, the busiest proxy. As in a power
// failure, no connection is reset.
func loseHost(t *testing.T, v view) func() {
	lost := []*host{v.leader, v.master}
	if v.proxies != nil {
		lost = append(lost, busiest(t, v.proxies))
	}
	all := func(steps ...func(*host)) {
		for _, step := range steps {
			for _, h := range lost {
				step(h)
			}
		}
	}
	all((*host).disconnect, (*host).kill, (*host).dropVIP)
	return func() { all((*host).connect, (*host).start, (*host).awaitListening) }
}

// TestFailover fails on a lost, reordered or duplicated message, or a lost queue lock. A missed time limit is only reported.
func TestFailover(t *testing.T) {
	require.Contains(t, []string{"proxy", "secured", "proxies", "vip", "direct", "rocketmq"}, *setup, "-setup")
	require.Positive(t, *rounds, "-rounds")
	chosen := map[bool][]fault{}
	for name := range strings.SplitSeq(*selected, ",") {
		i := slices.IndexFunc(faults, func(f fault) bool { return f.name == name })
		require.GreaterOrEqual(t, i, 0, "unknown fault %q: choose from %s", name, flag.Lookup("faults").DefValue)
		chosen[faults[i].allAck] = append(chosen[faults[i].allAck], faults[i])
	}
	createBridge(t)
	table := []string{"| Fault | Client | Acknowledgement gap | Consumption gap | Failed sends per thread |", "|---|---|---|---|---|"}
	run := func(name string, faults []fault, settings map[string]string) {
		if len(faults) == 0 {
			return
		}
		t.Run(name, func(t *testing.T) {
			c := startCluster(t, settings)
			clients := c.startClients()
			c.awaitProgress(clients)
			began := time.Now()
			for _, f := range faults {
				table = append(table, c.measure(f, clients)...)
			}
			for _, h := range clients {
				c.audit(h, began)
			}
		})
	}
	run("quorum", chosen[false], nil)
	run("all-ack", chosen[true], map[string]string{"allAckInSyncStateSet": "true", "minInSyncReplicas": "2"})
	t.Logf("%s, worst of %d rounds:\n%s", *setup, *rounds, strings.Join(table, "\n"))
}

// measure returns a table row per client. A round includes the old master's return, which happens after all clients recovered.
func (c *cluster) measure(f fault, clients []*history) (rows []string) {
	worst := make([]outage, len(clients))
	for round := range *rounds {
		time.Sleep(*rest + time.Second*time.Duration(round)/time.Duration(*rounds)) // spreads the faults over a heartbeat interval
		group := fmt.Sprint(f.name, round)
		await(c.t, "a queue lock", func() bool { return c.lock(group, "owner") })
		before, began := c.awaitHealthy(), time.Now()
		repair := f.inject(c.t, before)
		await(c.t, "a new master", func() bool { v := c.view(); return v.master != nil && v.master != before.master })
		c.awaitProgress(clients)
		if proxied() && *setup != "proxies" { // otherwise, recovery can outlast the lock
			require.False(c.t, c.lock(group, "rival"), "the new master granted a held queue lock")
		}
		repair()
		before.master.awaitListening()
		after := c.awaitHealthy()
		c.awaitProgress(clients)
		line := fmt.Sprintf("%s %s %d, %s, epoch %d to %d", began.Format("15:04:05.000"), f.name, round+1, before.master.ip, before.epoch, after.epoch)
		for i, h := range clients {
			o, failure := h.outageSince(began)
			worst[i] = worst[i].worst(o)
			line += strings.TrimSpace(fmt.Sprintf("; %s: %s %.200s", h.client, o, failure))
		}
		c.t.Log(line)
	}
	for i, h := range clients {
		row := fmt.Sprintf("| %s | %s | %s |", f.name, h.client, worst[i])
		if proxied() && worst[i].worst(f.limit) != f.limit {
			row += " over the limit of " + f.limit.String()
		}
		rows = append(rows, row)
	}
	return rows
}

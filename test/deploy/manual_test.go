//go:build deploy

package deploy

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	scaling     = "docs/operations/scaling.md"
	maintenance = "docs/operations/maintenance.md"
)

// TestManualUnderLoad takes a secured cluster through the manual's procedures, while clients use ordered topics and timers and build up
// a backlog. Running clients keep the addresses that they got at the start.
func TestManualUnderLoad(t *testing.T) {
	t.Parallel()
	s := newSite(t, "mq1", "mq2", "mq3", "mq4", "mq5", "mq6", "mq7", "app")
	admin, clients := s.hosts["mq1"], newLoad(t, s.hosts["app"])
	admin.patience = 10 * time.Minute // for a roll or a retirement

	setup := shellBlocks(t, guide, "Three hosts with automatic failover")
	for _, h := range s.named("mq4 mq5 mq6 mq7") {
		h.sh(setup[0])
	}
	require.Contains(t, s.follow(setup...), "SEND_OK")
	commands := map[string]int{}
	for _, block := range setup[1:] {
		for _, h := range s.where(block) {
			commands[h.name] += strings.Count(block, "\n") - 1
		}
	}
	require.Equal(t, map[string]int{"mq1": 5, "mq2": 2, "mq3": 2}, commands, "commands from the installed package to the first message")

	_, password, _ := strings.Cut(s.follow(shellBlocks(t, guide, "Connect applications")...), "with password ")
	password = strings.Fields(password)[0]
	admin.sh(`for topic in payments reminders; do quorate topic create $topic --queues 2; done
		quorate topic create pickups --queues 2 --attributes +message.type=DELAY
		quorate topic create shipments --queues 2 --attributes +message.type=FIFO
		for group in audit notifier courier; do quorate group create $group; done
		quorate group create shipping --orderly
		quorate group reset audit --topic payments --to start --yes
		quorate acl rule set billing Pub,Sub Topic:payments Topic:reminders Topic:pickups Topic:shipments \
			Group:audit Group:notifier Group:courier Group:shipping`)
	const proxies = "mq1:8080;mq2:8080;mq3:8080"
	verifiedTLS := []string{
		"-Dtls.enable=true", "-Dtls.test.mode.enable=false", "-Dtls.client.authServer=true",
		"-Dtls.client.trustCertPath=" + admin.dir + "/quorate-cluster/admin/ca.crt",
	}
	clients.start("RemotingLoad", verifiedTLS, proxies, "billing", password, "live")
	clients.start("GrpcLoad", nil, "198.18.0.10:8081;198.18.0.11:8081;198.18.0.12:8081", "billing", password)
	clients.requireProgress("the start")
	clients.await("consumers do not start", func(key string, h *history) string {
		if strings.Contains(key, "ordered") && len(h.consumed) == 0 {
			return "nothing consumed"
		}
		return ""
	})

	step := func(page, heading string) string {
		began := time.Now()
		output := s.follow(shellBlocks(t, page, heading)...)
		clients.requireProgress(heading)
		t.Logf("%s, %s:\n%s", heading, time.Since(began).Round(time.Second), output)
		return output
	}
	step(scaling, "Add a replica group")

	fifo := admin.start("quorate", "topic", "spread", "shipments", "--yes")
	require.Regexp(t, `(?s)refuse.*broker-b`, step(scaling, "Spread a topic"))
	require.Zero(t, fifo.ExitCode())

	const processes = "cat /run/quorate-*.pid"
	survivors := func() (pids string) {
		for _, h := range s.named("mq1 mq2 mq4 mq5 mq6") {
			pids += h.sh(processes)
		}
		return pids
	}
	before := survivors()
	s.hosts["mq3"].sh("ip link set lan down; systemctl poweroff")
	require.NotContains(t, step(maintenance, "Replace a host"), "unreachable")

	key := admin.sh("cat quorate-cluster/admin/cluster.key")
	refusals := func() (total int) {
		for _, h := range clients.histories() {
			total += h.refusals
		}
		return total
	}
	refused := refusals()
	step(maintenance, "Rotate the cluster key")
	require.Equal(t, refused, refusals(), "sends failed during the key rotation")
	require.NotEqual(t, key, s.hosts["mq7"].sh("cat /etc/quorate/cluster.key"))
	require.Equal(t, before, survivors(), "servers were restarted")

	step(maintenance, "Restart or upgrade")
	step("docs/operations/quotas.md", "Limit a client")

	// The retirement waits for the backlog, and continues in the next call.
	out, retired := admin.try("quorate node retire broker-a --timeout 5s --yes")
	require.False(t, retired, out)
	require.Contains(t, out, "audit")
	// A new client gets the current list, as the manual says: the Java client can fail to start if it picks a dead address.
	clients.start("RemotingLoad", verifiedTLS, "mq1:8080;mq2:8080;mq7:8080", "billing", password, "backlog")
	clients.await("the backlog is not consumed", func(_ string, h *history) string {
		if len(h.consumed) == 0 {
			return "nothing consumed"
		}
		return ""
	})
	step(scaling, "Retire a replica group")
	require.NotContains(t, admin.sh("quorate cluster ls"), "broker-a")
	clients.requireDelivery()

	for _, h := range s.named("mq1 mq2 mq4 mq5 mq6 mq7") {
		require.NotContains(t, h.sh("grep -h component=audit /run/*.log || true"), "access denied", h.name)
	}

	admin.sh("quorate group reset audit --topic orders --to end --yes")
	step("docs/operations/offsets.md", "Reset offsets")
	step("docs/operations/contexts.md", "Address a cluster")
}

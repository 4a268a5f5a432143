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
	replacement = "docs/operations/replace.md"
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

	apps := startApplications(s, clients)
	step := func(page, heading string) string { return apps.during(heading, shellBlocks(t, page, heading)...) }
	step(scaling, "Add a replica group")

	fifo := admin.start("quorate", "topic", "spread", "shipments", "--yes")
	require.Regexp(t, `(?s)refuse.*broker-b`, step(scaling, "Spread a topic"))
	require.Zero(t, fifo.ExitCode())

	survivors := func() []string { return s.pids("mq1 mq2 mq4 mq5 mq6", "quorate-*") }
	before := survivors()
	s.hosts["mq3"].powerOff()
	require.NotContains(t, step(replacement, "Replace a host"), "unreachable")

	key := admin.sh("cat quorate-cluster/admin/cluster.key")
	refused := apps.refusals()
	step("docs/operations/rotate-key.md", "Rotate the cluster key")
	require.Equal(t, refused, apps.refusals(), "sends failed during the key rotation")
	require.NotEqual(t, key, s.hosts["mq7"].sh("cat /etc/quorate/cluster.key"))
	require.Equal(t, before, survivors(), "servers were restarted")

	step(maintenance, "Restart or upgrade")
	step("docs/operations/quotas.md", "Limit a client")

	// The retirement waits for the backlog, and continues in the next call.
	out, retired := admin.try("quorate cluster retire broker-a --timeout 5s --yes")
	require.False(t, retired, out)
	require.Contains(t, out, "audit")
	apps.consumeBacklog("mq1:8080;mq2:8080;mq7:8080")
	for _, block := range shellBlocks(t, "docs/operations/retire.md", "Retire a replica group") {
		apps.during("Retire a replica group", strings.Replace(block, "mq3", "mq7", 1))
	}
	require.NotContains(t, admin.sh("quorate cluster ls"), "broker-a")
	apps.requireDelivery()

	for _, h := range s.named("mq1 mq2 mq4 mq5 mq6 mq7") {
		require.NotContains(t, h.sh("journalctl -q | grep component=audit || true"), "access denied", h.name)
	}

	admin.sh("quorate group reset audit --topic orders --to end --yes")
	for _, block := range shellBlocks(t, "docs/operations/offsets.md", "Reset offsets") {
		apps.during("Reset offsets", strings.ReplaceAll(block, "billing", "audit"))
	}
	step("docs/operations/contexts.md", "Address a cluster")
}

package compat

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/javapeer"
	"github.com/quorate/quorate/test/process"
)

// allFeatures enables timers, recall, POP and SQL92 in either product.
func allFeatures() map[string]string {
	return map[string]string{"timerWheelEnable": "true", "recallMessageEnable": "true", "enablePropertyFilter": "true"}
}

// quorate runs a command against the cluster and returns its standard output.
func (c *cluster) quorate(t *testing.T, args ...string) []byte {
	t.Helper()
	out, err := process.Run(exec.CommandContext(t.Context(), quorateBinary, append(args, "-n", c.nameServer)...))
	require.NoError(t, err)
	return out
}

func TestJavaUsesTimersPOPAndSQLAcrossAFailover(t *testing.T) {
	needsProduct(t)
	t.Parallel()
	peer, dir := openJava(t, javapeer.V5), t.TempDir()
	require.NoError(t, peer.Compile(t.Context(), dir, "java/Features.java"))
	g := startControlledGroup(t, allFeatures())
	proxied := throughProxy(t, g.cluster, map[string]string{"proxyHoldMillis": "60000"})
	topics := []string{"Direct", "Proxied"}
	for _, topic := range topics {
		createTopic(t, g.cluster, topic, 1)
		g.quorate(t, "group", "set-mode", topic+"-pop", topic, "pop")
	}
	java, err := process.Start(peer.Spec(dir, "Features", []string{"-Drocketmq.client.rebalance.waitInterval=1000"},
		g.nameServer, topics[0], proxied.nameServer, topics[1]))
	require.NoError(t, err)
	t.Cleanup(java.Kill)
	await := func(lines ...string) {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		for _, topic := range topics {
			for _, line := range lines {
				require.NoError(t, java.WaitOutput(ctx, topic+" "+line), java.Output())
			}
		}
	}
	await("sent", "refused 23 invalid SQL92 expression at position 8", "consumed pull millis", "consumed pop millis")

	old := g.master(t)
	old.kill()
	eventually(t, "another master is elected", func() bool {
		v, _ := g.group(t, g.brokerName)
		g.broker = v.MasterAddress
		return g.broker != "" && g.broker != old.broker
	})
	require.NoError(t, os.WriteFile(filepath.Join(dir, "elected"), nil, 0o600))
	timers := []string{"seconds", "millis", "absolute", "pending"}
	var want []string
	for _, body := range append(timers, "retried", "after") {
		want = append(want, "consumed pull "+body, "consumed pop "+body)
	}
	await(want...)
	await("recalled true")

	require.Subset(t, want, regexp.MustCompile(`consumed .*`).FindAllString(java.Output(), -1), "early, recalled or unselected messages")
	for _, topic := range topics {
		var stored []string
		for _, m := range drainQueue(t, g.broker, topic, 0) {
			if slices.Contains(timers, string(m.Body)) {
				stored = append(stored, string(m.Body))
			}
		}
		require.ElementsMatch(t, timers, stored, "each timer is written once")
	}
	eventually(t, "the POP groups have acknowledged everything", func() bool {
		var groups []map[string]any
		require.NoError(t, json.Unmarshal(g.quorate(t, "group", "ls", "-o", "json"), &groups))
		return len(slices.DeleteFunc(groups, func(row map[string]any) bool {
			return !strings.HasSuffix(row["group"].(string), "-pop") || row["lag_messages"] != 0.0
		})) == len(topics)
	})
}

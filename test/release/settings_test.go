//go:build history

package release

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/client"
)

// The steps are those of "Rollback to 0.3" in docs/upgrading.md. The files alone would expire every closed CommitLog file.
func TestRollbackKeepsClusterSettings(t *testing.T) {
	t.Parallel()
	released := buildRelease(t, "bd15984")
	c := startCluster(t, current, "mappedFileSizeCommitLog=65536", "fileReservedTime=0", "deleteWhen=never", "diskMaxUsedSpaceRatio=95")
	brokers := c.servers[len(c.servers)-3:]
	config := func(words ...string) []string {
		return slices.Concat([]string{"cluster", "config"}, words, []string{"-n", c.servers[0].addr})
	}
	run(t, "", current.binary, config("set", "fileReservedTime=168", "traceTopicEnable=true", "masterBalanceDelayMillis=300000")...)
	c.createTopic("Orders")
	var sent []string
	for i := range 60 {
		sent = append(sent, fmt.Sprintf("%-3000d", i))
		eventually(t, func() error { return c.send(&client.Message{Topic: "Orders", Body: []byte(sent[i])}) })
	}

	lines := run(t, "", current.binary, config("get")...)
	for _, s := range brokers {
		file := filepath.Join(s.dir, "server.conf")
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(file, append(text, "\n"+lines...), 0o600))
	}
	replace := func(s *server, b build) {
		require.NoError(t, s.Stop(time.Minute))
		s.start(t, b)
		c.awaitSyncStateSet(3)
	}
	for i, s := range slices.Backward(c.servers) {
		replace(s, released)
		if i == len(c.servers)-1 {
			out, err := exec.CommandContext(t.Context(), current.binary, config("set", "traceOn=false")...).CombinedOutput()
			require.Error(t, err, "a broker of 0.3 cannot take a setting")
			require.Contains(t, string(out), s.addr)
		}
	}
	for _, s := range brokers {
		text, err := c.admin.BrokerConfig(t.Context(), s.addr)
		require.NoError(t, err)
		require.Equal(t, "true", admin.ParseConfig(text)["traceTopicEnable"])
		require.NoError(t, c.admin.Clean(t.Context(), s.addr, admin.ExpiredCommitLog))
	}
	require.Subset(t, c.bodiesThrough("Orders", sent[len(sent)-1]), sent)

	traceOn := func() string {
		replace(brokers[0], current) // beside NameServers and Controllers of 0.3
		text, err := c.admin.BrokerConfig(t.Context(), brokers[0].addr)
		require.NoError(t, err)
		return admin.ParseConfig(text)["traceOn"]
	}
	require.Equal(t, "false", traceOn(), "without the last step, the cluster settings return")
	replace(brokers[0], released)
	run(t, "", current.binary, "kv", "delete", "QUORATE_CONFIG", "DefaultCluster", "-n", c.servers[0].addr)
	require.NoError(t, os.Remove(filepath.Join(brokers[0].dir, "store", "config", "clusterConfig.json")))
	require.Equal(t, "true", traceOn())
}

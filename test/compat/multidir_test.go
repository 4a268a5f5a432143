package compat

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/javapeer"
)

// RocketMQ, Quorate and RocketMQ again run on one store in two directories, with the same broker.conf lines. Each time the
// Java client consumes all earlier messages and sends more.
func TestStoreInTwoDirectoriesMigratesAndRollsBack(t *testing.T) {
	needsProduct(t)
	t.Parallel()
	peer, ns, dir := openJava(t, javapeer.V5), startNameServer(t), t.TempDir()
	require.NoError(t, peer.Compile(t.Context(), t.TempDir(), "java/Relay.java"))
	set := map[string]string{
		"storePathCommitLog": dir + "/disk1," + dir + "/disk2", "diskMaxUsedSpaceRatio": "88", "bindAddress": "127.0.0.1",
		"fileReservedTime": "120 # five days", "flushDiskType": "SYNC_FLUSH # orders", "slaveReadEnable": "false # prod",
		"timerWheelEnable": "true", // RocketMQ's default
	}
	const perBroker = 100
	var sent []string
	used := map[string]int{}
	relay := func(end func()) {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		out, err := peer.Run(ctx, t.TempDir(), "Relay", nil, "", ns.nameServer, "Relayed", strconv.Itoa(len(sent)), strconv.Itoa(perBroker))
		require.NoError(t, err, out)
		lines := map[string][]string{}
		for line := range strings.Lines(out) {
			verb, rest, _ := strings.Cut(line, " ")
			lines[verb] = append(lines[verb], rest)
		}
		require.ElementsMatch(t, sent, lines["consumed"])
		require.Len(t, lines["sent"], perBroker)
		sent = append(sent, lines["sent"]...)
		end()
		for _, disk := range []string{"disk1", "disk2"} {
			files, err := os.ReadDir(filepath.Join(dir, disk))
			require.NoError(t, err)
			require.Greater(t, len(files), used[disk], "new files in %s", disk)
			used[disk] = len(files)
		}
	}
	java := startJavaBroker(t, peer, ns.nameServer, dir, set)
	createTopic(t, java, "Relayed", 2)
	relay(java.stop)

	ours := startOurBroker(t, ns.nameServer, dir, set)
	waitRegistered(t, ns.nameServer, ours.brokerName)
	stats, err := invoke(t.Context(), ours.broker, 28, nil, nil)
	require.NoError(t, err)
	require.Contains(t, string(stats.Body), `"commitLogDiskRatio_`+dir+`/disk2"`)
	relay(ours.stop)

	relay(startJavaBroker(t, peer, ns.nameServer, dir, set).kill)
}

package compat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/javapeer"
	"github.com/quorate/quorate/test/seaweed"
)

// The fields of a "sent" line of java/Archived.java.
const sentKey, sentMillis, sentUniqueID, sentOffsetID = 0, 1, 2, 3

func TestArchiveAndBackupOutliveEveryDisk(t *testing.T) {
	needsProduct(t)
	t.Parallel()
	g, began := startTieredGroup(t), time.Now()
	step := func(done string) {
		t.Logf("%s: %v", done, time.Since(began).Round(100*time.Millisecond))
		began = time.Now()
	}
	g.quorate(t, "topic", "create", "orders", "--queues", "4", "--retention", "30d")
	sent := g.runJava("send old-", 600).lines("sent")
	require.Len(t, sent, 600)
	g.expire()
	step("archive")
	g.find(sent[1], "key", "unique", "offset") // an offset id names the broker that stored the message
	g.consumeAcrossAFailover(sent)
	g.find(sent[300], "key", "unique")
	step("failover")
	g.receiveOverGRPC(sent)
	step("gRPC")
	g.drill()
	step("drill")

	backedUp := g.destroyUnderLoadAndRestore()
	require.Equal(t, len(sent), g.committed("billing"), "consumer offsets")
	g.awaitConsumed(g.startJava("consume restored", math.MaxInt32, "none"), slices.Concat(sent, backedUp))
	g.runJava("send new-", 10)
	awaitUploads(t, g.cluster)
	g.sh("", "quorate backup verify "+confOf(g.members[1]))
	step("restore")
	g.requireSecretHidden()
}

func TestATopicThatWasDeletedByMistakeComesBack(t *testing.T) {
	needsProduct(t)
	t.Parallel()
	g := startTieredGroup(t)
	g.quorate(t, "topic", "create", "orders", "--queues", "4", "--retention", "30d")
	g.quorate(t, "topic", "create", "payments", "--queues", "2", "--retention", "30d")
	sent := g.runJava("send old-", 300).lines("sent")
	g.expire()
	sent = append(sent, g.runJava("send new-", 20).lines("sent")...)
	awaitUploads(t, g.cluster)
	var before time.Time
	laterPoints := func(since time.Time) (n int) {
		var rows []struct {
			BackupTime   int64
			RestorePoint bool
		}
		require.NoError(t, json.Unmarshal([]byte(g.sh("", "quorate backup ls -o json 2>/dev/null "+confOf(g.members[0]))), &rows))
		for _, p := range rows {
			if p.RestorePoint && p.BackupTime > since.UnixMilli() {
				n, before = n+1, cmp.Or(before, time.UnixMilli(p.BackupTime))
			}
		}
		return n
	}
	others, since := 0, time.Now()
	sendUntil := func(points int) {
		eventually(t, "restore points are stored", func() bool {
			g.quorate(t, "msg", "send", "payments", fmt.Sprint("other-", others, "-"))
			others++
			return laterPoints(since) >= points
		})
	}
	sendUntil(1)
	running := g.startJava("consume billing", math.MaxInt32, "none")
	g.awaitConsumed(running, g.runJava("send late-", 100).lines("sent")) // its offsets are now beyond the restore point
	g.quorate(t, "topic", "delete", "orders", "--yes")
	g.expire()
	since = time.Now()
	sendUntil(2) // they stand for two hours

	steps := manualBlocks(t, "Bring back a deleted topic", "sh", 3)
	local := func(step string) string { return localize(t, step, "/etc/quorate/broker.conf", confOf(g.members[0])) }
	require.Contains(t, g.sh("", local(steps[0])), before.Format("2006-01-02 15:04:05.000"))
	at := strconv.FormatInt(before.UnixMilli(), 10)
	require.Contains(t, g.sh("", localize(t, local(steps[1]), "-2h", at)), "would send 320 messages")
	require.Contains(t, g.sh("", localize(t, local(steps[2]), "-2h", at)), "sent 320 messages")
	g.awaitConsumed(g.startJava("consume restored", math.MaxInt32, "none"), sent)
	g.awaitConsumed(running, g.runJava("send after-", 40).lines("sent"))
	g.find(sent[1], "key")
	kept := g.sh("", "quorate msg tail payments --from start --follow=false")
	for i := range others {
		require.Contains(t, kept, fmt.Sprint("other-", i, "-"))
	}
	require.Regexp(t, `broker-a +ok`, g.sh("", "quorate backup status"))
}

func confOf(broker *cluster) string { return filepath.Join(filepath.Dir(broker.store), "broker.conf") }

func (g *tieredGroup) find(sent []string, kinds ...string) {
	args, want := []any{"find"}, [][]string{}
	for _, kind := range kinds {
		args = append(args, kind, sent[map[string]int{"key": sentKey, "unique": sentUniqueID, "offset": sentOffsetID}[kind]])
		want = append(want, []string{kind, sent[sentKey]})
	}
	require.Equal(g.t, want, g.runJava(args...).lines("found"))
}

func (g *tieredGroup) awaitConsumed(consumer *javaClient, sent [][]string) {
	g.t.Helper()
	eventually(g.t, "every message is consumed", func() bool {
		consumed := map[string]bool{}
		for _, line := range consumer.lines("consumed") {
			consumed[line[0]] = true
		}
		return !slices.ContainsFunc(sent, func(line []string) bool { return !consumed[line[sentKey]] })
	})
}

// consumeAcrossAFailover kills the master while a consumer is at the start of the topic. No other member ever had those files.
func (g *tieredGroup) consumeAcrossAFailover(sent [][]string) {
	t, old := g.t, slices.Index(g.members, g.master(g.t))
	for i := range g.members {
		if i != old {
			g.replace(i)
			eventually(t, "the new replica is in sync", func() bool { return g.inSync(g.members[i]) })
			require.Positive(t, g.statistic(g.members[i].broker, "commitLogMinOffset"))
		}
	}
	const pause = 100
	last := sent[len(sent)-1][sentKey]
	consumer := g.startJava("consume billing", pause, last)
	consumer.awaitLines("consumed", pause)
	g.members[old].kill()
	g.awaitMaster(g.members[old].broker)
	require.NoError(t, os.WriteFile(filepath.Join(consumer.dir, "resume"), nil, 0o600))
	g.replace(old)
	g.awaitConsumed(consumer, sent)

	// If the broker refuses a send-back, the client sends a copy, which is born later.
	consumer.awaitLines("consumed "+last+" 1", 1)
	require.Equal(t, consumer.lines("consumed " + last + " 0")[0], consumer.lines("consumed " + last + " 1")[0])
	eventually(t, "the offsets are committed", func() bool { return g.committed("billing") == len(sent) })
	consumer.Kill()
	g.broker = g.master(t).broker
}

func (g *tieredGroup) receiveOverGRPC(sent [][]string) {
	g.sh("", "quorate group create audit; quorate group reset audit --topic orders --to start --yes")
	proxy := startGRPCProxy(g.t, g.nameServer)
	defer proxy.Kill()
	g.t.Run("gRPC", func(t *testing.T) { // ends the client
		var received lineLog
		newSDKRig(t, g.cluster, proxy.endpoint).poll("audit", sdkFilters{"orders": rmq.SUB_ALL}, time.Minute, func(m *rmq.MessageView) bool {
			received.add(strings.TrimSpace(string(m.GetBody())))
			return true
		})
		eventually(t, "every message is received", func() bool {
			keys := received.all()
			return !slices.ContainsFunc(sent, func(line []string) bool { return !slices.Contains(keys, line[sentKey]) })
		})
	})
}

// drill follows the manual beside the running group, which keeps its bucket.
func (g *tieredGroup) drill() {
	t := g.t
	step := localize(t, manualBlocks(t, "Run a restore drill", "sh", 1)[0], "/etc/quorate/broker.conf", confOf(g.members[0]))
	require.Regexp(t, `(?s)nothing is missing.*orders +4 +600 `, g.sh("", localize(t, step, "/var/tmp", t.TempDir())))

	require.Equal(t, ok, sendRaw(t, g.broker, "after the drill"))
	awaitUploads(t, g.cluster)
}

// destroyUnderLoadAndRestore returns the messages of the load that were acknowledged before the backup time.
func (g *tieredGroup) destroyUnderLoadAndRestore() (backedUp [][]string) {
	t, producer := g.t, g.startJava("send live-", math.MaxInt32)
	producer.awaitLines("sent", 100)
	reported := awaitUploads(t, g.cluster)
	producer.awaitLines("sent", len(producer.lines("sent"))+10)
	for _, m := range g.members {
		m.kill()
	}
	producer.Kill()
	for _, m := range g.members {
		require.NoError(t, os.RemoveAll(m.store))
	}

	steps := manualBlocks(t, "Restore a replica group", "sh", 3)
	g.sh("", localize(t, steps[0], "mq1:9877", g.addrs[0]))
	printed := g.sh("", localize(t, steps[1], "/etc/quorate/broker.conf", confOf(g.members[0])))
	g.members[0].start(t.Context())
	g.awaitMaster("")
	for _, m := range g.members[1:] {
		m.start(t.Context())
	}
	g.broker = g.master(t).broker
	require.Regexp(t, `broker-a +ok`, g.sh("", steps[2]))

	restored, err := time.Parse(time.RFC3339, regexp.MustCompile(`backup time +(\S+)`).FindStringSubmatch(printed)[1])
	require.NoError(t, err)
	sent := producer.lines("sent")
	for _, line := range sent {
		at, err := strconv.ParseInt(line[sentMillis], 10, 64)
		require.NoError(t, err)
		if at < max(reported, restored.UnixMilli()) {
			backedUp = append(backedUp, line)
		}
	}
	require.GreaterOrEqual(t, len(backedUp), 100)
	t.Logf("%d of %d messages were acknowledged before the backup time", len(backedUp), len(sent))
	return backedUp
}

func (g *tieredGroup) requireSecretHidden() {
	const getBrokerConfig = 26
	for _, m := range g.members {
		a, err := invoke(g.t.Context(), m.broker, getBrokerConfig, nil, nil)
		require.NoError(g.t, err)
		require.Contains(g.t, string(a.Body), "tieredStoreUrl")
		g.printed.Write(a.Body)
	}
	for _, b := range g.brokers {
		g.printed.WriteString(b.output())
	}
	require.Contains(g.t, g.printed.String(), "writing to tiered storage")
	for line := range strings.Lines(g.printed.String()) {
		require.NotContains(g.t, line, seaweed.SecretKey)
		require.NotContains(g.t, line, seaweed.AccessKey)
	}
}

func TestRocketMQOpensAStoreThatHadATier(t *testing.T) {
	needsProduct(t)
	t.Parallel()
	peer, ns, dir := openJava(t, javapeer.V5), startNameServer(t), t.TempDir()
	ours := startOurBroker(t, ns.nameServer, dir, map[string]string{
		"bindAddress": "127.0.0.1", "tieredStoreUrl": "file://" + t.TempDir(), "tieredStoreBackupIntervalMillis": "200",
	})
	waitRegistered(t, ns.nameServer, ours.brokerName)
	want := filled(t, ours)
	awaitUploads(t, ours)
	ours.stop()
	require.DirExists(t, filepath.Join(ours.store, "consumequeue", "rmq_sys_tier"), "records of the catalog")
	java := startJavaBroker(t, peer, ns.nameServer, dir, nil)
	compareContents(t, want, java)
	requireAlive(t, java)
}

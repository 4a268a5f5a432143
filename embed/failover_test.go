package embed_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// controlled is a broker group whose roles a group of Controllers gives; members begin at 0, their ids at 1. By default leases and
// connections outlive a pause of some seconds, as there are on a busy machine.
type controlled struct {
	*replicas
	controllers *embed.Node
	acked       map[string]bool
}

func newControlled(t *testing.T, controllers, n int, keys, theirs map[string]string) *controlled {
	t.Helper()
	return newControlledOn(t, nil, controllers, n, keys, theirs)
}

// newControlledOn gives each member the disk of its index, if there are any.
func newControlledOn(t *testing.T, disks []*stallable, controllers, n int, keys, theirs map[string]string) *controlled {
	t.Helper()
	g := &controlled{replicas: &replicas{T: t, name: "g", client: remoting.NewClient(remoting.ClientConfig{ConnectTimeout: time.Minute}, slog.New(slog.DiscardHandler)), disks: disks}, acked: map[string]bool{}}
	t.Cleanup(func() { require.NoError(t, g.client.Close()) })
	g.namesrv = g.run(embed.Config{NameServers: []embed.NameServer{{}}})
	cfg := embed.Config{}
	for range controllers {
		k := map[string]string{
			"controllerLeaseDurationMillis": "10000", "controllerLeaseMarginMillis": "2000", "controllerRaftElectionTimeoutMillis": "1000",
		}
		maps.Copy(k, theirs)
		cfg.Controllers = append(cfg.Controllers, embed.Controller{Memory: true, Settings: k})
	}
	g.controllers = g.run(cfg)
	for i := range n {
		k := map[string]string{
			"enableControllerMode": "true", "controllerAddr": strings.Join(g.controllers.Controllers(), ";"), "brokerId": "-1", "brokerRole": "SLAVE",
			"mappedFileSizeCommitLog": "1048576", "flushDiskType": "SYNC_FLUSH", "inSyncReplicas": "2", "minInSyncReplicas": "1",
			"haSendHeartbeatInterval": "5000", "slaveTimeout": "10000", "syncFlushTimeout": "60000", "brokerHeartbeatInterval": "200",
			"checkSyncStateSetPeriod": "200", "haMaxTimeSlaveNotCatchup": "5000", "syncBrokerMetadataPeriod": "300", "earlyElectionSilenceMillis": "10000",
		}
		maps.Copy(k, keys)
		if _, metrics := k["metricsPromExporterPort"]; metrics { // each broker needs its own
			k["metricsPromExporterPort"] = strconv.Itoa(freePort(t))
		}
		g.keys, g.dirs = append(g.keys, k), append(g.dirs, t.TempDir())
		g.nodes, g.addrs = append(g.nodes, nil), append(g.addrs, "")
		g.start(i)
	}
	return g
}

// sendSomewhere sends as a client does that tries the next broker, and returns who acknowledged. What was acknowledged is
// remembered.
func (g *controlled) sendSomewhere(body string) int {
	g.Helper()
	by, answer := -1, (*protocol.Command)(nil)
	require.Eventually(g, func() bool {
		for id, node := range g.nodes {
			if node == nil {
				continue
			}
			answer = g.sendTo(id, "T", body, "")
			if answer.Code == int32(protocol.Success) {
				by = id
				return true
			}
		}
		return false
	}, time.Minute, 50*time.Millisecond, "nobody takes a message")
	g.acked[body] = true
	require.Equal(g, "replicated", answer.Ext.Get("durability"))
	return by
}

func (g *controlled) halt(id int) {
	g.Helper()
	g.stop(id)
	g.nodes[id] = nil
}

// keepsAll checks that the log of a member has everything that was acknowledged.
func (g *controlled) keepsAll(id int) {
	g.Helper()
	log := g.log(id)
	for body := range g.acked {
		require.True(g, bytes.Contains(log, []byte(body)), "%s was acknowledged and member %d does not have it", body, id)
	}
}

// A group under a Controller elects a master, which writes under a lease; when it stops, another goes on with everything
// that was acknowledged, and the old one comes back as a replica whose log is the new master's.
func TestAControlledGroupFailsOverWithEverythingAcknowledged(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 3, 3, nil, nil)
	first := g.sendSomewhere("before-0")
	for i := 1; i < 20; i++ {
		g.sendSomewhere(fmt.Sprintf("before-%d", i))
	}
	g.halt(first)
	second := g.sendSomewhere("between-0")
	require.NotEqual(t, first, second)
	g.keepsAll(second)
	for i := 1; i < 20; i++ {
		g.sendSomewhere(fmt.Sprintf("between-%d", i))
	}
	g.start(first)
	require.Eventually(t, func() bool {
		g.sendSomewhere("after")
		return bytes.Equal(g.log(first), g.log(second))
	}, time.Minute, 200*time.Millisecond, "the old master never has the new one's log")
	g.keepsAll(first)

	g.halt(second)
	third := g.sendSomewhere("last")
	require.NotEqual(t, second, third)
	g.keepsAll(third)
}

// A topic that a first send made is there under the next master, however soon that follows: replicas ask for topics every 3 s.
func TestATopicSurvivesAMasterThatGoesRightAfterItsFirstMessage(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 3, nil, nil)
	for i := range 3 {
		first := g.settled()
		topic := fmt.Sprintf("New-%d", i)
		answer := g.ok(g.sendTo(first, topic, "x", ""))
		queue, err := strconv.ParseInt(answer.Ext.Get("queueId"), 10, 32)
		require.NoError(t, err)
		g.halt(first)
		second := g.leader()
		require.Eventually(t, func() bool {
			answer = g.ask(second, &protocol.PullMessageRequest{
				ConsumerGroup: "cg", Topic: topic, QueueID: int32(queue), MaxMsgNums: 32, SysFlag: 4, Subscription: "*", ExpressionType: "TAG",
			}, nil)
			return answer.Code == int32(protocol.Success)
		}, time.Minute, 50*time.Millisecond, "%s is not read at the new master: %v", topic, answer)
		g.start(first)
	}
}

// CASES 58: a store that RocketMQ wrote may have names that no client may make, as those of POP's retry topics. They are copied like
// others, and one that cannot be keeps no replica out of the sync-state set.
func TestTopicsWithNamesOfBrokersAreCopied(t *testing.T) {
	t.Parallel()
	const retry = "%RETRY%cg+T"
	g := newControlled(t, 1, 2, map[string]string{"slaveReadEnable": "true"}, nil)
	first := g.settled()
	second := 1 - first
	g.halt(second)
	g.halt(first)
	file := filepath.Join(g.dirs[first], "config", "topics.json")
	table, err := os.ReadFile(file)
	require.NoError(t, err)
	const begin, topic = `"topicConfigTable":{`, `%q:{"perm":6,"readQueueNums":1,"writeQueueNums":1},`
	require.Contains(t, string(table), begin)
	table = bytes.Replace(table, []byte(begin), fmt.Appendf(nil, begin+topic+topic, retry, "../../T"), 1)
	require.NoError(t, os.WriteFile(file, table, 0o600))
	g.start(first)
	require.Equal(t, first, g.leader())
	g.start(second)
	require.Equal(t, first, g.settled(), "with the replica in the set")
	g.ok(g.sendTo(first, retry, "x", ""))
	g.ok(g.ask(second, &protocol.GetTopicConfigRequest{Topic: retry}, nil))
	require.Eventually(t, func() bool { return slices.Equal([]string{"x"}, g.bodies(second, retry)) }, time.Minute, 20*time.Millisecond)
	g.halt(first)
	require.Equal(t, second, g.leader())
	a := admin.New(g.client, g.namesrv.NameServers())
	require.Eventually(t, func() bool {
		route, err := a.Route(t.Context(), retry)
		return err == nil && len(route.BrokerDatas) == 1 && route.BrokerDatas[0].BrokerAddrs[0] == g.addrs[second]
	}, time.Minute, 20*time.Millisecond, "clients find it")
}

// Behaviours 36 and 40: without Controllers nobody may write, and the promise is not weakened: writes end with the lease.
func TestWithoutControllersWritesEndWithTheLease(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 2, nil, nil)
	master := g.sendSomewhere("x")
	require.NoError(t, g.controllers.Stop())
	refused := time.Now()
	require.Eventually(t, func() bool {
		answer := g.sendTo(master, "T", "y", "")
		if answer.Code == int32(protocol.Success) {
			refused = time.Now()
			return false
		}
		require.Equal(t, protocol.ServiceNotAvailable, protocol.ResponseCode(answer.Code), "%s", answer.Remark)
		return time.Since(refused) > 2*time.Second
	}, time.Minute, 50*time.Millisecond)
}

// Behaviour 43: a master that stops gives its lease back, and nobody waits for its end, which here is minutes away.
func TestAMasterThatStopsHandsOver(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 3, nil, map[string]string{"controllerLeaseDurationMillis": "300000", "controllerLeaseMarginMillis": "60000"})
	for i := range 5 {
		first := g.sendSomewhere(fmt.Sprintf("m-%d", i))
		g.halt(first)
		second := g.sendSomewhere(fmt.Sprintf("n-%d", i))
		g.keepsAll(second)
		g.start(first)
		require.Eventually(t, func() bool { return bytes.Equal(g.log(first), g.log(second)) }, time.Minute, 20*time.Millisecond)
	}
}

// A master that is stopped right after its election, while its sync-state set is itself alone, waits until a replica has
// entered: else nobody could be elected before it comes back.
func TestAMasterThatStopsAtOnceHasASuccessor(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 3, nil, nil)
	g.sendSomewhere("x")
	for i := range 3 {
		first := g.settled()
		g.halt(first)
		second := g.leader()
		g.halt(second)
		third := 3 - first - second
		require.Equal(t, third, g.leader(), "the last one is not elected without those who stopped")
		g.start(first)
		g.start(second)
		g.sendSomewhere(fmt.Sprintf("y-%d", i))
		g.keepsAll(third)
	}
}

// leader waits until a member is master under an epoch of its own, with or without the replicas that a send needs.
func (g *controlled) leader() (master int) {
	g.Helper()
	require.Eventually(g, func() bool {
		for id, node := range g.nodes {
			if node != nil && slices.Contains([]string{"", protocol.LacksReplicas, protocol.LacksLease}, g.state(id).Lacks) {
				master = id
				return true
			}
		}
		return false
	}, time.Minute, time.Millisecond, "nobody is master")
	return master
}

// An asynchronous learner copies the log and is never master: not as the first broker of its group, and not after the only other
// one is gone, though anybody may be elected then.
func TestALearnerIsNeverMaster(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 1, map[string]string{"inSyncReplicas": "1", "asyncLearner": "true"}, map[string]string{
		"controllerLeaseDurationMillis": "2000", "controllerLeaseMarginMillis": "500", "enableElectUncleanMaster": "true",
	})
	noMaster := func(during time.Duration) {
		for began := time.Now(); time.Since(began) < during; time.Sleep(50 * time.Millisecond) {
			require.NotContains(t, []string{"", protocol.LacksLease, protocol.LacksPromotion}, g.state(0).Lacks, "it was elected")
		}
	}
	noMaster(4 * time.Second)
	keys := maps.Clone(g.keys[0])
	delete(keys, "asyncLearner")
	g.keys, g.dirs, g.nodes, g.addrs = append(g.keys, keys), append(g.dirs, t.TempDir()), append(g.nodes, nil), append(g.addrs, "")
	g.start(1)
	require.Eventually(t, func() bool { return g.sendTo(1, "T", "x", "").Code == int32(protocol.Success) }, time.Minute, 20*time.Millisecond)
	require.Eventually(t, func() bool { return bytes.Equal(g.log(0), g.log(1)) }, time.Minute, 20*time.Millisecond, "it never has the master's log")
	time.Sleep(time.Second) // several looks at who could enter the set
	require.Equal(t, 1, g.state(1).Required.SyncStateSet)
	g.halt(1)
	noMaster(12 * time.Second) // an unclean election comes 5 s after a clean one was tried first
}

// The identity of a store outlives restarts: a broker gets no second id.
func TestAControlledBrokerKeepsItsId(t *testing.T) {
	g := newControlled(t, 1, 1, map[string]string{"inSyncReplicas": "1"}, nil)
	identity := func() string {
		b, err := os.ReadFile(filepath.Join(g.dirs[0], "brokerIdentity"))
		require.NoError(t, err)
		return string(b)
	}
	require.Equal(t, "DefaultCluster#g#1", identity())
	g.halt(0)
	g.start(0)
	require.Equal(t, "DefaultCluster#g#"+strconv.Itoa(1), identity())
}

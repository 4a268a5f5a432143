package embed_test

import (
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/protocol"
)

// actingKeys make a group whose replica stands in for its master soon.
func actingKeys(more ...string) map[string]string {
	k := map[string]string{
		"enableSlaveActingMaster": "true", "enableAutoInSyncReplicas": "true", "inSyncReplicas": "2", "slaveReadEnable": "true",
		"brokerNotActiveTimeoutMillis": "10000", "brokerHeartbeatInterval": "200", "messageDelayLevel": "1s 2s 4s",
		"flushDelayOffsetInterval": "100", "transactionTimeOut": "100", "transactionCheckInterval": "300",
	}
	for i := 0; i < len(more); i += 2 {
		k[more[i]] = more[i+1]
	}
	return k
}

// actingNameServer names acting masters in routes and tells brokers of a changed lowest id.
func actingNameServer(t *testing.T) *embed.Node {
	t.Helper()
	return (&replicas{T: t}).run(embed.Config{NameServers: []embed.NameServer{{
		Settings: map[string]string{"supportActingMaster": "true", "notifyMinBrokerIdChanged": "true", "scanNotActiveBrokerInterval": "500"},
	}}})
}

func (g *replicas) runtime(id int) map[string]string {
	g.Helper()
	answer := g.ask(id, &protocol.GetBrokerRuntimeInfoRequest{}, nil)
	require.Equal(g, protocol.Success, protocol.ResponseCode(answer.Code), "%s", answer.Remark)
	var kv protocol.KVTable
	require.NoError(g, fastjson.Unmarshal(answer.Body, &kv))
	return kv.Table
}

func (g *replicas) acts(id int, want bool) {
	g.Helper()
	require.Eventually(g, func() bool { return g.runtime(id)["actingMaster"] == strconv.FormatBool(want) }, time.Minute, 20*time.Millisecond,
		"acting master: never %v", want)
}

// bodies reads a topic's first queues at a member, without a group's progress.
func (g *replicas) bodies(id int, topic string) (out []string) {
	g.Helper()
	for queue := range int32(4) {
		for next := int64(0); ; {
			answer := g.ask(id, &protocol.PullMessageRequest{
				ConsumerGroup: "reader", Topic: topic, QueueID: queue, QueueOffset: next, MaxMsgNums: 32, SysFlag: 4, Subscription: "*", ExpressionType: "TAG",
			}, nil)
			if protocol.ResponseCode(answer.Code) != protocol.Success {
				break
			}
			rest := answer.Body
			for len(rest) > 0 {
				r, err := message.DecodeRecord(rest, false)
				require.NoError(g, err)
				out = append(out, string(r.Body))
				rest = rest[r.Size:]
			}
			n, err := strconv.ParseInt(answer.Ext.Get("nextBeginOffset"), 10, 64)
			require.NoError(g, err)
			next = n
		}
	}
	return out
}

func (g *replicas) ok(answer *protocol.Command) *protocol.Command {
	g.Helper()
	require.Equal(g, protocol.Success, protocol.ResponseCode(answer.Code), "%s", answer.Remark)
	return answer
}

func (g *replicas) both() {
	g.Helper()
	require.Eventually(g, func() bool {
		_, a := g.send("x")
		return a.Ext.Get("receivedReplicas") == strconv.Itoa(len(g.nodes))
	}, time.Minute, 20*time.Millisecond)
	g.equal()
}

func delayed(level int) string { return fmt.Sprintf("DELAY\x01%d\x02", level) }

// neverDue keeps a master from delivering before the test stops it. Each broker computes due times from its own levels.
const neverDue = "1h 1h 1h"

const prepared = "TRAN_MSG\x01true\x02PGROUP\x01pg\x02"

// RIP-32, PROTOCOL §8: without its master the replica with the lowest id is what consumers find at id 0, to read and not to
// write; it takes their progress, and the master takes that over before it is announced again.
func TestTheLowestReplicaServesReadsWhileTheMasterIsAway(t *testing.T) {
	t.Parallel()
	ns := actingNameServer(t)
	g := newGroupAt(t, "g", ns, 2, actingKeys(), nil)
	g.both()
	require.Eventually(t, func() bool { return len(g.bodies(1, "T")) > 0 && len(g.bodies(2, "T")) > 0 }, time.Minute, 20*time.Millisecond)
	commit := func(id int, offset int64) {
		g.ok(g.ask(id, &protocol.UpdateConsumerOffsetRequest{ConsumerGroup: "cg", Topic: "T", CommitOffset: offset}, nil))
	}
	progress := func(id int) string {
		return g.ask(id, &protocol.QueryConsumerOffsetRequest{ConsumerGroup: "cg", Topic: "T"}, nil).Ext.Get("offset")
	}
	for range 5 {
		g.send("more")
	}
	g.both()
	commit(0, 1)
	require.Eventually(t, func() bool { return progress(1) == "1" && progress(2) == "1" }, time.Minute, 20*time.Millisecond)
	held := g.bodies(0, "T")

	g.stop(0)
	g.acts(1, true)
	require.Equal(t, "false", g.runtime(2)["actingMaster"], "the lowest id alone")
	route := g.route("T")
	require.Len(t, route.QueueDatas, 1)
	require.Equal(t, protocol.PermRead, route.QueueDatas[0].Perm&(protocol.PermRead|protocol.PermWrite))
	require.Equal(t, g.addrs[1], route.BrokerDatas[0].BrokerAddrs[0])
	require.Equal(t, held, g.bodies(1, "T"))
	answer := g.sendTo(1, "T", "x", "")
	require.Equal(t, protocol.ServiceNotAvailable, protocol.ResponseCode(answer.Code))
	g.answersAsActingMaster(len(held))
	commit(1, 4)

	g.start(0)
	require.Equal(t, "4", progress(0), "taken over before the master is announced")
	g.acts(1, false)
	g.both()
	g.awaitOffsetSync(1)
	require.Equal(t, "4", progress(1))
	commit(0, 2) // a reset
	require.Eventually(t, func() bool { return progress(1) == "2" }, time.Minute, 20*time.Millisecond, "the master's word counts again")
	require.Subset(t, g.bodies(0, "T"), held)

	g.stop(0) // soon after it came
	g.acts(1, true)
}

// answersAsActingMaster: what does not concern a message is served, what would write one is refused with RocketMQ's codes.
func (g *replicas) answersAsActingMaster(messages int) {
	g.Helper()
	end := strconv.Itoa(messages)
	require.Equal(g, end, g.ok(g.ask(1, &protocol.GetMaxOffsetRequest{Topic: "T"}, nil)).Ext.Get("offset"))
	require.Equal(g, "0", g.ok(g.ask(1, &protocol.GetMinOffsetRequest{Topic: "T"}, nil)).Ext.Get("offset"))
	require.Equal(g, "0", g.ok(g.ask(1, &protocol.SearchOffsetRequest{Topic: "T", Timestamp: 1}, nil)).Ext.Get("offset"))
	g.ok(g.ask(1, &protocol.LockBatchMqRequest{}, []byte(`{"consumerGroup":"cg","clientId":"c","mqSet":[{"brokerName":"g","queueId":0,"topic":"T"}]}`)))
	for _, decision := range []int32{8, 12, 0} { // commit, roll back, unknown
		answer := g.ask(1, &protocol.EndTransactionRequest{ProducerGroup: "pg", CommitOrRollback: decision}, nil)
		require.Equal(g, protocol.SlaveNotAvailable, protocol.ResponseCode(answer.Code))
	}
	answer := g.ask(1, &protocol.ConsumerSendMsgBackRequest{Group: "cg"}, nil)
	require.Equal(g, protocol.SystemError, protocol.ResponseCode(answer.Code))
	require.Contains(g, string(answer.Remark), "no master available along with 127.0.0.1")

	beyond := &protocol.PullMessageRequest{ConsumerGroup: "cg", Topic: "T", QueueOffset: 1000, MaxMsgNums: 1, Subscription: "*", ExpressionType: "TAG", SysFlag: 4}
	answer = g.ask(1, beyond, nil)
	require.Equal(g, protocol.PullNotFound, protocol.ResponseCode(answer.Code), "what is ahead may come back with the master")
	require.Equal(g, "1000", answer.Ext.Get("nextBeginOffset"))
	g.set(1, "offsetCheckInSlave=true\n")
	answer = g.ask(1, beyond, nil)
	require.Equal(g, protocol.PullOffsetMoved, protocol.ResponseCode(answer.Code))
	require.Equal(g, end, answer.Ext.Get("nextBeginOffset"))
	g.set(1, "offsetCheckInSlave=false\n")

	g.set(1, "slaveReadEnable=false\n")
	beyond.QueueOffset = 0
	require.Equal(g, protocol.SystemBusy, protocol.ResponseCode(g.ask(1, beyond, nil).Code), "it is a replica all the same")
	g.set(1, "slaveReadEnable=true\n")
	g.ok(g.ask(1, beyond, nil))
}

func (g *replicas) route(topic string) (r protocol.TopicRouteData) {
	g.Helper()
	standard := true
	g.addrs = append(g.addrs, g.namesrv.NameServers()[0])
	defer func() { g.addrs = g.addrs[:len(g.addrs)-1] }()
	answer := g.ok(g.ask(len(g.addrs)-1, &protocol.GetRouteInfoRequest{Topic: topic, AcceptStandardJSONOnly: &standard}, nil))
	require.NoError(g, fastjson.Unmarshal(answer.Body, &r))
	return r
}

// PROTOCOL §8.4: a replica is announced when it follows its master, so that nobody counts it or reads from it before; one that
// cannot follow is waited for, and not for ever.
func TestAReplicaIsAnnouncedWhenItFollows(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, map[string]string{"enableSlaveActingMaster": "true"}, nil)
	g.stop(1)
	g.keys[1]["haMasterAddress"] = "127.0.0.1:1"
	began := time.Now()
	g.start(1)
	require.Greater(t, time.Since(began), 4*time.Second, "nobody waited for it to follow")
}

// said is what a node has logged.
type said struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *said) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *said) has(text string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Contains(s.text.String(), text)
}

// PROTOCOL §8.4: a master that comes back asks a replica that does not answer again and again while the NameServers call it alive,
// and waits for it no longer than that.
func TestAReplicaThatIsGoneIsNotWaitedFor(t *testing.T) {
	t.Parallel()
	ns := startMembers(t, 2)
	var log said
	n, err := embed.Start(t.Context(), embed.Config{
		Logger: slog.New(slog.NewTextHandler(&log, nil)),
		Brokers: []embed.Broker{{Name: "g", Dir: t.TempDir(), NameServers: []string{ns.addr}, Settings: map[string]string{
			"brokerRole": "SYNC_MASTER", "enableSlaveActingMaster": "true", "totalReplicas": "2", "syncBrokerMemberGroupPeriod": "100",
			"mappedFileSizeCommitLog": "1048576",
		}}},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Stop()) })
	require.Eventually(t, func() bool { return log.has("cannot sync consumer and delay offsets from a replica") }, time.Minute, time.Millisecond)
	require.False(t, log.has("broker registered"), "announced before it has asked its replica")
	ns.alive(t, 1)
	require.NoError(t, n.Registered(t.Context()))
	require.False(t, log.has("broker is coming online without a replica's offsets"), "it waited for as long as it may")
}

// I23: nothing goes because the master does not mention it, so a deletion is told. A replica that was away hears of it when it
// is back, and a topic made again under the name keeps what was written to it since.
func TestATopicDeletedAtTheMasterIsDeletedAtItsReplica(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, map[string]string{"inSyncReplicas": "1", "slaveReadEnable": "true"}, nil)
	remove := func(topic string) { g.ok(g.ask(0, &protocol.DeleteTopicRequest{Topic: topic}, nil)) }
	has := func(topic string) func() bool {
		return func() bool { return len(g.bodies(1, topic)) > 0 }
	}
	lacks := func(topic string) func() bool {
		return func() bool {
			a := g.ask(1, &protocol.GetTopicConfigRequest{Topic: topic}, nil)
			return protocol.ResponseCode(a.Code) == protocol.TopicNotExist
		}
	}
	for _, topic := range []string{"Gone", "Again", "Away", "AwayAgain"} {
		for i := range 3 {
			g.ok(g.sendTo(0, topic, fmt.Sprint("old", i), ""))
		}
		require.Eventually(t, has(topic), time.Minute, 20*time.Millisecond, topic)
	}
	g.ok(g.ask(0, &protocol.UpdateConsumerOffsetRequest{ConsumerGroup: "cg", Topic: "Again", CommitOffset: 3}, nil))
	remove("Gone")
	remove("Again")
	g.ok(g.sendTo(0, "Again", "new", ""))
	require.Eventually(t, lacks("Gone"), time.Minute, 20*time.Millisecond)
	require.Eventually(t, func() bool { return fmt.Sprint(g.bodies(1, "Again")) == "[new]" }, time.Minute, 20*time.Millisecond)
	require.Eventually(t, func() bool {
		a := g.ask(1, &protocol.QueryConsumerOffsetRequest{ConsumerGroup: "cg", Topic: "Again"}, nil)
		return a.Ext.Get("offset") != "3"
	}, time.Minute, 20*time.Millisecond, "progress of the old topic")

	g.stop(1)
	remove("Away")
	remove("AwayAgain")
	g.ok(g.sendTo(0, "AwayAgain", "new", ""))
	g.start(1)
	require.Eventually(t, lacks("Away"), time.Minute, 20*time.Millisecond)
	require.Eventually(t, func() bool { return fmt.Sprint(g.bodies(1, "AwayAgain")) == "[new]" }, time.Minute, 20*time.Millisecond)
	g.stop(1)
	g.start(1)
	require.Equal(t, "[new]", fmt.Sprint(g.bodies(1, "AwayAgain")), "once is enough")
}

// I23 for groups: a deletion is told, to replicas that were away as well, once, and a group made again under the name stays.
func TestAGroupDeletedAtTheMasterIsDeletedAtItsReplica(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, map[string]string{"inSyncReplicas": "1", "slaveReadEnable": "true"}, nil)
	g.ok(g.sendTo(0, "T", "x", ""))
	create := func(name string, retries int) {
		g.ok(g.ask(0, &protocol.UpdateAndCreateSubscriptionGroupRequest{},
			fmt.Appendf(nil, `{"groupName":%q,"retryMaxTimes":%d}`, name, retries)))
		g.ok(g.ask(0, &protocol.UpdateConsumerOffsetRequest{ConsumerGroup: name, Topic: "T", CommitOffset: 1}, nil))
	}
	remove := func(name string, offsets bool) {
		g.ok(g.ask(0, &protocol.DeleteSubscriptionGroupRequest{GroupName: name, CleanOffset: offsets}, nil))
	}
	eventually := func(what string, is func() bool) {
		t.Helper()
		require.Eventually(t, is, time.Minute, 20*time.Millisecond, what)
	}
	here := func(name string) bool {
		return protocol.ResponseCode(g.ask(1, &protocol.GetSubscriptionGroupConfigRequest{Group: name, NoCreate: new(true)}, nil).Code) == protocol.Success
	}
	progress := func(name string) string {
		return g.ask(1, &protocol.QueryConsumerOffsetRequest{ConsumerGroup: name, Topic: "T"}, nil).Ext.Get("offset")
	}
	names := []string{"gone", "kept", "again", "away"}
	for _, name := range names {
		create(name, 3)
	}
	for _, name := range names {
		eventually(name, func() bool { return here(name) && progress(name) == "1" })
	}
	remove("gone", true)
	remove("kept", false)
	remove("again", true)
	create("again", 4)
	eventually("deleted", func() bool { return !here("gone") && !here("kept") })
	require.NotEqual(t, "1", progress("gone"), "its progress was to go")
	eventually("made again", func() bool {
		return strings.Contains(string(g.ask(1, &protocol.GetSubscriptionGroupConfigRequest{Group: "again", NoCreate: new(true)}, nil).Body), `"retryMaxTimes":4`)
	})
	eventually("progress of the new group", func() bool { return progress("again") == "1" })
	require.Equal(t, "1", progress("kept"), "its progress was to stay; this question makes the group again here")

	g.stop(1)
	remove("away", true)
	g.start(1)
	eventually("deleted while the replica was away", func() bool { return !here("away") })
	g.stop(1)
	g.start(1)
	require.True(t, here("again"), "once is enough")
	require.False(t, here("away"))
}

// CASES 180: a replica serves a topic as soon as it serves its records, whether the periodic copy has come or not, and also
// when its master has gone before it told.
func TestAReplicaServesATopicWithItsRecords(t *testing.T) {
	g := newGroup(t, 1, actingKeys(), nil)
	g.both()
	serves := func(topic string) {
		t.Helper()
		until := time.Now().Add(time.Minute)
		for queue := int64(0); queue < 1; {
			require.True(t, time.Now().Before(until), "%s: its records never came", topic)
			bounds := g.ask(1, &protocol.GetMaxOffsetRequest{Topic: topic}, nil)
			answer := g.ask(1, &protocol.PullMessageRequest{
				ConsumerGroup: "reader", Topic: topic, MaxMsgNums: 32, SysFlag: 4, Subscription: "*", ExpressionType: "TAG",
			}, nil)
			switch protocol.ResponseCode(answer.Code) {
			case protocol.Success:
				queue++
			case protocol.TopicNotExist:
				require.Equal(t, "0", bounds.Ext.Get("offset"), "%s: its records are here, and it is not known", topic)
			}
		}
	}
	for i := range 5 {
		topic := fmt.Sprint("New", i)
		g.ok(g.sendTo(0, topic, "x", ""))
		serves(topic)
	}
	// The master goes with the last send: nothing tells of its topic any more.
	g.ok(g.sendTo(0, "Orphan", "x", ""))
	g.equal()
	g.stop(0)
	g.acts(1, true)
	serves("Orphan")
	require.Eventually(t, func() bool { return len(g.bodies(1, "Orphan")) == 1 }, time.Minute, 20*time.Millisecond)
}

// With enableRemoteEscape what is due goes on at another group: delayed messages, retries on their way through the delay
// topic, and half messages, about which the other group asks. The master that comes back repeats none of it.
func TestDueMessagesEscapeToAnotherGroup(t *testing.T) {
	t.Parallel()
	ns := actingNameServer(t)
	g := newGroupAt(t, "g", ns, 1, actingKeys("enableRemoteEscape", "true"), map[int]map[string]string{
		0: {
			"transactionCheckInterval": "600000", // a check that is cut off by the stop leaves an end that the replica has not
			"messageDelayLevel":        neverDue,
		},
	})
	other := newGroupAt(t, "other", ns, 0, map[string]string{"brokerRole": "ASYNC_MASTER", "transactionTimeOut": "100", "transactionCheckInterval": "300"}, nil)
	const retry = "%RETRY%cg"
	for _, topic := range []string{"T", retry} {
		for _, at := range []*replicas{g, other} {
			at.ok(at.ask(0, &protocol.CreateTopicRequest{Topic: topic, DefaultTopic: "TBW102", ReadQueueNums: 2, WriteQueueNums: 2, Perm: 6, TopicFilterType: "SINGLE_TAG"}, nil))
		}
	}
	g.both()
	for i := range 20 {
		g.ok(g.sendTo(0, "T", fmt.Sprint("delayed", i), delayed(1+i%3)))
		g.ok(g.sendTo(0, "T", fmt.Sprint("half", i), prepared))
	}
	// A message that a consumer gave back waits in the delay topic for its retry topic.
	g.ok(g.sendTo(0, "T", "given back", ""))
	g.giveBack("given back")
	g.both()
	require.NotEqual(t, "0", g.runtime(1)["pendingHalfMessages"])
	g.stop(0)
	g.acts(1, true)

	arrived := func(topic, prefix string) map[string]int {
		n := map[string]int{}
		for _, b := range other.bodies(0, topic) {
			if strings.HasPrefix(b, prefix) {
				n[b]++
			}
		}
		return n
	}
	once := func(topic, prefix string, count int) {
		t.Helper()
		require.Eventually(t, func() bool { return len(arrived(topic, prefix))+len(at(g, topic, prefix)) >= count }, time.Minute, 50*time.Millisecond,
			"%v arrived of %s", arrived(topic, prefix), topic)
	}
	once("T", "delayed", 20)
	once(retry, "given back", 1)
	require.Eventually(t, func() bool { return len(arrived("RMQ_SYS_TRANS_HALF_TOPIC", "half")) == 20 }, time.Minute, 50*time.Millisecond,
		"the other group asks about the half messages now")
	require.Equal(t, "0", g.runtime(1)["pendingHalfMessages"])
	require.NotEmpty(t, arrived("T", "delayed"), "all were due before the master went")
	left := len(arrived("T", "delayed")) + len(arrived(retry, "given back")) + 20
	require.Equal(t, strconv.Itoa(left), g.runtime(1)["escapedMessages"], "each once")

	g.keys[0]["messageDelayLevel"] = g.keys[1]["messageDelayLevel"]
	g.start(0)
	g.acts(1, false)
	g.both()
	g.awaitDelayLevels(3)
	for i := range 20 {
		body := fmt.Sprint("delayed", i)
		require.Equal(t, 1, arrived("T", "delayed")[body]+at(g, "T", "delayed")[body], body)
	}
	require.Equal(t, 1, arrived(retry, "given back")["given back"]+at(g, retry, "given back")["given back"])
	require.Equal(t, "0", g.runtime(0)["pendingHalfMessages"])
}

// ADR 0015: producers end their transactions at the acting master, which routes name at id 0: what they commit arrives at
// another group, what they roll back nowhere, and the master that comes back has nothing left to ask.
func TestTransactionsEndAtAnActingMaster(t *testing.T) {
	t.Parallel()
	ns := actingNameServer(t)
	g := newGroupAt(t, "g", ns, 1, actingKeys("enableRemoteEscape", "true", "transactionCheckInterval", "600000"), nil)
	other := newGroupAt(t, "other", ns, 0, map[string]string{"brokerRole": "ASYNC_MASTER"}, nil)
	for _, at := range []*replicas{g, other} {
		at.ok(at.ask(0, &protocol.CreateTopicRequest{Topic: "T", DefaultTopic: "TBW102", ReadQueueNums: 2, WriteQueueNums: 2, Perm: 6, TopicFilterType: "SINGLE_TAG"}, nil))
	}
	g.both()
	half := func(body string) *protocol.EndTransactionRequest {
		sent := g.ok(g.sendTo(0, "T", body, prepared))
		_, at, err := message.ParseOffsetID(sent.Ext.Get("msgId"))
		require.NoError(t, err)
		place, err := strconv.ParseInt(sent.Ext.Get("queueOffset"), 10, 64)
		require.NoError(t, err)
		return &protocol.EndTransactionRequest{ProducerGroup: "pg", CommitLogOffset: at, TranStateTableOffset: place}
	}
	committed, rolledBack := half("committed"), half("rolled back")
	g.both()
	g.stop(0)
	g.acts(1, true)
	require.Equal(t, g.addrs[1], g.route("T").BrokerDatas[0].BrokerAddrs[0])
	committed.CommitOrRollback, rolledBack.CommitOrRollback = int32(message.TransactionCommit), int32(message.TransactionRollback)
	require.Eventually(t, func() bool { // it reads what its master left first
		return protocol.ResponseCode(g.ask(1, committed, nil).Code) == protocol.Success
	}, time.Minute, 50*time.Millisecond)
	g.ok(g.ask(1, rolledBack, nil))
	g.ok(g.ask(1, committed, nil))
	require.Eventually(t, func() bool { return len(at(other, "T", "committed")) == 1 }, time.Minute, 50*time.Millisecond)

	g.start(0)
	g.acts(1, false)
	g.both()
	require.Equal(t, "0", g.runtime(0)["pendingHalfMessages"])
	require.Equal(t, map[string]int{"committed": 1}, at(other, "T", "committed"))
	require.Empty(t, at(other, "T", "rolled"))
	require.Empty(t, at(g, "T", "committed"))
	require.Empty(t, at(g, "T", "rolled"))
}

// at counts the bodies with a prefix at the group's first member that runs.
func at(g *replicas, topic, prefix string) map[string]int {
	n := map[string]int{}
	id := 0
	select {
	case <-g.nodes[0].Done():
		id = 1
	default:
	}
	for _, b := range g.bodies(id, topic) {
		if strings.HasPrefix(b, prefix) {
			n[b]++
		}
	}
	return n
}

// giveBack sends a message of topic T back as a consumer of cg does.
func (g *replicas) giveBack(body string) {
	g.Helper()
	require.Eventually(g, func() bool {
		for queue := range int32(2) {
			answer := g.ask(0, &protocol.PullMessageRequest{
				ConsumerGroup: "cg", Topic: "T", QueueID: queue, MaxMsgNums: 32, SysFlag: 4, Subscription: "*", ExpressionType: "TAG",
			}, nil)
			for rest := answer.Body; len(rest) > 0; {
				r, err := message.DecodeRecord(rest, false)
				require.NoError(g, err)
				if string(r.Body) == body {
					g.ok(g.ask(0, &protocol.ConsumerSendMsgBackRequest{Offset: r.PhysicalOffset, Group: "cg", DelayLevel: 2, OriginTopic: "T"}, nil))
					return true
				}
				rest = rest[r.Size:]
			}
		}
		return false
	}, time.Minute, 20*time.Millisecond)
}

// Without a way out everything waits, is counted, and is delivered once when the master is back.
func TestWithoutAnEscapeDueMessagesWaitForTheirMaster(t *testing.T) {
	t.Parallel()
	for name, keys := range map[string]map[string]string{
		"escape off":               actingKeys(),
		"escape without a way out": actingKeys("enableRemoteEscape", "true"),
	} {
		t.Run(name, func(t *testing.T) {
			g := newGroupAt(t, "g", actingNameServer(t), 1, keys, map[int]map[string]string{0: {"messageDelayLevel": neverDue}})
			g.both()
			for i := range 10 {
				g.ok(g.sendTo(0, "T", fmt.Sprint("delayed", i), delayed(2)))
				g.ok(g.sendTo(0, "T", fmt.Sprint("half", i), prepared))
			}
			g.both()
			g.stop(0)
			g.acts(1, true)
			require.Eventually(t, func() bool { return g.runtime(1)["pendingDelayedMessages"] == "10" }, time.Minute, 50*time.Millisecond)
			halves, err := strconv.Atoi(g.runtime(1)["pendingHalfMessages"])
			require.NoError(t, err)
			require.GreaterOrEqual(t, halves, 10, "more where the stop cut off a check, whose end the replica has not")
			require.Equal(t, "0", g.runtime(1)["escapedMessages"])
			g.keys[0]["messageDelayLevel"] = g.keys[1]["messageDelayLevel"]
			g.start(0)
			require.Eventually(t, func() bool { return len(at(g, "T", "delayed")) == 10 }, time.Minute, 50*time.Millisecond)
			g.both()
			for body, n := range at(g, "T", "delayed") {
				require.Equal(t, 1, n, body)
			}
			require.Equal(t, "0", g.runtime(0)["pendingDelayedMessages"])
			require.Len(t, at(g, "RMQ_SYS_TRANS_HALF_TOPIC", "half"), 10, "the master asks about them again")
		})
	}
}

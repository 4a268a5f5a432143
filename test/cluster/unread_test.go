package cluster_test

import (
	"bytes"
	"compress/zlib"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/observe/condition"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/testkit/poptest"
	"github.com/quorate/quorate/test/cluster"
)

// onLoneBroker is onWard for one broker without replication.
func onLoneBroker(t *testing.T, keys cluster.Keys, test func(t *testing.T, w *ward)) {
	t.Helper()
	t.Parallel()
	cluster.Run(t, cluster.FakeTime, func(t *testing.T, rig *cluster.Cluster) {
		w := &ward{disks: []*vfs.Crashable{vfs.NewCrashable()}}
		w.disks[0].SetClock(time.Now)
		w.Group = rig.StaticGroup("g", 1, keys, cluster.With(0, cluster.Keys{"brokerRole": "ASYNC_MASTER"}), func(_ int, n *cluster.Node) { n.Disk = w.disks[0] })
		w.AwaitSend(protocol.Success)
		test(t, w)
	})
}

func smallFilesWith(keys cluster.Keys) cluster.Keys {
	all := smallFiles()
	maps.Copy(all, keys)
	return all
}

// put sends three messages with the given pairs of property and value.
func (w *ward) put(topic string, pairs ...string) {
	var properties message.Properties
	for i := 0; i < len(pairs); i += 2 {
		properties = properties.Append(pairs[i], pairs[i+1])
	}
	for range 3 {
		w.OK(w.SendTo(w.master, topic, "x", string(properties)))
	}
	w.awaitDispatch()
}

// awaitDispatch returns once the master's queues show all that it has acknowledged.
func (w *ward) awaitDispatch() {
	cluster.Wait(w, func() bool { return w.Runtime(w.master)["dispatchBehindBytes"] == "0" })
}

// findMaster also finds one that refuses sends for its disk.
func (w *ward) findMaster() int {
	cluster.Wait(w, func() bool {
		w.master = slices.IndexFunc(w.Nodes, func(n *cluster.Node) bool {
			return n.Running() && slices.Contains([]string{"", protocol.LacksStore}, w.State(slices.Index(w.Nodes, n)).Lacks)
		})
		return w.master >= 0
	}, "no master")
	return w.master
}

// sendTrace writes a seventh of a CommitLog file that nobody reads.
func (w *ward) sendTrace() *protocol.Command {
	return w.SendTo(w.master, names.Benchmark, strings.Repeat("x", 9<<10), "")
}

func (w *ward) closeFiles(files int) {
	for range 7 * files {
		w.OK(w.sendTrace())
	}
}

func (w *ward) commit(group, topic string, offset int64) {
	w.OK(w.Ask(w.master, &protocol.UpdateConsumerOffsetRequest{ConsumerGroup: group, Topic: topic, CommitOffset: offset}, nil))
}

func (w *ward) skip(group, topic string) {
	r := admin.Reset{Group: group, Topic: topic, Time: admin.End}
	p, err := w.Admin().PreviewReset(w.Context(), r)
	require.NoError(w, errors.Join(err, p.Err()))
	_, err = w.Admin().ApplyReset(w.Context(), r, p)
	require.NoError(w, err)
}

// pullFrom pulls queue 0 without a commit, and returns the next offset.
func (w *ward) pullFrom(client *remoting.Client, group, topic, tags string, from int64, count int32) int64 {
	response, err := client.Invoke(w.Context(), w.Addr(w.master), protocol.NewRequest(&protocol.PullMessageRequest{
		ConsumerGroup: group, Topic: topic, QueueOffset: from, MaxMsgNums: count, SysFlag: 4, Subscription: tags, ExpressionType: "TAG",
	}, nil))
	require.NoError(w, err)
	next, err := strconv.ParseInt(response.Ext.Get("nextBeginOffset"), 10, 64)
	require.NoError(w, err)
	require.Greater(w, next, from, "%s", response.Remark)
	return next
}

// pullLite pulls all of topic U from an offset, as a lite pull consumer of the group "cg".
func (w *ward) pullLite(from int64) {
	w.OK(w.Ask(w.master, &protocol.PullMessageRequest{
		ConsumerGroup: "cg", Topic: "U", QueueOffset: from, MaxMsgNums: 32, SysFlag: 4 | 16, Subscription: "*", ExpressionType: "TAG",
	}, nil))
}

// broadcast connects a client of group "fans", and pulls topic U.
func (w *ward) broadcast(id string, from int64, count int32) *remoting.Client {
	client := w.NewClient()
	body, err := json.Marshal(protocol.HeartbeatData{ClientID: id, ConsumerDataSet: []protocol.ConsumerData{{
		GroupName: "fans", ConsumeType: protocol.ConsumePassively, MessageModel: protocol.Broadcasting,
		SubscriptionDataSet: []protocol.SubscriptionData{{Topic: "U", SubString: "*"}},
	}}})
	require.NoError(w, err)
	_, err = remoting.InvokeTyped(w.Context(), client, w.Addr(w.master), &protocol.HeartbeatRequest{}, body, nil)
	require.NoError(w, err)
	w.pullFrom(client, "fans", "U", "*", from, count)
	return client
}

func (w *ward) popper() poptest.Consumer {
	return poptest.Consumer{Group: "cg", Topic: "U", Broker: "g", Invoke: func(cmd *protocol.Command) (*protocol.Command, error) {
		return w.Client.Invoke(w.Context(), w.Addr(w.master), cmd)
	}}
}

// popAndAck consumes so many messages of topic U.
func (w *ward) popAndAck(count int) {
	cluster.Wait(w, func() bool {
		popped, err := w.popper().Pop(32, time.Minute, 0)
		require.NoError(w, err)
		require.NoError(w, w.popper().Ack(popped...))
		count -= len(popped)
		return count == 0
	})
}

// sendBack returns the first message of topic U for a retry after a delay level, or with −1 as a dead letter.
func (w *ward) sendBack(level int32) {
	w.put("U")
	r, err := message.DecodeRecord(w.OK(w.Ask(w.master, &protocol.PullMessageRequest{
		ConsumerGroup: "cg", Topic: "U", MaxMsgNums: 1, SysFlag: 4, Subscription: "*",
	}, nil)).Body, false)
	require.NoError(w, err)
	w.OK(w.Ask(w.master, &protocol.ConsumerSendMsgBackRequest{Group: "cg", Offset: r.PhysicalOffset, DelayLevel: level}, nil))
	w.commit("cg", "U", 3)
}

func (w *ward) sendFlagged(flag message.SysFlag, body []byte, properties map[string]string) *protocol.Command {
	return w.OK(w.Ask(w.master, &protocol.SendMessageRequest{
		ProducerGroup: "pg", Topic: "U", DefaultTopic: "TBW102", DefaultTopicQueueNums: 1, BornTimestamp: time.Now().UnixMilli(),
		SysFlag: int32(flag), Properties: string(message.MakeProperties(properties)),
	}, body))
}

// readT leaves nothing unread of what the rig has sent.
func (w *ward) readT() {
	w.awaitDispatch()
	w.Bodies(w.master, "T")
}

func (w *ward) fillDisks(ratio float64) {
	for _, disk := range w.disks {
		disk.FillTo(ratio, 1<<30)
	}
}

func (w *ward) awaitDeletions() {
	w.Helper()
	for id := range w.Nodes {
		var why [1]string
		cluster.Wait(w, func() bool {
			why[0] = w.Runtime(id)["retentionBlockedReason"]
			return w.logBegin(id) != "0"
		}, "member %d keeps its first file: %q", id, &why)
	}
}

// unreadCase leaves messages in the first CommitLog file. If they are unread, holder is part of the refusal, and release ends that.
type unreadCase struct {
	prepare func(w *ward)
	holder  string
	release func(w *ward)
}

func unreadCases() map[string]unreadCase {
	const lmq, dlq = names.LMQPrefix + "box", names.DeadLetterPrefix + "cg"
	stopped := func(w *ward) { w.put("U"); w.commit("fast", "U", 3); w.commit("cg", "U", 1) }
	const stoppedHolds = "consumer group cg has not consumed 2 messages of U"
	broadcasting := func(w *ward) { w.put("U"); w.broadcast("slow", 0, 1); w.broadcast("fast", 0, 3) }
	const slowHolds = `client "slow" of consumer group fans has not consumed 2 messages of U`
	dead := func(w *ward) { w.sendBack(-1) }
	return map[string]unreadCase{
		"a stopped group returns": {stopped, stoppedHolds, func(w *ward) { w.commit("cg", "U", 3) }},
		"its backlog is skipped":  {stopped, stoppedHolds, func(w *ward) { w.skip("cg", "U") }},
		"it is deleted": {stopped, stoppedHolds, func(w *ward) {
			w.OK(w.Ask(w.master, &protocol.DeleteSubscriptionGroupRequest{GroupName: "cg"}, nil))
		}},
		"its offsets are deleted": {stopped, stoppedHolds, func(w *ward) {
			w.OK(w.Ask(w.master, &protocol.DeleteOffsetsRequest{Group: "cg", Topic: "U"}, nil))
		}},
		"the loss is allowed": {stopped, stoppedHolds, func(w *ward) {
			for id := range w.Nodes {
				w.Set(id, "cleanFileForciblyEnable=true")
			}
		}},
		"the backlog expires": {stopped, stoppedHolds, func(w *ward) { w.age(73 * time.Hour) }},
		"pulled and not committed": {
			func(w *ward) { stopped(w); w.pullFrom(w.Client, "cg", "U", "*", 1, 32) }, stoppedHolds, func(w *ward) { w.commit("cg", "U", 3) },
		},
		"a lite pull consumer has fetched ahead": {
			func(w *ward) { stopped(w); w.pullLite(1) }, stoppedHolds, func(w *ward) { w.commit("cg", "U", 3) },
		},
		"the only group is deleted": {func(w *ward) {
			w.put("U")
			w.commit("cg", "U", 1)
			w.OK(w.Ask(w.master, &protocol.DeleteSubscriptionGroupRequest{GroupName: "cg", CleanOffset: true}, nil))
		}, "no consumer has read 2 messages of topic U", func(w *ward) { w.commit("other", "U", 3) }},
		"only a tool has pulled": {
			func(w *ward) { w.put("U"); w.pullFrom(w.Client, names.ResentGroup, "U", "*", 0, 32) }, "no consumer has read 3 messages of topic U",
			func(w *ward) { w.OK(w.Ask(w.master, &protocol.DeleteTopicRequest{Topic: "U"}, nil)) },
		},
		"own offsets": {
			func(w *ward) { w.put("U"); w.commit("fast", "U", 3); w.pullFrom(w.Client, "cg", "U", "*", 0, 1) }, stoppedHolds,
			func(w *ward) { w.pullFrom(w.Client, "cg", "U", "*", 1, 32) },
		},
		"a broadcasting client returns": {broadcasting, slowHolds, func(w *ward) { w.broadcast("slow", 1, 32) }},
		"it is skipped":                 {broadcasting, slowHolds, func(w *ward) { w.skip("fans", "U") }},
		"dead letters are resent": {dead, "1 dead letters of consumer group cg", func(w *ward) {
			w.OK(w.Ask(w.master, &protocol.MarkResentRequest{ConsumerGroup: names.ResentGroup, Topic: dlq, End: 1}, nil))
		}},
		"dead letters are given up": {dead, "quorate group skip TOOLS_CONSUMER --topic " + dlq, func(w *ward) { w.skip(names.ResentGroup, dlq) }},
		"a retry is not due": {func(w *ward) { w.sendBack(5) }, "1 pending delay-level messages, the oldest for topic %RETRY%cg", func(w *ward) {
			cluster.Wait(w, func() bool { return len(w.Bodies(w.master, names.RetryPrefix+"cg")) == 1 })
		}},
		"a POP backlog":            {func(w *ward) { w.put("U"); w.popAndAck(3); w.put("U") }, "cg has not consumed 3 messages of U", func(w *ward) { w.popAndAck(3) }},
		"a POP backlog is skipped": {func(w *ward) { w.put("U"); w.popAndAck(3); w.put("U") }, "cg has not consumed 3", func(w *ward) { w.skip("cg", "U") }},
		"unacknowledged POP messages": {func(w *ward) {
			w.put("U")
			cluster.Wait(w, func() bool { popped, _ := w.popper().Pop(32, time.Minute, 0); return len(popped) == 3 })
		}, "cg has not consumed 3 messages of U", func(w *ward) { time.Sleep(time.Minute); w.popAndAck(3) }},
		"an open transaction": {func(w *ward) {
			w.sendFlagged(message.TransactionPreparedFlag, []byte("x"), map[string]string{"TRAN_MSG": "true", "PGROUP": "pg", "UNIQ_KEY": "tx"})
		}, "1 open transactions, the oldest for topic U", func(w *ward) {
			half, err := message.DecodeRecord(w.OK(w.Ask(w.master, &protocol.PullMessageRequest{
				ConsumerGroup: names.ResentGroup, Topic: names.Half, MaxMsgNums: 1, SysFlag: 4, Subscription: "*",
			}, nil)).Body, false)
			require.NoError(w, err)
			w.OK(w.Ask(w.master, &protocol.EndTransactionRequest{
				ProducerGroup: "pg", CommitLogOffset: half.PhysicalOffset, CommitOrRollback: int32(message.TransactionCommit), MsgID: "tx",
			}, nil))
			cluster.Wait(w, func() bool { return len(w.Bodies(w.master, "U")) == 1 })
		}},
		"an LMQ is committed": {
			func(w *ward) { w.put("U", names.DispatchProperty, lmq); w.commit("cg", lmq, 1) }, "cg has not consumed 2 messages of %LMQ%",
			func(w *ward) { w.commit("cg", lmq, 3) },
		},
		"an LMQ is pulled": {
			func(w *ward) { w.put("U", names.DispatchProperty, lmq) }, "no consumer has read 3 messages of topic %LMQ%",
			func(w *ward) { w.pullFrom(w.Client, "cg", lmq, "*", 0, 32) },
		},
		"a lite topic": {func(w *ward) {
			require.NoError(w, w.Admin().PutTopic(w.Context(), w.Addr(w.master), admin.NewTopic("U"), "+message.type=LITE"))
			w.put("U", names.LiteTopicProperty, "chat")
		}, "no consumer has read 3 messages of topic U", func(w *ward) { w.commit("cg", names.LiteQueue("U", "chat"), 3) }},
		"plain messages among those of an LMQ": {func(w *ward) {
			w.put("U", names.DispatchProperty, lmq)
			w.put("U")
			w.commit("cg", lmq, 3)
		}, "no consumer has read 3 messages of topic U", func(w *ward) { w.commit("cg", "U", 6) }},

		"rejected tags": {prepare: func(w *ward) {
			w.put("U", message.Tags, "wanted")
			w.put("U", message.Tags, "other")
			require.EqualValues(w, 6, w.pullFrom(w.Client, "cg", "U", "wanted", 0, 32))
			w.commit("cg", "U", 3)
		}},
		"a group has scaled down, and was skipped": {prepare: func(w *ward) {
			w.put("U")
			require.NoError(w, w.broadcast("gone", 0, 1).Close())
			require.NoError(w, w.broadcast("stays", 0, 1).Close())
			time.Sleep(150 * time.Second)
			stays := w.broadcast("stays", 1, 32)
			w.skip("fans", "U")
			w.put("U")
			w.pullFrom(stays, "fans", "U", "*", 3, 32)
		}},
		"a queue was hidden": {prepare: func(w *ward) {
			c := admin.NewTopic("U")
			require.NoError(w, w.Admin().PutTopic(w.Context(), w.Addr(w.master), c, ""))
			w.OK(w.Ask(w.master, &protocol.SendMessageRequest{ProducerGroup: "pg", Topic: "U", DefaultTopic: "TBW102", QueueID: 7}, []byte("x")))
			c.ReadQueueNums, c.WriteQueueNums = 4, 4
			require.NoError(w, w.Admin().PutTopic(admin.HidingUnread(w.Context()), w.Addr(w.master), c, ""))
		}},
		"a lite pull consumer repeats its first commit": {prepare: func(w *ward) {
			w.put("U")
			w.commit("cg", "U", 0)
			w.pullLite(0)
			w.commit("cg", "U", 0)
		}},
		"a group that has read everything is deleted": {prepare: func(w *ward) {
			w.put("U")
			w.commit("cg", "U", 3)
			w.OK(w.Ask(w.master, &protocol.DeleteSubscriptionGroupRequest{GroupName: "cg", CleanOffset: true}, nil))
		}},
		"long timers": {prepare: func(w *ward) { w.put("U", "TIMER_DELAY_SEC", "86400") }},
		"traces": {prepare: func(w *ward) {
			w.put(names.Trace)
			const trace = "Pub\x011700000000000\x01region\x01pg\x02"
			var packed bytes.Buffer
			z := zlib.NewWriter(&packed)
			_, _ = z.Write([]byte(trace))
			require.NoError(w, z.Close())
			w.sendFlagged(0, []byte(trace), nil)
			w.sendFlagged(message.FlagCompressed, packed.Bytes(), nil)
		}},
		"a broadcasting client has a new id": {prepare: func(w *ward) {
			w.put("U")
			require.NoError(w, w.broadcast("old pod", 0, 3).Close())
			time.Sleep(150 * time.Second)
			w.put("U")
			w.broadcast("new pod", 3, 32)
		}},
	}
}

func (w *ward) age(d time.Duration) {
	for _, n := range w.Nodes {
		n.SetSkew(d)
	}
}

// TestFullDiskKeepsOnlyWhatIsUnread lets other files fill every disk, at a master that has not itself served the consumers.
func TestFullDiskKeepsOnlyWhatIsUnread(t *testing.T) {
	keys := smallFilesWith(cluster.Keys{"enableLmq": "true", "enableMultiDispatch": "true", "traceTopicEnable": "true", "cleanResourceInterval": "1000"})
	cases := unreadCases()
	maps.Insert(cases, maps.All(hiddenCases()))
	for name, c := range cases {
		test := func(t *testing.T, w *ward) {
			w.readT()
			c.prepare(w)
			w.closeFiles(2)
			time.Sleep(5 * time.Second)
			w.Stop(w.master)
			w.Start(w.master)
			if len(w.Nodes) > 1 {
				w.master = w.Settled()
			}
			w.fillDisks(0.95)
			if c.holder != "" {
				time.Sleep(10 * time.Second)
				w.findMaster()
				refusal := w.sendTrace()
				require.EqualValues(t, protocol.ServiceNotAvailable, refusal.Code)
				require.Contains(t, string(refusal.Remark), c.holder)
				require.Contains(t, string(refusal.Remark), "add disk space")
				for id := range w.Nodes {
					require.Equal(t, "0", w.logBegin(id), "member %d", id)
				}
				c.release(w)
			}
			w.awaitDeletions()
		}
		t.Run(name+"/restart", func(t *testing.T) { onLoneBroker(t, keys, test) })
		t.Run(name+"/failover", func(t *testing.T) { onWard(t, keys, test) })
	}
}

func TestWrittenCleanFileForciblyEnableKeepsItsMeaning(t *testing.T) {
	t.Run("true", func(t *testing.T) {
		onLoneBroker(t, smallFilesWith(cluster.Keys{"cleanFileForciblyEnable": "true"}), func(t *testing.T, w *ward) {
			w.put("U")
			w.closeFiles(2)
			w.fillDisks(0.87)
			w.awaitDeletions()
			require.Regexp(t, `WARN.*retention deletes unconsumed messages.*3 messages of topic U`, w.Nodes[0].Log())
		})
	})
	t.Run("false", func(t *testing.T) {
		onLoneBroker(t, smallFilesWith(cluster.Keys{"cleanFileForciblyEnable": "false"}), func(t *testing.T, w *ward) {
			w.readT()
			w.closeFiles(2)
			w.fillDisks(0.95)
			time.Sleep(10 * time.Second)
			require.EqualValues(t, protocol.ServiceNotAvailable, w.sendTrace().Code)
			require.Equal(t, "0", w.logBegin(0))
		})
	})
}

// healthOf returns what cluster health says about a condition, or "".
func (w *ward) healthOf(kind condition.Kind) string {
	problems, err := w.Admin().Health(w.Context())
	require.NoError(w, err)
	for _, p := range problems {
		if strings.Contains(p.What, kind.Traits().Summary) {
			return p.What
		}
	}
	return ""
}

func TestStoppedGroupIsReportedLongBeforeSendsAreRefused(t *testing.T) {
	onWard(t, smallFiles(), func(t *testing.T, w *ward) {
		w.readT()
		w.put("U")
		w.commit("cg", "U", 0)
		for _, disk := range w.disks {
			disk.FillTo(0, disk.Used()+128<<16)
		}
		sent, reportedAt := int64(3), int64(0)
		var response *protocol.Command
		for {
			if response = w.SendTo(w.findMaster(), "U", strings.Repeat("x", 15<<10), ""); response.Code != int32(protocol.Success) {
				break
			}
			if sent++; sent%4 == 0 {
				time.Sleep(500 * time.Millisecond)
			}
			if reportedAt == 0 && sent%16 == 0 && strings.Contains(w.healthOf(condition.UnreadBacklog), "consumer group cg") {
				reportedAt = sent
			}
		}
		require.Greater(t, reportedAt, sent/3)
		require.Less(t, reportedAt, sent*2/3)
		time.Sleep(10 * time.Second)
		w.findMaster()
		require.Contains(t, string(w.sendTrace().Remark), "quorate group skip cg --topic U")
		require.Len(t, w.Bodies(w.master, "U"), int(sent))

		w.commit("cg", "U", sent)
		cluster.Wait(t, func() bool { w.findMaster(); return w.sendTrace().Code == int32(protocol.Success) })
		cluster.Wait(t, func() bool { return w.healthOf(condition.UnreadBacklog) == "" })
	})
}

func TestMasterRefusesSendsThatNeedAReplicaFullOfUnreadMessages(t *testing.T) {
	onWard(t, smallFiles(), func(t *testing.T, w *ward) {
		w.readT()
		w.put("U")
		w.popAndAck(3)
		w.put("U")
		w.closeFiles(2)
		w.disks[w.replicas()[0]].FillTo(0.92, 1<<30)
		time.Sleep(5 * time.Second)
		w.OK(w.sendTrace())

		w.disks[w.replicas()[1]].FillTo(0.92, 1<<30)
		time.Sleep(5 * time.Second)
		require.Regexp(t, "disk full at replica .* cg has not consumed 3 messages of U", string(w.sendTrace().Remark))
		w.popAndAck(3)
		cluster.Wait(t, func() bool { return w.logBegin(w.replicas()[1]) != "0" })
		w.disks[w.replicas()[1]].SetCapacity(0)
		cluster.Wait(t, func() bool { return w.sendTrace().Code == int32(protocol.Success) })
	})
}

func TestAReplicaWithASmallerDiskHasItsMasterRelocateTimers(t *testing.T) {
	onWard(t, smallFiles(), func(t *testing.T, w *ward) {
		w.readT()
		w.put("U", "TIMER_DELAY_SEC", "86400")
		w.closeFiles(2)
		small := w.replicas()[0]
		w.disks[small].FillTo(0.87, 1<<30)
		cluster.Wait(t, func() bool { return w.logBegin(small) != "0" })
		require.Equal(t, "0", w.logBegin(w.master))
		copied := w.Runtime(w.master)["commitLogMaxOffset"]
		time.Sleep(time.Minute)
		require.Equal(t, copied, w.Runtime(w.master)["commitLogMaxOffset"], "the timers are copied once")
	})
}

func TestAProxyStopsHoldingSendsForADiskThatStaysFull(t *testing.T) {
	onLoneBroker(t, smallFiles(), func(t *testing.T, w *ward) {
		proxy := w.StartProxy(nil).Addr()
		w.closeFiles(2)
		send := func() *protocol.Command {
			response, err := w.Client.Invoke(t.Context(), proxy, protocol.NewRequest(&protocol.SendMessageRequest{ProducerGroup: "pg", Topic: "T"}, []byte("x")))
			require.NoError(t, err)
			return response
		}
		cluster.Wait(t, func() bool { return send().Code == int32(protocol.Success) })
		w.fillDisks(0.95)
		time.Sleep(5 * time.Second)
		require.Contains(t, string(send().Remark), "no consumer has read")
		began := time.Now()
		require.Contains(t, string(send().Remark), "no consumer has read")
		require.Zero(t, time.Since(began), "on fake time, only holding takes any")
		w.fillDisks(0.5)
		cluster.Wait(t, func() bool { return send().Code == int32(protocol.Success) })
	})
}

func TestAPendingDelayIsReportedLongBeforeSendsAreRefused(t *testing.T) {
	onLoneBroker(t, smallFiles(), func(t *testing.T, w *ward) {
		w.readT()
		w.put("U", "DELAY", "18")
		w.closeFiles(20)
		w.disks[0].FillTo(0.7, 64<<16)
		cluster.Wait(t, func() bool { return strings.Contains(w.healthOf(condition.UnreadBacklog), "the oldest for topic U") })
	})
}

func TestBacklogThatExpiresInTimeIsNotReported(t *testing.T) {
	onLoneBroker(t, smallFiles(), func(t *testing.T, w *ward) {
		w.closeFiles(20)
		w.disks[0].FillTo(0.7, 64<<16)
		cluster.Wait(t, func() bool { return strings.Contains(w.healthOf(condition.UnreadBacklog), "topic T") })
		w.age(40 * time.Hour) // the log has needed that long for the first half of its room
		cluster.Wait(t, func() bool { return w.healthOf(condition.UnreadBacklog) == "" })
		require.Equal(t, "0", w.logBegin(0))
	})
}

func TestDeadLettersAreReportedBeforeTheyExpire(t *testing.T) {
	keys := smallFilesWith(cluster.Keys{"metricsExporterType": "PROM"})
	onLoneBroker(t, keys, func(t *testing.T, w *ward) {
		w.readT()
		w.sendBack(-1)
		w.closeFiles(2)
		w.age(47 * time.Hour)
		time.Sleep(5 * time.Second)
		require.Empty(t, w.healthOf(condition.DeadLettersExpiring))
		w.age(49 * time.Hour)
		cluster.Wait(t, func() bool {
			return strings.Contains(w.healthOf(condition.DeadLettersExpiring), "1 dead letters of consumer group cg")
		})

		w.age(73 * time.Hour)
		w.OK(w.Ask(0, &protocol.DeleteExpiredCommitLogRequest{}, nil))
		w.awaitDeletions()
		require.Regexp(t, `WARN.*unread-removed.*1 dead letters of consumer group cg`, w.Nodes[0].Log())
		_, metrics := w.Nodes[0].Get("/metrics")
		require.Regexp(t, `(?m)^rmq_retention_unread_deleted_total.* 1$`, metrics)
		cluster.Wait(t, func() bool { return w.healthOf(condition.DeadLettersExpiring) == "" })
	})
}

// switchTo drains masters until a member leads.
func (w *ward) switchTo(id int) {
	for w.master = w.Leader(); w.master != id; w.master = w.Leader() {
		w.OK(w.Ask(w.master, &protocol.DrainRequest{}, nil))
	}
}

func TestReplicaWhoseDiskWasFullDeliversEverythingAfterASwitchover(t *testing.T) {
	onWard(t, smallFiles(), func(t *testing.T, w *ward) {
		w.commit("cg", "T", 0)
		messages, replica := w.fillFiles(), w.replicas()[0]
		time.Sleep(5 * time.Second)
		w.disks[replica].FillTo(0.89, 1<<30)
		time.Sleep(20 * time.Second)
		w.disks[replica].FillTo(0.78, 1<<30)
		time.Sleep(5 * time.Second)
		w.switchTo(replica)
		require.Len(t, w.Bodies(replica, "T"), messages)
	})
}

func TestReplicaWithoutRoomForUnreadMessagesRanksLast(t *testing.T) {
	onWard(t, smallFilesWith(cluster.Keys{"cleanFileForciblyEnable": "true"}), func(t *testing.T, w *ward) {
		w.commit("cg", "T", 0)
		messages, short := w.fillFiles(), min(w.replicas()[0], w.replicas()[1])
		w.disks[short].FillTo(0.89, 1<<30)
		cluster.Wait(t, func() bool { return w.logBegin(short) != "0" })
		time.Sleep(5 * time.Second)
		w.disks[short].FillTo(0.78, 1<<30)
		w.OK(w.Ask(short, &protocol.UpdateBrokerConfigRequest{}, []byte("cleanFileForciblyEnable=consumed")))
		w.awaitBlame(condition.LogIncomplete, short)
		w.OK(w.Ask(w.master, &protocol.DrainRequest{}, nil))
		require.Len(t, w.Bodies(w.findMaster(), "T"), messages)

		w.commit("cg", "T", int64(messages))
		w.awaitBlame("")
	})
}

func TestReplicaCatchesUpWithMoreThanItsDiskHolds(t *testing.T) {
	onWard(t, smallFiles(), func(t *testing.T, w *ward) {
		small := w.replicas()[0]
		w.Stop(small)
		w.Settled()
		w.disks[small].FillTo(0.8, 128<<16)
		for i := range 4 * 40 {
			w.OK(w.SendTo(w.master, "T", fmt.Sprint(i, strings.Repeat("x", 15<<10)), ""))
		}
		w.readT()
		w.Start(small)
		w.Settled()
		require.NotEqual(t, "0", w.logBegin(small))
		require.Equal(t, "0", w.logBegin(w.master))
	})
}

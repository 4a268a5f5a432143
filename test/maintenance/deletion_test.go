package maintenance_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/broker/consumer/offset"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/test/cluster"
)

// deletionGroup is a replica group with the requests that these scenarios repeat.
type deletionGroup struct{ *cluster.Group }

func deletionScenario(t *testing.T, size int, keys cluster.Keys, run func(g deletionGroup, master int)) {
	t.Parallel()
	cluster.Run(t, cluster.FakeTime, func(_ *testing.T, rig *cluster.Cluster) {
		g := deletionGroup{rig.ControlledGroup("g", size, keys)}
		run(g, g.Settled())
	})
}

// deletionPatientKeys keep a replica that is down in the SyncStateSet for longer than a write waits for it.
func deletionPatientKeys() cluster.Keys {
	return cluster.Keys{"slaveTimeout": "500", "haMaxTimeSlaveNotCatchup": "15000", "checkSyncStateSetPeriod": "5000"}
}

func (g deletionGroup) putTopic(id int, name string, queues int32) *protocol.Command {
	return g.Ask(id, &protocol.CreateTopicRequest{
		Topic: name, DefaultTopic: "TBW102", ReadQueueNums: queues, WriteQueueNums: queues, Perm: 6, TopicFilterType: "SINGLE_TAG",
	}, nil)
}

func (g deletionGroup) deleteTopic(id int, name string) *protocol.Command {
	return g.Ask(id, &protocol.DeleteTopicRequest{Topic: name}, nil)
}

func (g deletionGroup) hasTopic(id int, name string) bool {
	return g.Ask(id, &protocol.GetTopicConfigRequest{Topic: name}, nil).Code == int32(protocol.Success)
}

func (g deletionGroup) commit(id int, group string, to int64) {
	g.OK(g.Ask(id, &protocol.UpdateConsumerOffsetRequest{ConsumerGroup: group, Topic: "T", CommitOffset: to}, nil))
}

func (g deletionGroup) offsets(id int) map[string]map[int32]int64 {
	var c offset.Content
	require.NoError(g, fastjson.Unmarshal(g.OK(g.Ask(id, &protocol.GetAllConsumerOffsetRequest{}, nil)).Body, &c))
	return c.OffsetTable
}

// failOver kills the master of two members, and brings it back as a replica.
func (g deletionGroup) failOver(master int) (next int) {
	g.Kill(master)
	next = g.Settled()
	g.Start(master)
	require.Equal(g, next, g.Settled())
	return next
}

func (g deletionGroup) awaitBodies(id int, topic string, want ...string) {
	g.Helper()
	cluster.Wait(g, func() bool { return len(g.Bodies(id, topic)) >= len(want) }, "member %d lacks messages", id)
	require.ElementsMatch(g, want, g.Bodies(id, topic))
}

func (g deletionGroup) sendToQueue(id int, queue int32, body, properties string) *protocol.Command {
	return g.OK(g.Ask(id, &protocol.SendMessageRequest{
		ProducerGroup: "pg", Topic: "T", DefaultTopic: "TBW102", DefaultTopicQueueNums: 1, QueueID: queue, Properties: properties,
	}, []byte(body)))
}

func (g deletionGroup) commitHalf(id int, half *protocol.Command) {
	_, at, err := message.ParseOffsetID(half.Ext.Get("msgId"))
	require.NoError(g, err)
	queueOffset, err := strconv.ParseInt(half.Ext.Get("queueOffset"), 10, 64)
	require.NoError(g, err)
	g.OK(g.Ask(id, &protocol.EndTransactionRequest{
		ProducerGroup: "pg", TranStateTableOffset: queueOffset, CommitLogOffset: at, CommitOrRollback: int32(message.TransactionCommit), MsgID: "U",
	}, nil))
}

func (g deletionGroup) awaitDrops(id, count int) {
	cluster.Wait(g, func() bool {
		return strings.Count(g.Nodes[id].Log(), "dropping a pending message of a deleted or purged topic") >= count
	})
}

const (
	deletionTimer = "TIMER_DELAY_SEC\x0130\x02"
	deletionDelay = "DELAY\x013\x02" // 10 s
	deletionHalf  = "TRAN_MSG\x01true\x02PGROUP\x01pg\x02"
)

func TestDeletionThatIsTruncatedNeverTakesEffect(t *testing.T) {
	deletionScenario(t, 2, deletionPatientKeys(), func(g deletionGroup, first int) {
		second, want := 1-first, []string{"old"}
		g.OK(g.putTopic(first, "T", 1))
		g.OK(g.SendTo(first, "T", "old", ""))
		g.Kill(second)
		require.NotZero(g, g.SendTo(first, "T", strings.Repeat("unconfirmed", 500), "").Code)
		require.NotZero(g, g.deleteTopic(first, "T").Code)
		g.Kill(first)
		g.Start(second)
		require.Equal(g, second, g.Settled())
		g.Start(first)
		g.Settled()
		for i := range 5 {
			want = append(want, fmt.Sprint("new", i))
			g.OK(g.SendTo(second, "T", want[i+1], ""))
		}
		g.OK(g.SendTo(second, "Other", strings.Repeat("beyond the deletion", 500), ""))
		g.awaitBodies(g.failOver(second), "T", want...)
		g.awaitBodies(g.failOver(first), "T", want...)
	})
}

func TestDeletionThatTimedOutTakesEffectAtItsPlace(t *testing.T) {
	deletionScenario(t, 2, deletionPatientKeys(), func(g deletionGroup, master int) {
		g.OK(g.putTopic(master, "T", 1))
		g.OK(g.SendTo(master, "T", "old", ""))
		g.commit(master, "cg", 1)
		g.Kill(1 - master)
		require.Contains(g, string(g.deleteTopic(master, "T").Remark), "may still take effect")
		require.Equal(g, []string{"old"}, g.Bodies(master, "T"))
		for _, properties := range []string{"", deletionTimer, deletionDelay, deletionHalf} {
			require.EqualValues(g, protocol.ServiceNotAvailable, g.SendTo(master, "T", "refused", properties).Code)
		}
		require.EqualValues(g, protocol.ServiceNotAvailable, g.putTopic(master, "T", 2).Code)
		require.Equal(g, "T", g.Runtime(master)["pendingDeletions"])

		g.Start(1 - master)
		cluster.Wait(g, func() bool { return !g.hasTopic(master, "T") })
		cluster.Wait(g, func() bool { return g.SendTo(master, "T", "new", "").Code == 0 })
		g.Settled()
		next := g.failOver(master)
		g.awaitBodies(next, "T", "new")
		require.NotContains(g, g.offsets(next), "T@cg")
	})
}

// Java's tools send a topic's deletion to every broker, and a replica may get it first.
func TestReplicaForwardsTheDeletionOfATopic(t *testing.T) {
	deletionScenario(t, 3, nil, func(g deletionGroup, master int) {
		g.OK(g.putTopic(master, "T", 1))
		g.OK(g.SendTo(master, "T", "deleted", ""))
		for _, id := range []int{(master + 1) % 3, master, (master + 2) % 3} {
			g.OK(g.deleteTopic(id, "T"))
			for member := range g.Nodes {
				require.False(g, g.hasTopic(member, "T"))
			}
		}
		g.OK(g.putTopic(master, "T", 1))
		g.Kill(master)
		require.NotZero(g, g.deleteTopic((master+1)%3, "T").Code, "no master has deleted it")
		require.True(g, g.hasTopic((master+1)%3, "T"))
	})
}

func TestDeletionThatIsRefusedHasNoEffect(t *testing.T) {
	deletionScenario(t, 2, cluster.Keys{"minInSyncReplicas": "2"}, func(g deletionGroup, master int) {
		g.OK(g.putTopic(master, "T", 1))
		g.OK(g.SendTo(master, "T", "kept", ""))
		g.commit(master, "cg", 1)
		g.Kill(1 - master)
		cluster.Wait(g, func() bool { return g.State(master).Lacks == protocol.LacksReplicas })
		require.Contains(g, string(g.Ask(master, &protocol.DeleteSubscriptionGroupRequest{GroupName: "cg", CleanOffset: true}, nil).Remark), "deletion refused")
		require.Contains(g, string(g.deleteTopic(master, "T").Remark), "deletion refused")
		g.Start(1 - master)
		g.Settled()
		g.OK(g.SendTo(master, "T", "later", ""))
		for id := range g.Nodes {
			require.True(g, g.hasTopic(id, "T"))
			cluster.Wait(g, func() bool { return g.offsets(id)["T@cg"] != nil }) // replicas copy offsets in the background
		}
		g.awaitBodies(master, "T", "kept", "later")
	})
}

// The replica has the records but none of the metadata: the master dies before it hears that they are confirmed.
func TestDeletionIsAppliedByTheNextMaster(t *testing.T) {
	deletionScenario(t, 2, deletionPatientKeys(), func(g deletionGroup, master int) {
		for _, name := range []string{"T", "Gone"} {
			g.OK(g.putTopic(master, name, 1))
			g.OK(g.SendTo(master, name, "old", ""))
		}
		g.commit(master, "cg", 1)
		cluster.Wait(g, func() bool { return g.offsets(1 - master)["T@cg"] != nil })
		g.Net.CutOneWay(g.Nodes[1-master].Host(), g.Nodes[master].Host())
		require.NotZero(g, g.deleteTopic(master, "Gone").Code)
		require.NotZero(g, g.Ask(master, &protocol.DeleteSubscriptionGroupRequest{GroupName: "cg", CleanOffset: true}, nil).Code)
		g.Net.Reset(g.Nodes[1-master].Host(), g.Nodes[master].Host())
		g.Kill(master)
		g.Net.Heal(g.Nodes[1-master].Host(), g.Nodes[master].Host())
		next := g.Settled()
		g.Start(master)
		g.Settled()
		for _, id := range []int{next, master} {
			cluster.Wait(g, func() bool { return !g.hasTopic(id, "Gone") && g.offsets(id)["T@cg"] == nil }, "member %d", id)
		}
		g.awaitBodies(next, "T", "old")
	})
}

func TestDeletionDropsWaitingMessagesAndSurvivesAFailover(t *testing.T) {
	deletionScenario(t, 2, nil, func(g deletionGroup, master int) {
		g.OK(g.putTopic(master, "T", 1))
		g.sendToQueue(master, 0, "timer", deletionTimer)
		g.sendToQueue(master, 0, "delay", deletionDelay)
		half := g.sendToQueue(master, 0, "half", deletionHalf)
		g.OK(g.SendTo(master, "Other", "after the timer", "TIMER_DELAY_SEC\x0131\x02"))
		g.OK(g.deleteTopic(master, "T"))
		g.commitHalf(master, half)
		g.awaitBodies(master, "Other", "after the timer")
		g.awaitDrops(master, 3)
		next := g.failOver(master)
		require.False(g, g.hasTopic(next, "T"))
		g.OK(g.putTopic(next, "T", 1))
		g.OK(g.SendTo(next, "T", "new", deletionDelay))
		g.awaitBodies(next, "T", "new")
	})
}

func TestRecreatedTopicGetsNoMessageThatWaitedForTheDeletedOne(t *testing.T) {
	deletionScenario(t, 2, nil, func(g deletionGroup, master int) {
		g.OK(g.putTopic(master, "T", 1))
		g.sendToQueue(master, 0, "timer", deletionTimer)
		g.sendToQueue(master, 0, "never decided", deletionHalf)
		half := g.sendToQueue(master, 0, "half", deletionHalf)
		scheduled := g.sendToQueue(master, 0, "half with a timer", deletionHalf+deletionTimer)
		g.OK(g.deleteTopic(master, "T"))
		g.OK(g.putTopic(master, "T", 1))
		g.commitHalf(master, half)
		g.commitHalf(master, scheduled)
		g.commitHalf(master, g.sendToQueue(master, 0, "new half", deletionHalf))
		g.sendToQueue(master, 0, "new timer", "TIMER_DELAY_SEC\x0140\x02")
		next := g.failOver(master)
		cluster.Wait(g, func() bool { return slices.Contains(g.Bodies(next, "T"), "new timer") })
		require.Equal(g, []string{"new half", "new timer"}, g.Bodies(next, "T"))
		g.awaitDrops(next, 2) // the timer, and the transaction that would otherwise be checked for days
	})
}

// A timer creates the topic again, and the master dies before the replica has copied it.
func TestDeletionSparesTheTimersOfTheNextTopic(t *testing.T) {
	deletionScenario(t, 2, nil, func(g deletionGroup, master int) {
		g.OK(g.putTopic(master, "T", 1))
		g.OK(g.deleteTopic(master, "T"))
		g.sendToQueue(master, 0, "timer", deletionTimer)
		require.False(g, g.hasTopic(1-master, "T"))
		g.awaitBodies(g.failOver(master), "T", "timer")
	})
}

// The replica has the record, but is elected before it has copied the result.
func TestRepeatedDeletionOfAGroupKeepsLaterPOPState(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.FakeTime, func(t *testing.T, rig *cluster.Cluster) {
		disks := []*vfs.Crashable{vfs.NewCrashable(), vfs.NewCrashable()}
		keys := cluster.Keys{"mappedFileSizeCommitLog": "65536", "mappedFileSizeConsumeQueue": "400", "maxHashSlotNum": "100", "maxIndexNum": "400"}
		g := deletionGroup{rig.ControlledGroup("g", 2, keys, func(id int, n *cluster.Node) { n.Disk, n.Dir = disks[id], "/store" })}
		master := g.Settled()
		g.OK(g.SendTo(master, "T", "a", ""))
		consumer := popAt(g.Group, master, "cg", false)
		popExactly(t, consumer, 1, "a")
		disks[1-master].SetFault(func(_, name string) error {
			if strings.Contains(name, "subscriptionGroup") {
				return syscall.ENOSPC
			}
			return nil
		})
		deleted := g.Ask(master, &protocol.DeleteSubscriptionGroupRequest{GroupName: "cg", CleanOffset: true}, nil)
		require.Contains(t, string(deleted.Remark), "not replicated")
		require.NoError(t, consumer.Ack(popExactly(t, consumer, 1, "a")[0]))

		g.Kill(master)
		disks[1-master].SetFault(nil)
		next := g.Settled()
		g.Start(master)
		require.Equal(t, next, g.Settled())
		time.Sleep(5 * time.Second) // the deletion is retried
		g.OK(g.SendTo(next, "T", "b", ""))
		popExactly(t, popAt(g.Group, next, "cg", false), 2, "b")
	})
}

func TestDeletionOfOffsetsOutlastsALaterOneWithoutThem(t *testing.T) {
	deletionScenario(t, 3, nil, func(g deletionGroup, master int) {
		away := (master + 1) % 3
		g.OK(g.SendTo(master, "T", "x", ""))
		g.commit(master, "cg", 1)
		cluster.Wait(g, func() bool { return g.offsets(away)["T@cg"] != nil })
		g.Stop(away)
		g.OK(g.SendTo(master, "T", "leaves the replica behind", ""))
		g.Settled()
		g.OK(g.Ask(master, &protocol.DeleteSubscriptionGroupRequest{GroupName: "cg", CleanOffset: true}, nil))
		g.OK(g.Ask(master, &protocol.UpdateAndCreateSubscriptionGroupRequest{}, []byte(`{"groupName":"cg"}`)))
		g.OK(g.Ask(master, &protocol.DeleteSubscriptionGroupRequest{GroupName: "cg"}, nil))
		g.Start(away)
		g.Settled()
		require.NotContains(g, g.offsets(away), "T@cg", "it can be elected now")
	})
}

func TestDeletionStopsEscapes(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.FakeTime, func(t *testing.T, rig *cluster.Cluster) {
		g := deletionGroup{rig.ActingGroup("g", 2, cluster.Keys{"enableRemoteEscape": "true", "messageDelayLevel": "1s 2s 25s", "transactionTimeOut": "60000"})}
		other := deletionGroup{rig.ActingGroup("other", 1, cluster.Keys{"inSyncReplicas": "1"})}
		g.AwaitReplicas()
		other.OK(other.putTopic(0, "T", 1))
		g.sendToQueue(0, 0, "timer", deletionTimer)
		g.sendToQueue(0, 0, "delay", deletionDelay)
		g.sendToQueue(0, 0, "half", deletionHalf)
		g.OK(g.deleteTopic(0, "T"))
		cluster.Wait(t, func() bool { return g.State(1).Dispatched == g.State(0).Dispatched })
		g.Stop(0)
		g.AwaitActing(1, true)
		g.awaitDrops(1, 3)
		require.Empty(t, other.Bodies(0, "T"))
		require.Equal(t, "0", g.Runtime(1)["escapedMessages"])
	})
}

func TestShrunkTopicStillGetsItsWaitingMessages(t *testing.T) {
	deletionScenario(t, 2, nil, func(g deletionGroup, master int) {
		g.OK(g.putTopic(master, "T", 4))
		var want []string
		var halves []*protocol.Command
		for queue := range int32(4) {
			bodies := []string{fmt.Sprint("timer", queue), fmt.Sprint("delay", queue), fmt.Sprint("half", queue)}
			g.sendToQueue(master, queue, bodies[0], deletionTimer)
			g.sendToQueue(master, queue, bodies[1], deletionDelay)
			halves, want = append(halves, g.sendToQueue(master, queue, bodies[2], deletionHalf)), append(want, bodies...)
		}
		g.OK(g.putTopic(master, "T", 2))
		for _, half := range halves {
			g.commitHalf(master, half)
		}
		cluster.Wait(g, func() bool { return slices.Contains(g.Bodies(master, "T"), "delay3") })
		next := g.failOver(master) // which must find the deliveries in their new queues
		g.awaitBodies(next, "T", want...)
		require.EqualValues(g, protocol.IllegalOperation, g.putTopic(next, "T", 1).Code, "no consumer group has read them")
	})
}

func TestMetadataSyncEndsAtAPromotion(t *testing.T) {
	deletionScenario(t, 2, nil, func(g deletionGroup, master int) {
		next := 1 - master
		for range 2 {
			g.OK(g.SendTo(master, "T", "x", ""))
		}
		g.commit(master, "cg", 2)
		cluster.Wait(g, func() bool { return g.offsets(next)["T@cg"] != nil }) // the next periodic sync is 3 s away
		g.Net.Delay(g.Nodes[master].Host(), g.Nodes[next].Host(), 600*time.Millisecond)
		synced := make(chan struct{})
		go func() {
			defer close(synced)
			g.Ask(next, &protocol.SyncTablesRequest{MasterEpoch: 1, Progress: new(true)}, nil)
		}()
		time.Sleep(1300 * time.Millisecond) // topics and groups have arrived; three responses about offsets follow
		_, _, err := g.Admin().ElectMaster(g.Context(), g.Controllers()[0].Addr(), "DefaultCluster", "g", int64(next+1))
		require.NoError(g, err)
		cluster.Wait(g, func() bool { return g.State(next).Lacks == "" })
		g.commit(next, "cg", 0) // a consumer seeks back
		select {
		case <-synced:
			require.Fail(g, "the sync ended before the promotion")
		default:
		}
		<-synced
		require.Equal(g, map[int32]int64{0: 0}, g.offsets(next)["T@cg"])
	})
}

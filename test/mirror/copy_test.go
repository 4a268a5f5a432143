package mirror_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/admin/mirror"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/test/cluster"
)

// expiring makes a site delete its files on request.
var expiring = cluster.Keys{"mappedFileSizeCommitLog": "65536", "maxMessageSize": "32768", "fileReservedTime": "0", "deleteWhen": "23"}

func TestMessagesMetadataAndOffsetsAreCopied(t *testing.T) {
	onMirror(t, setup{}, func(t *testing.T, r *rig) {
		r.sendMany("m", 100)
		r.send("\xff\x00binary", message.Keys, "order-7", message.Tags, "paid")
		r.from.commit("g", 40)
		mode := admin.ConsumeMode{Topic: "T", ConsumerGroup: "g", Mode: "POP"}
		require.NoError(t, r.from.admin.SetConsumeMode(t.Context(), r.from.master(), mode))
		time.Sleep(time.Second) // so that a new store time would differ
		r.run()
		s := r.caughtUp()
		require.Equal(t, protocol.MirrorStatus{State: protocol.MirrorFollowing, Now: s.Now, Term: s.Term, RoundTime: s.RoundTime, Source: s.Source}, s)
		require.Equal(t, []string{r.from.master()}, s.Source.Addrs)
		r.requireEqual("T", 0)
		require.EqualValues(t, 40, r.to.committed("g"))
		modes, err := r.to.admin.ConsumeModes(t.Context(), r.to.master(), "g")
		require.NoError(t, err)
		require.Equal(t, []admin.ConsumeMode{mode}, modes)

		r.from.createTopic("T", 3)
		r.from.createTopic("New", 1)
		r.OK(r.Invoke(r.from.master(), &protocol.SendMessageRequest{Topic: "T", QueueID: 2, ProducerGroup: "pg", DefaultTopic: "TBW102"}, []byte("third")))
		r.OK(r.Send(r.from.master(), "New", "new", ""))
		r.caughtUp()
		r.requireEqual("T", 2)
		require.NoError(t, r.from.admin.DeleteTopic(t.Context(), "DefaultCluster", "New"))
		r.caughtUp()
		require.Equal(t, []string{"new"}, r.to.bodies("New"), "a deletion is not copied")
	})
}

func TestKeysAreFoundAlthoughTheLogIsNotOrderedByTime(t *testing.T) {
	onMirror(t, setup{}, func(t *testing.T, r *rig) {
		stored := map[string]int64{}
		for i := range 8 {
			topic := fmt.Sprint("T", i)
			r.OK(r.Send(r.from.master(), topic, topic, string(message.MakeProperties(map[string]string{message.Keys: "k"}))))
			stored[topic] = time.Now().UnixMilli()
			time.Sleep(10 * time.Second)
		}
		r.run()
		r.caughtUp()
		for topic, at := range stored {
			for begin, want := range map[int64]protocol.ResponseCode{at - 5000: protocol.Success, at - 20_000: protocol.QueryNotFound, at + 5000: protocol.QueryNotFound} {
				response := r.to.Ask(0, &protocol.QueryMessageRequest{Topic: topic, Key: "k", MaxNum: 8, BeginTimestamp: begin, EndTimestamp: begin + 10_000}, nil)
				require.EqualValues(t, want, response.Code, "%s from %d", topic, begin-at)
			}
		}
	})
}

func TestMirrorRefusesSendsAndPopsUntilItIsPromoted(t *testing.T) {
	onMirror(t, setup{}, func(t *testing.T, r *rig) {
		r.send("m")
		stop := r.run()
		r.caughtUp()
		r.to.Kill(0)
		r.to.Start(0)
		pop := &protocol.PopMessageRequest{ConsumerGroup: "g", Topic: "T", MaxMsgNums: 1, InvisibleTime: 10_000}
		for _, response := range []*protocol.Command{
			r.to.SendTo(0, "T", "own", ""), r.to.Ask(0, pop, nil), r.to.Ask(0, &protocol.ConsumerSendMsgBackRequest{Group: "g"}, nil),
		} {
			require.EqualValues(t, protocol.NoPermission, response.Code)
			require.Contains(t, string(response.Remark), "is a mirror")
		}
		r.promote(0)
		r.send("after")
		r.OK(r.to.SendTo(0, "T", "own", ""))
		time.Sleep(5 * time.Second)
		stop()
		require.Equal(t, []string{"m", "own"}, r.to.bodies("T"))
		require.ErrorContains(t, mirror.Run(t.Context(), r.cfg), "can no longer be a mirror")
	})
}

func TestWrongTargetIsRefused(t *testing.T) {
	onMirror(t, setup{}, func(t *testing.T, r *rig) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		r.send("m")
		self := r.cfg
		self.To = self.From
		require.ErrorContains(t, mirror.Run(ctx, self), "the same broker")
		r.OK(r.to.SendTo(0, "Own", "m", ""))
		require.ErrorContains(t, mirror.Run(ctx, r.cfg), "has messages of its own, in topic Own")
	})
}

func TestNamedTopicsAndGroups(t *testing.T) {
	onMirror(t, setup{}, func(t *testing.T, r *rig) {
		r.sendMany("m", 5)
		r.send("delayed", message.DelayTimeLevel, "18")
		r.OK(r.from.SendTo(0, "Other", "m", ""))
		r.from.commit("g", 3)
		r.from.commit("other", 4)
		r.cfg.Topics, r.cfg.Groups = []string{"T"}, []string{"g"}
		r.run()
		require.Zero(t, r.caughtUp().Pending)
		r.requireEqual("T", 0)
		require.EqualValues(t, 3, r.to.committed("g"))
		_, err := r.to.admin.TopicConfig(t.Context(), r.to.master(), "Other")
		require.True(t, admin.Is(err, protocol.TopicNotExist))
	})
}

func TestRestartsSecondMirrorsAndFailoversCopyOnce(t *testing.T) {
	onMirror(t, setup{sources: 2, targets: 2}, func(t *testing.T, r *rig) {
		r.run()
		stop := r.run()
		for round := range 8 {
			r.sendMany(fmt.Sprint(round, "-"), 40)
			r.from.commit("g", int64(40*round))
			time.Sleep(time.Duration(round) * 170 * time.Millisecond)
			side := []site{r.from, r.to}[round%2]
			master := side.Settled()
			side.Kill(master)
			stop()
			stop = r.run()
			side.Settled()
			r.sendMany(fmt.Sprint(round, "+"), 3)
			side.Start(master)
			side.Settled()
		}
		r.from.commit("g", 300)
		require.Equal(t, protocol.MirrorFollowing, r.caughtUp().State)
		require.Len(t, r.to.bodies("T"), 8*43)
		r.requireEqual("T", 0)
		require.EqualValues(t, 300, r.to.committed("g"))
	})
}

// Under a quota, fake time counts the messages that the mirrors pull.
func TestTwoMirrorsDoNotDiscardEachOthersBatches(t *testing.T) {
	onMirror(t, setup{}, func(t *testing.T, r *rig) {
		const messages, rate, pullsPerMessage = 300, 50, 6
		r.sendMany(strings.Repeat("x", 4<<10), messages)
		require.NoError(t, r.from.admin.SetQuota(t.Context(), r.from.master(), admin.Quota{Resource: "Group:*", ReceiveRate: rate}))
		began := time.Now()
		r.run()
		time.Sleep(time.Second)
		r.run()
		r.caughtUp()
		require.Less(t, time.Since(began), pullsPerMessage*messages*time.Second/rate)
		r.requireEqual("T", 0)
	})
}

func TestReusedOffsetsAreReportedAndNeverMerged(t *testing.T) {
	for name, refill := range map[string]int{"shorter": 3, "as long": 5, "longer": 9} {
		t.Run(name, func(t *testing.T) {
			onMirror(t, setup{}, func(t *testing.T, r *rig) {
				r.sendMany("old", 5)
				stop := r.run()
				r.caughtUp()
				stop()
				old := r.to.bodies("T")
				require.NoError(t, r.from.admin.DeleteTopic(t.Context(), "DefaultCluster", "T"))
				r.from.createTopic("T", 2)
				r.sendMany("new", refill)
				r.OK(r.from.SendTo(0, "Other", "m", ""))
				changed := time.Now().UnixMilli()
				r.run()
				s := r.awaitStatus(func(s protocol.MirrorStatus) bool { return s.State == protocol.MirrorDiverged })
				require.Contains(t, s.Problems[0], "queue T/0: diverged")
				if name == "shorter" { // so is the queue of a new master, until it has a lease
					require.Greater(t, time.Since(time.UnixMilli(changed)), 20*time.Second)
				}
				r.sendMany("more", 9)
				time.Sleep(15 * time.Second)
				s = r.awaitStatus(func(s protocol.MirrorStatus) bool { return s.State == protocol.MirrorDiverged })
				require.Less(t, s.RoundTime, changed)
				require.Equal(t, old, r.to.bodies("T"))
				require.Equal(t, []string{"m"}, r.to.bodies("Other"))

				require.NoError(t, r.to.admin.DeleteTopic(t.Context(), "DefaultCluster", "T"))
				require.Equal(t, protocol.MirrorFollowing, r.caughtUp().State)
				r.requireEqual("T", 0)
			})
		})
	}
}

func TestNewMasterWithoutAReplicaIsNoDivergence(t *testing.T) {
	onMirror(t, setup{sources: 2, source: cluster.Keys{"inSyncReplicas": "2", "minInSyncReplicas": "2"}}, func(t *testing.T, r *rig) {
		stop := r.run()
		r.caughtUp()
		stop()
		master := r.from.Settled()
		from, to := r.from.Nodes[master].Host(), r.from.Nodes[1-master].Host()
		r.Net.Delay(from, to, 2*time.Second) // the replica gets the message, but does not learn that it is confirmed
		r.send("last")
		r.run()
		cluster.Wait(r, func() bool { return len(r.to.bodies("T")) == 1 })
		r.Net.Cut(from, to)
		r.from.Kill(master)
		short := r.awaitStatus(func(s protocol.MirrorStatus) bool {
			return strings.Contains(strings.Join(s.Problems, ""), "queue ends at offset 0")
		})
		r.awaitStatus(func(s protocol.MirrorStatus) bool {
			require.Equal(t, protocol.MirrorFollowing, s.State)
			return s.Now > short.Now+(50*time.Second).Milliseconds()
		})
		r.Net.Heal(from, to)
		r.Net.Delay(from, to, 0)
		r.from.Start(master)
		r.caughtUp()
		r.requireEqual("T", 0)
	})
}

func TestCutoverWithoutAMirrorNamesTheRemedyForAShorterQueue(t *testing.T) {
	onMirror(t, setup{}, func(t *testing.T, r *rig) {
		r.sendMany("old", 5)
		stop := r.run()
		r.caughtUp()
		stop()
		require.NoError(t, r.from.admin.DeleteTopic(t.Context(), "DefaultCluster", "T"))
		r.from.createTopic("T", 2)
		r.sendMany("new", 3)
		_, err := r.cutover(t.Context(), func(string) {})
		require.ErrorContains(t, err, "delete the topic at the target")
	})
}

func TestBacklogOfMixedSizesIsCopied(t *testing.T) {
	onMirror(t, setup{}, func(_ *testing.T, r *rig) {
		for _, size := range []int{3000, 300_000, 3000} {
			r.sendMany(strings.Repeat("x", size), 450_000/size)
		}
		r.run()
		r.caughtUp()
		r.requireEqual("T", 0)
	})
}

func TestExpiredMessagesLeaveAGap(t *testing.T) {
	onMirror(t, setup{source: expiring, targets: 2}, func(t *testing.T, r *rig) {
		outrun := func() {
			r.sendMany("expires", 1500) // more than a ConsumeQueue file has entries
			for range 3 {
				r.OK(r.from.SendTo(0, "Filler", strings.Repeat("x", 30_000), ""))
			}
			r.from.expire(func() bool { b := r.from.bounds("T"); return b.MinOffset == b.MaxOffset })
		}
		failOver := func() {
			master := r.to.Settled()
			r.to.Kill(master)
			r.to.Settled()
			r.to.Start(master)
			r.to.Settled()
		}
		outrun()
		stop := r.run()
		require.Zero(t, r.caughtUp().Skipped, "nothing was promised yet")
		failOver()
		require.Equal(t, protocol.TopicOffset{MinOffset: 1500, MaxOffset: 1500}, r.to.bounds("T"))

		before := time.Now().UnixMilli()
		r.sendMany("kept", 2)
		r.caughtUp()
		stop()
		outrun()
		r.run()
		require.GreaterOrEqual(t, r.caughtUp().Skipped, int64(1500))
		failOver()
		require.EqualValues(t, 3002, r.to.bounds("T").MaxOffset)
		r.send("after")
		r.caughtUp()
		r.promote(0)
		failOver()
		require.Equal(t, "3003", r.OK(r.Send(r.to.master(), "T", "own", "")).Ext.Get("queueOffset"))
		cluster.Wait(t, func() bool { return len(r.to.bodies("T")) == 4 })
		require.Equal(t, []string{"kept0", "kept1", "after", "own"}, r.to.bodies("T"))
		first, err := r.to.admin.OffsetAt(t.Context(), r.to.master(), protocol.MessageQueue{Topic: "T"}, before)
		require.NoError(t, err)
		require.EqualValues(t, 1500, first, "a search by time passes the gap")
	})
}

func TestMessagesAboveTheTargetsLimits(t *testing.T) {
	onMirror(t, setup{target: cluster.Keys{"maxMessageSize": "1024", "mappedFileSizeCommitLog": "65536"}}, func(t *testing.T, r *rig) {
		r.send(strings.Repeat("x", 20_000))
		r.send(strings.Repeat("y", 20_000))
		r.run()
		r.caughtUp()
		r.requireEqual("T", 0)
		r.send(strings.Repeat("z", 100_000))
		r.send("after")
		s := r.awaitStatus(func(s protocol.MirrorStatus) bool { return len(s.Problems) > 0 })
		require.Contains(t, s.Problems[0], "mappedFileSizeCommitLog=65536; raise these limits at the target")
		require.Len(t, r.to.bodies("T"), 2)
	})
}

func TestDivergenceOfOneQueueLeavesExpiredOnesAlone(t *testing.T) {
	onMirror(t, setup{source: expiring}, func(t *testing.T, r *rig) {
		r.OK(r.from.SendTo(0, "Idle", "kept", ""))
		stop := r.run()
		r.caughtUp()
		r.fill()
		r.send("old")
		r.caughtUp()
		stop()
		r.from.expire(func() bool { return r.from.bounds("Idle").MinOffset == 1 })
		require.NoError(t, r.from.admin.DeleteTopic(t.Context(), "DefaultCluster", "T"))
		r.from.createTopic("T", 2)
		r.send("new")
		stop = r.run()
		r.awaitStatus(func(s protocol.MirrorStatus) bool { return s.State == protocol.MirrorDiverged })
		stop()
		r.run()
		time.Sleep(3 * time.Second)
		s := r.awaitStatus(func(s protocol.MirrorStatus) bool { return s.State == protocol.MirrorDiverged })
		require.Len(t, s.Problems, 1)
		require.NoError(t, r.to.admin.DeleteTopic(t.Context(), "DefaultCluster", "T"))
		require.Equal(t, protocol.MirrorFollowing, r.caughtUp().State)
		require.Equal(t, []string{"kept"}, r.to.bodies("Idle"))
	})
}

func TestDivergedDelaysNeedAnEmptyTarget(t *testing.T) {
	onMirror(t, setup{}, func(t *testing.T, r *rig) {
		empty := func(s site) {
			s.Kill(0)
			s.Nodes[0] = r.NewBroker("a", s.Nodes[0].Keys)
			s.Start(0)
		}
		r.send("delay", message.DelayTimeLevel, "18")
		r.run()
		r.caughtUp()
		empty(r.from)
		s := r.awaitStatus(func(s protocol.MirrorStatus) bool { return s.State == protocol.MirrorDiverged })
		require.Contains(t, s.Problems[0], "restart this replica group of the target with empty stores")
		empty(r.to)
		require.Equal(t, protocol.MirrorFollowing, r.caughtUp().State)
	})
}

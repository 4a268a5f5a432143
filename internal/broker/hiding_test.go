package broker_test

import (
	"fmt"
	"math"
	"path"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/broker/config"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
)

func (n *node) purge(topic string, before int64) {
	n.Helper()
	n.must(&protocol.PurgeTopicRequest{Topic: topic, BeforeMillis: before}, nil, nil)
}

func maxAgeRequest(topic, change string) *protocol.CreateTopicRequest {
	return &protocol.CreateTopicRequest{Topic: topic, DefaultTopic: "TBW102", ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6, Attributes: change}
}

func (n *node) setMaxAge(topic string, age time.Duration) {
	n.Helper()
	n.must(maxAgeRequest(topic, fmt.Sprintf("+%s=%d", hiding.MaxAgeAttribute, age.Milliseconds())), nil, nil)
}

func bodiesIn(n *node, records []byte) (bodies []string) {
	for len(records) > 0 {
		r, err := message.DecodeRecord(records, true)
		require.NoError(n, err)
		bodies, records = append(bodies, string(r.Body)), records[r.Size:]
	}
	return bodies
}

// drain pulls a queue from offset 0 to its end, as a client does.
func (n *node) drain(group, topic string) (bodies []string) {
	n.Helper()
	n.awaitDispatch()
	for offset := int64(0); ; {
		response := n.ask(&protocol.PullMessageRequest{ConsumerGroup: group, Topic: topic, QueueOffset: offset, MaxMsgNums: 2, SysFlag: 4, Subscription: "*"}, nil)
		if protocol.ResponseCode(response.Code) == protocol.PullNotFound {
			return bodies
		}
		next, err := strconv.ParseInt(response.Ext.Get("nextBeginOffset"), 10, 64)
		require.NoError(n, err)
		require.Greater(n, next, offset, "%s", response.Remark)
		bodies, offset = append(bodies, bodiesIn(n, response.Body)...), next
	}
}

func (n *node) number(request protocol.Request) int64 {
	n.Helper()
	offset, err := strconv.ParseInt(n.must(request, nil, nil).Ext.Get("offset"), 10, 64)
	require.NoError(n, err)
	return offset
}

func physicalOf(n *node, sent protocol.SendMessageResponse) int64 {
	_, offset, err := message.ParseOffsetID(sent.MsgID)
	require.NoError(n, err)
	return offset
}

func (n *node) opensByID(sent protocol.SendMessageResponse) bool {
	return n.ask(&protocol.ViewMessageRequest{Topic: "T", Offset: physicalOf(n, sent)}, nil).Code == 0
}

func (n *node) sendBack(group string, sent protocol.SendMessageResponse) {
	n.Helper()
	n.awaitDispatch()
	n.must(&protocol.ConsumerSendMsgBackRequest{Group: group, Offset: physicalOf(n, sent), OriginTopic: "T"}, nil, nil)
}

func (n *node) lagOf(group string) (lag int64) {
	var stats protocol.ConsumeStats
	n.must(&protocol.GetConsumeStatsRequest{ConsumerGroup: group, Topic: "T"}, nil, &stats)
	for _, o := range stats.OffsetTable {
		lag += o.BrokerOffset - o.ConsumerOffset
	}
	return lag
}

// ageGap separates the old messages from the new ones. It is longer than any event of a test takes.
const ageGap = time.Minute

// hidingActions hide what was sent ageGap ago, and nothing that is sent afterwards.
func hidingActions() map[string]func(*node) {
	return map[string]func(*node){
		"purge":        func(n *node) { n.purge("T", 0) },
		"purge before": func(n *node) { n.purge("T", time.Now().Add(-time.Second).UnixMilli()) },
		"max age":      func(n *node) { n.setMaxAge("T", ageGap-time.Second) },
		"delete": func(n *node) {
			n.must(&protocol.DeleteTopicRequest{Topic: "T"}, nil, nil)
			n.createTopic("T", 1)
		},
	}
}

func TestHiddenMessagesAreOnNoReadPath(t *testing.T) {
	t.Parallel()
	archive := func(g *replicaGroup) {
		end := g.logEnd()
		g.roll()
		for _, m := range g.up() {
			g.await("the file is archived and deleted", func() bool { return m.b.Store().DeleteExpired() == nil && m.b.Store().Begin() >= end })
		}
	}
	nothing := func(*replicaGroup) {}
	for action, hide := range hidingActions() {
		for event, e := range map[string]struct{ before, after func(*replicaGroup) }{
			"at once":   {nothing, nothing},
			"failover":  {nothing, func(g *replicaGroup) { g.leaveTo(g.members[1]) }},
			"power cut": {nothing, (*replicaGroup).powerCut},
			"rebuild": {nothing, func(g *replicaGroup) {
				members, queues := g.up(), path.Join(g.cfg.Store.RootDir, "consumequeue")
				g.crash(members...)
				for _, m := range members {
					require.NoError(g, vfs.RemoveTree(m.disk, queues))
					g.boot(m)
				}
				g.settle()
			}},
			"archived before": {archive, nothing},
			"archived after":  {nothing, func(g *replicaGroup) { archive(g); g.powerCut() }},
		} {
			t.Run(action+"/"+event, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					g := startGroup(t, withBucket(), withLMQs)
					g.createTopic("T", 1)
					send := func(body string) protocol.SendMessageResponse {
						return g.send("T", body, map[string]string{message.Keys: "key", names.DispatchProperty: "%LMQ%q"})
					}
					old := []protocol.SendMessageResponse{send("old"), send("old"), send("old")}
					g.awaitDispatch()
					g.must(&protocol.UpdateConsumerOffsetRequest{ConsumerGroup: "slow", Topic: "T", CommitOffset: 1}, nil, nil)
					e.before(g)
					time.Sleep(ageGap)
					hide(g.node)
					fresh := send("new")
					g.awaitDispatch()
					e.after(g)

					want := []string{"new"}
					g.await("the start is known", func() bool { return g.number(&protocol.GetMinOffsetRequest{Topic: "T"}) == fresh.QueueOffset })
					require.Equal(t, want, g.drain("g", "T"))
					require.Equal(t, want, g.drain("g", "%LMQ%q"))
					g.await("the key is indexed", func() bool { return g.queryIndex("T", "key", "").Code == 0 })
					require.Equal(t, want, bodiesIn(g.node, g.queryIndex("T", "key", "").Body))
					require.Equal(t, fresh.QueueOffset, g.number(&protocol.SearchOffsetRequest{Topic: "T", Timestamp: 1}))
					require.True(t, g.opensByID(fresh))
					for _, sent := range old {
						require.False(t, g.opensByID(sent))
					}
					require.EqualValues(t, 1, g.lagOf("slow"))
					p := g.popper("popping")
					p.take("new")
					p.none()
				})
			})
		}
	}
}

func TestAConsumerAmongHiddenMessagesKeepsItsQueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := startGroup(t)
		g.createTopic("T", 1)
		g.fill(0, popBodies(40)...)
		g.commitOffset("g", 3)
		g.purge("T", 0)
		for _, tags := range []string{"*", "other"} {
			response := g.ask(&protocol.PullMessageRequest{ConsumerGroup: "g", Topic: "T", QueueOffset: 3, MaxMsgNums: 1, SysFlag: 4, Subscription: tags}, nil)
			require.Equal(t, protocol.PullRetryImmediately, protocol.ResponseCode(response.Code))
			require.Equal(t, "40", response.Ext.Get("nextBeginOffset"))
		}
		require.EqualValues(t, 3, g.committed("g"))
		require.Empty(t, g.log.with("unread-removed"), "the operator has confirmed the purge")
	})
}

func TestOnlyAFullPurgeOrDeletionDropsWaitingMessages(t *testing.T) {
	t.Parallel()
	for action, hide := range hidingActions() {
		t.Run(action, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				g := startGroup(t, func(c *config.Config) { c.Delay.Levels = "100s" })
				g.createTopic("T", 1)
				timer := g.send("T", "timer", map[string]string{"TIMER_DELAY_SEC": "100"})
				g.send("T", "level", map[string]string{message.DelayTimeLevel: "1"})
				half := g.send("T", "half", map[string]string{message.TransactionPrepared: "true", message.ProducerGroup: "pg"})
				g.sendBack("g", g.send("T", "retry", nil))
				time.Sleep(ageGap)
				hide(g.node)
				g.leaveTo(g.members[1])

				stays := action == "purge before" || action == "max age"
				var timers protocol.TimerList
				var open protocol.TransactionList
				g.must(&protocol.ListTimersRequest{Limit: 10}, nil, &timers)
				g.must(&protocol.ListTransactionsRequest{}, nil, &open)
				require.Equal(t, [3]bool{stays, stays, stays}, [3]bool{len(timers.Timers) > 0, len(open.Transactions) > 0, g.opensByID(timer)})
				g.endTransaction(half, message.TransactionCommit)
				time.Sleep(45 * time.Second)
				if delivered, retried := g.drain("g", "T"), g.drain("g", "%RETRY%g"); stays {
					require.ElementsMatch(t, []string{"timer", "level", "half"}, delivered)
					require.Equal(t, []string{"retry"}, retried)
				} else {
					require.Empty(t, delivered)
					require.Empty(t, retried)
				}
			})
		})
	}
}

func TestRetriesFollowTheirTopicAndDeadLettersStay(t *testing.T) {
	t.Parallel()
	for action, hide := range hidingActions() {
		t.Run(action, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				g := startGroup(t)
				g.createTopic("T", 1)
				failed, late := g.send("T", "failed", nil), g.send("T", "late", nil)
				g.sendBack("g", failed)
				g.sendBack("g", g.send("Other", "other", nil))
				g.must(&protocol.ConsumerSendMsgBackRequest{Group: "g", Offset: physicalOf(g.node, failed), DelayLevel: -1}, nil, nil)
				p := g.popper("popping")
				popped, inFlight := p.take("failed", "late"), 2*ageGap
				p.change(popped[0], time.Second)
				p.change(popped[1], inFlight)
				time.Sleep(pendingTime + ageGap)
				require.Equal(t, []string{"failed", "other"}, g.drain("g", "%RETRY%g"))

				hide(g.node)
				g.sendBack("g", late)
				time.Sleep(pendingTime + time.Second)
				require.Equal(t, []string{"other"}, g.drain("g", "%RETRY%g"))
				require.Equal(t, []string{"failed"}, g.drain("g", "%DLQ%g"))
				p.none()
				time.Sleep(inFlight - ageGap)
				p.none()
				require.Empty(t, g.log.with("retention deleted message"))

				g.purge("%DLQ%g", 0)
				require.Empty(t, g.drain("g", "%DLQ%g"))
			})
		})
	}
}

func TestAPurgeHidesTheMessagesOfLiteTopics(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := startGroup(t, withLMQs)
		g.createParent("")
		g.bind("lite")
		c := g.lite("lite", "c", "a")
		g.sendLite("a old", "a older")
		g.purge(parentTopic, 0)
		g.sendLite("a new")
		c.consume("a new")
		require.Contains(t, g.refused(&protocol.PurgeTopicRequest{Topic: names.LiteQueue(parentTopic, "a")}, nil, protocol.InvalidParameter), "parent")
	})
}

func TestARelocatedTimerDoesNotOutliveAPurge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := startGroup(t)
		g.createTopic("T", 1)
		g.send("T", "old", map[string]string{"TIMER_DELAY_SEC": "60"})
		g.purge("T", 0)
		g.send("T", "new", map[string]string{"TIMER_DELAY_SEC": "60"})
		end := g.logEnd()
		g.roll()
		g.runRetention()
		require.GreaterOrEqual(t, g.b.Store().Begin(), end)
		time.Sleep(time.Minute + time.Second)
		require.Equal(t, []string{"new"}, g.drain("g", "T"))
	})
}

func TestRaisingTheMaxAgeShowsMessagesAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := startGroup(t)
		g.setMaxAge("T", time.Minute)
		for _, body := range []string{"a", "b", "c"} {
			g.send("T", body, nil)
			time.Sleep(40 * time.Second)
		}
		require.Equal(t, []string{"c"}, g.drain("new", "T"))
		require.Empty(t, g.log.with("unread-removed"), "a group without offsets has missed nothing")
		g.commitOffset("slow", 0)
		require.Equal(t, []string{"c"}, g.drain("slow", "T"))
		require.Len(t, g.log.with("unread-removed", "slow skipped 2 message(s)"), 1)

		g.setMaxAge("T", 100*time.Second)
		require.EqualValues(t, 2, g.lagOf("slow"))
		require.Equal(t, []string{"b", "c"}, g.drain("new", "T"))
		g.must(maxAgeRequest("T", "-"+hiding.MaxAgeAttribute), nil, nil)
		require.Equal(t, []string{"a", "b", "c"}, g.drain("new", "T"))
	})
}

func TestInvalidPurgesAndMaxAgesAreRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := startGroup(t)
		g.createTopic("T", 1)
		g.send("T", "kept", nil)
		g.refused(&protocol.PurgeTopicRequest{Topic: "Missing"}, nil, protocol.TopicNotExist)
		for _, r := range []protocol.PurgeTopicRequest{
			{Topic: names.Schedule}, {Topic: names.Deletions}, {Topic: "T", BeforeMillis: -1}, {Topic: "T", BeforeMillis: time.Now().UnixMilli() + 1000},
		} {
			g.refused(&r, nil, protocol.InvalidParameter)
		}
		for _, value := range []string{"0", "999", "-1", "1h", fmt.Sprint(int64(math.MaxInt64))} {
			g.refused(maxAgeRequest("T", "+"+hiding.MaxAgeAttribute+"="+value), nil, protocol.InvalidParameter)
		}
		g.must(&protocol.PurgeTopicRequest{Topic: "T", DryRun: true}, nil, nil)
		require.Equal(t, []string{"kept"}, g.drain("g", "T"))
	})
}

func TestATruncatedPurgeIsUndoneAndAnEarlierOneStays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := startGroup(t)
		g.createTopic("T", 1)
		g.send("T", "purged", nil)
		g.purge("T", 0)
		g.send("T", "before", nil)
		g.truncate(func() {
			g.send("T", "lost", nil)
			g.purge("T", 0)
			require.Empty(t, g.drain("g", "T"))
		}, func() { g.send("T", "after", nil) })
		require.Equal(t, []string{"before", "after"}, g.drain("g", "T"))
	})
}

func TestTheEntryOfADeletedTopicGoesWithItsRecords(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := startGroup(t)
		g.createTopic("Gone", 1)
		g.createTopic("Stays", 1)
		g.must(&protocol.DeleteTopicRequest{Topic: "Gone"}, nil, nil)
		g.purge("Stays", 0)
		for range 2 {
			g.roll()
			g.runRetention()
		}
		for _, m := range g.up() {
			require.Equal(t, []string{"Stays"}, m.b.PurgedTopics())
		}
	})
}

// openPurged hides one message, and leaves the next visible.
func openPurged(g *replicaGroup, n int64) func() {
	g.requireMessages(n)
	name := fmt.Sprint("Purged", n)
	g.createTopic(name, 1)
	g.send(name, "old", nil)
	g.purge(name, 0)
	g.send(name, "new", nil)
	return func() {
		g.awaitDispatch()
		require.Equal(g, []string{"new"}, g.drain("g", name))
		g.send("T", "finished", nil)
		time.Sleep(4 * time.Second) // a replica keeps the record's file until its next metadata sync
	}
}

// The master confirms its log again only once a replica has joined, and that cannot reach the purge before.
func TestAReplicaJoinsAMasterWhosePurgeIsNotConfirmedAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := startGroup(t)
		g.changes = append(g.changes, func(c *config.Config) { c.Live.Quorum.MinInSync = 2 }) // from the next start on
		g.createTopic("T", 1)
		g.send("T", "old", nil)
		g.purge("T", 0)
		g.powerCut()
		g.send("T", "new", nil)
		require.Equal(t, []string{"new"}, g.drain("g", "T"))
	})
}

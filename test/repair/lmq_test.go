package repair

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/observe/condition"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/testkit/poptest"
	"github.com/quorate/quorate/test/cluster"
)

// pullLMQ reads an LMQ up to a failure or its end, and returns each body after its offset.
func (g *group) pullLMQ(id int, queue string) (got []string) {
	g.Helper()
	for next := int64(0); ; {
		response := g.Ask(id, &protocol.PullMessageRequest{
			ConsumerGroup: "reader", Topic: queue, QueueOffset: next, MaxMsgNums: 1, SysFlag: 4, Subscription: "*", ExpressionType: "TAG",
		}, nil)
		var header protocol.PullMessageResponse
		if code := protocol.ResponseCode(response.Code); code != protocol.Success && code != protocol.PullRetryImmediately {
			return got
		}
		require.NoError(g, protocol.DecodeHeader(response.Ext, &header))
		if len(response.Body) > 0 {
			r, err := message.DecodeRecord(response.Body, true)
			require.NoError(g, err)
			got = append(got, fmt.Sprintf("%d %s", header.NextBeginOffset-1, r.Body))
		}
		if header.NextBeginOffset == next {
			return got
		}
		next = header.NextBeginOffset
	}
}

func TestAnLMQKeepsItsEndAfterTheLossOfItsLastMessage(t *testing.T) {
	for name, deleteParent := range map[string]bool{"with its parent topic": false, "without its parent topic": true} {
		t.Run(name, func(t *testing.T) {
			runStatic(t, 2, cluster.Keys{"enableLmq": "true", "enableMultiDispatch": "true"}, func(g *group) {
				send := func(topic, body, queues string) {
					g.store(topic, body, string(message.MakeProperties(map[string]string{"INNER_MULTI_DISPATCH": queues})))
				}
				var unread []string
				parentOfUnread := "Parent"
				if deleteParent { // the deletion would hide them
					parentOfUnread = "Kept"
				}
				for i := range 20 { // more than one chunk of the index
					send(parentOfUnread, fmt.Sprintf("unread %02d", i), "%LMQ%a")
					unread = append(unread, fmt.Sprintf("%d unread %02d", i, i))
				}
				send("Parent", "doomed", "%LMQ%b,%LMQ%a")
				if deleteParent {
					g.OK(g.Ask(0, &protocol.DeleteTopicRequest{Topic: "Parent"}, nil))
				}
				g.fill()
				for id := range 2 {
					g.flipBody(id, "doomed")
				}
				for id := range 2 {
					require.Equal(g, unread, g.pullLMQ(id, "%LMQ%a"))
					g.awaitConditions(id, condition.NoGoodCopy)
				}
				lost := g.losses(0, nil)
				g.losses(0, lost)
				g.losses(1, lost)
				g.awaitEqual()

				g.Stop(0)
				require.NoError(g, vfs.RemoveTree(g.disk(0), g.Nodes[0].Dir+"/lmq"))
				g.Start(0)
				g.settle()
				send("Other", "next", "%LMQ%a,%LMQ%b")
				for id := range 2 {
					cluster.Wait(g, func() bool { return len(g.pullLMQ(id, "%LMQ%b")) > 0 })
					require.Equal(g, append(unread, "21 next"), g.pullLMQ(id, "%LMQ%a"), "member %d", id)
					require.Equal(g, []string{"1 next"}, g.pullLMQ(id, "%LMQ%b"), "member %d", id)
				}
			})
		})
	}
}

var loneWithLMQs = cluster.Keys{"brokerRole": "ASYNC_MASTER", "enableLmq": "true", "enableMultiDispatch": "true"}

func (g *group) consumer(group, topic string) poptest.Consumer {
	return poptest.Consumer{Group: group, Topic: topic, Broker: "g", Invoke: func(cmd *protocol.Command) (*protocol.Command, error) {
		return g.Client.Invoke(g.Context(), g.Addr(0), cmd)
	}}
}

// liteConsumer creates the lite topics' parent and a consumer group that is bound to it.
func (g *group) liteConsumer() poptest.Lite {
	g.Helper()
	require.NoError(g, g.Admin().PutTopic(g.Context(), g.Addr(0), admin.NewTopic("Parent"), "+message.type=LITE"))
	g.OK(g.Ask(0, &protocol.UpdateAndCreateSubscriptionGroupRequest{}, []byte(`{"groupName":"lite","attributes":{"+`+names.LiteBindTopic+`":"Parent"}}`)))
	return poptest.Lite{Client: "one", Consumer: g.consumer("lite", "Parent")}
}

// acceptWhatTheScrubFinds gives up all damage of a lone broker.
func (g *group) acceptWhatTheScrubFinds() {
	g.Helper()
	g.Nodes[0].Keys["scrubBytesPerSecond"] = fastScrub
	g.Stop(0)
	g.Start(0)
	g.awaitConditions(0, condition.NoGoodCopy)
	time.Sleep(5 * time.Second) // of fake time, for a whole pass
	g.losses(0, g.losses(0, nil))
	g.awaitConditions(0)
}

// After retention, one record of rmq_sys_lmq is all that states the end of the queue and the consumer's offset.
func TestAnLMQKeepsItsStateAfterTheLossOfTheRecordThatRestatesIt(t *testing.T) {
	runStatic(t, 1, loneWithLMQs, func(g *group) {
		send := func(body string) {
			g.store("Parent", body, string(message.MakeProperties(map[string]string{"INNER_MULTI_DISPATCH": "%LMQ%a"})))
		}
		committed := func() string {
			return g.Ask(0, &protocol.QueryConsumerOffsetRequest{ConsumerGroup: "reader", Topic: "%LMQ%a"}, nil).Ext.Get("offset")
		}
		for i := range 3 {
			send(fmt.Sprint("consumed ", i))
		}
		cluster.Wait(g, func() bool { return len(g.pullLMQ(0, "%LMQ%a")) == 3 })
		g.OK(g.Ask(0, &protocol.UpdateConsumerOffsetRequest{ConsumerGroup: "reader", Topic: "%LMQ%a", CommitOffset: 3}, nil))
		g.fill()
		for file := range int64(2) {
			require.NoError(g, g.disk(0).SetModTime(g.logFile(0, file*fileBytes), time.Now().AddDate(0, -1, 0)))
		}
		cluster.Wait(g, func() bool {
			g.OK(g.Ask(0, &protocol.DeleteExpiredCommitLogRequest{}, nil))
			return g.Runtime(0)["commitLogMinOffset"] == fmt.Sprint(2*fileBytes)
		})
		g.send(150)
		g.Stop(0)
		g.Start(0)
		file := g.logFile(0, 2*fileBytes)
		content, err := vfs.ReadFile(g.disk(0), file)
		require.NoError(g, err)
		at := bytes.LastIndex(content, []byte("%LMQ%a"))
		require.NoError(g, g.disk(0).FlipBit(file, int64(at), 0))
		g.acceptWhatTheScrubFinds()

		g.Stop(0)
		require.NoError(g, vfs.RemoveTree(g.disk(0), g.Nodes[0].Dir+"/lmq"))
		g.Start(0)
		send("next")
		cluster.Wait(g, func() bool {
			return g.Ask(0, &protocol.GetMaxOffsetRequest{Topic: "%LMQ%a"}, nil).Ext.Get("offset") == "4"
		},
			"a consumer at offset 3 skips the message")
		require.Equal(g, "3", committed())
	})
}

func TestALiteConsumerContinuesAfterAcceptedLosses(t *testing.T) {
	runStatic(t, 1, loneWithLMQs, func(g *group) {
		lite := g.liteConsumer()
		subscribe := func() {
			require.NoError(g, lite.Subscribe(protocol.LitePartialAdd, nil, "session"))
		}
		subscribe()
		for _, body := range []string{"in flight", "first", "middle", "second", "last one"} {
			g.store("Parent", body, names.LiteTopicProperty+"\x01session")
		}
		popped, err := lite.Pop(1, time.Second, time.Second)
		require.NoError(g, err)
		require.Len(g, popped, 1)
		g.fill()
		for _, body := range []string{"in flight", "middle", "last one"} {
			g.flipBody(0, body)
		}
		g.acceptWhatTheScrubFinds()

		subscribe()
		var got []string
		cluster.Wait(g, func() bool {
			popped, err := lite.Pop(8, time.Minute, time.Second)
			require.NoError(g, err)
			for _, m := range popped {
				got = append(got, string(m.Body))
			}
			require.NoError(g, lite.Ack(popped...))
			return slices.Contains(got, "second") && len(popped) == 0
		}, "the consumer is stuck")
		require.Equal(g, []string{"first", "second"}, got)
		query := &protocol.QueryConsumerOffsetRequest{ConsumerGroup: "lite", Topic: names.LiteQueue("Parent", "session")}
		require.Equal(g, "5", g.OK(g.Ask(0, query, nil)).Ext.Get("offset"), "a lost message is no lag")
	})
}

func TestALiteSubscriptionReturnsWithItsRefilledFile(t *testing.T) {
	runStatic(t, 2, cluster.Keys{"enableLmq": "true", "enableMultiDispatch": "true", "liteSubscriptionCheckTimeoutMills": "2000000000"}, func(g *group) {
		lite := g.liteConsumer()
		require.NoError(g, lite.Subscribe(protocol.LitePartialAdd, nil, "session"))
		g.send(150)
		g.awaitEqual()
		g.Kill(0) // before it has saved the LMQ index
		require.NoError(g, g.disk(0).Remove(g.logFile(0, 0)))
		g.Start(0)
		g.settle()
		g.store("Parent", "next", names.LiteTopicProperty+"\x01session")
		cluster.Wait(g, func() bool {
			popped, err := lite.Pop(1, time.Minute, time.Second)
			return err == nil && len(popped) == 1
		}, "the subscription is lost")
	})
}

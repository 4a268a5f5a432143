package repair

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/condition"
	"github.com/quorate/quorate/internal/vfs"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/protocol"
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
				for i := range 20 { // more than one chunk of the index
					send("Parent", fmt.Sprintf("unread %02d", i), "%LMQ%a")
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

package cluster_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/protocol"
)

// loseDecision opens queue 0 at b, and gives a the undecided mapping back, as an old backup does.
func (r *staticRig) loseDecision() {
	r.send(1)
	require.Error(r, r.unclaimed("S", moveStatic("b"), killAfter(afterClosing)))
	backup, err := fastjson.Marshal(r.layout().Copies["a"])
	require.NoError(r, err)
	require.Error(r, r.unclaimed("S", moveStatic(), func() bool { return len(writers("S", 0, r.b)) == 0 }))
	r.sent = append(r.sent, "x")
	r.OK(r.a.Ask(0, &protocol.CreateStaticTopicRequest{CreateTopicRequest: protocol.CreateTopicRequest{
		Topic: "S", ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6, TopicFilterType: "SINGLE_TAG",
	}}, backup, "force", "true"))
}

func TestStaticUndoBelievesAReachableReceiver(t *testing.T) {
	onStaticTopic(t, 1, func(t *testing.T, r *staticRig) {
		r.loseDecision()
		require.NoError(t, r.unclaimed("S", undoStatic, undisturbed))
		bodies, _ := r.read(2, "")
		require.Equal(t, r.sent, bodies)
		require.Equal(t, []int{0}, writers("S", 0, r.a, r.b))
	})
}

func TestStaticReceiverThatReturnsKeepsItsMessages(t *testing.T) {
	for kill := range 5 {
		t.Run(fmt.Sprint("kill ", kill), func(t *testing.T) {
			onStaticTopic(t, 1, func(t *testing.T, r *staticRig) {
				r.loseDecision()
				r.b.Stop(0)
				require.NoError(t, r.unclaimed("S", undoStatic, undisturbed))
				r.send(1)
				r.b.Start(0)
				r.b.Settled()
				require.Error(t, r.unclaimed("S", moveStatic(), killAfter(kill)))
				require.True(t, r.stuck())
				require.NoError(t, r.unclaimed("S", []staticCommand{undoStatic, moveStatic()}[kill%2], undisturbed))
				bodies, _ := r.read(3, "")
				require.ElementsMatch(t, r.sent, bodies)
				require.Equal(t, []int{kill % 2}, writers("S", 0, r.a, r.b))
				require.False(t, r.stuck())
			})
		})
	}
}

func TestStaticReceiverOpensAfterReplicasHaveTheDecision(t *testing.T) {
	onStaticTopic(t, 1, func(t *testing.T, r *staticRig) {
		c := r.StaticGroup("c", 2, nil)
		r.move("c")
		require.Error(t, r.unclaimed("S", moveStatic("b"), func() bool { return len(writers("S", 0, r.b)) == 0 }))
		entry := r.OK(c.Ask(1, &protocol.GetTopicConfigRequest{Topic: "S"}, nil, "lo", "true"))
		require.Contains(t, string(entry.Body), `"logicOffset":20000`)
	})
}

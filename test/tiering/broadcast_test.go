package tiering

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/test/cluster"
)

func (c consumer) leave(id string) {
	c.s.OK(c.ask(&protocol.UnregisterClientRequest{ClientID: id, ConsumerGroup: c.group}, nil))
}

func TestABrieflyConnectedBroadcasterIsMovedToTheStartOfARecreatedTopic(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := lone(rig, nil)
		s.sendMany("T", "a", 5)
		c := s.broadcaster("client")
		require.EqualValues(t, 5, c.next(4))
		c.leave("client")
		s.OK(s.ask(&protocol.DeleteTopicRequest{Topic: "T"}, nil))
		s.sendMany("T", "b", 10)
		time.Sleep(time.Second)
		c = s.broadcaster("client")
		require.Equal(t, []int64{0, 1, 6}, []int64{c.next(5), c.next(0), c.next(5)})
	})
}

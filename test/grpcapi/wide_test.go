package grpcapi

import (
	"slices"
	"testing"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
)

func TestOnlyAPushConsumerWithoutAnOrderGetsLargerDeliveries(t *testing.T) {
	t.Parallel()
	const queues, perQueue = 8, 160
	for name, c := range map[string]struct {
		asks          int
		push, orderly bool
		attributes    string
		want          []int
	}{
		"push":        {asks: 1000, push: true, want: []int{32, 64, 128, 256, 256}},
		"small cache": {asks: 100, push: true, want: []int{32, 64, 100, 100}},
		"simple":      {asks: 1000, want: []int{32, 32, 32}},
		"orderly":     {asks: 1000, push: true, orderly: true, want: []int{32, 32, 32}},
		"priority":    {asks: 1000, push: true, attributes: "+message.type=PRIORITY", want: []int{32, 32, 32}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := startCluster(t, broker("a", nil))
			servers.putTopic(topic, queues, c.attributes)
			if c.orderly {
				servers.putGroup(orderly)
			}
			s := servers.startProxy().connect()
			s.nothing()
			for i := range int32(queues) { // the proxy places each request's messages in the next queue
				m := newMessage("x")
				if c.attributes != "" {
					m = prioritized(i)
				}
				expect(s, pb.Code_OK, s.SendMessage, batch(slices.Repeat([]*pb.Message{m}, perQueue)...))
			}
			s.awaitLag(queues * perQueue)
			var options []receiveOption
			if c.push {
				options = append(options, push)
			}
			var sizes []int
			var handles []string
			for range c.want {
				got := s.open(c.asks, options...)(pb.Code_OK)
				sizes = append(sizes, len(got))
				for _, m := range got {
					handles = append(handles, handleOf(m))
				}
			}
			require.Equal(t, c.want, sizes)
			expect(s, pb.Code_OK, s.AckMessage, ackRequest(handles...))
			if !c.orderly {
				s.awaitLag(int64(queues*perQueue - len(handles)))
			}
		})
	}
}

package compat

import (
	"fmt"
	"strings"
	"testing"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/stretchr/testify/require"
)

// receiveOne waits for a message and does not acknowledge it.
func receiveOne(t *testing.T, c rmq.SimpleConsumer, invisible time.Duration) (m *rmq.MessageView) {
	t.Helper()
	eventually(t, "a message arrives", func() bool {
		if messages, err := c.Receive(t.Context(), 1, invisible); err == nil && len(messages) > 0 {
			m = messages[0]
		}
		return m != nil
	})
	return m
}

func TestGRPCCrossesWithRemotingBehindAMappedPort(t *testing.T) {
	t.Parallel()
	direct := startGRPCStandalone(t, nil)
	r := newSDKRig(t, direct.cluster, mapPort(t, direct.endpoint))
	body := strings.Repeat("订单 ", 10_000) // long enough for the remoting client to compress

	out := &rmq.Message{Topic: "to-remoting", Tag: new("paid"), Body: []byte(body)}
	out.SetKeys("a", "b")
	out.AddProperty("city", "杭州")
	receipts, err := r.producer(rmq.WithTopics(out.Topic)).Send(t.Context(), out)
	require.NoError(t, err)
	used := receipts[0].Endpoints.GetAddresses()[0]
	require.Equal(t, r.endpoint, fmt.Sprint(used.GetHost(), ":", used.GetPort()), "the route names the mapped port")
	var in inbox
	startConsumer(t, r.cluster, out.Topic, "paid", collect(&in))
	eventually(t, "the remoting consumer has the message", func() bool { return in.len() > 0 })
	pulled := in.all()[0]
	require.Equal(t, []string{receipts[0].MessageID, "a b", "杭州", body},
		[]string{pulled.MsgId, pulled.GetKeys(), pulled.GetProperty("city"), string(pulled.Body)})

	back := newMessage("to-grpc", body).WithTag("paid").WithKeys([]string{"a", "b"})
	back.WithProperty("city", "杭州")
	sent := send(t, newProducer(t, r.cluster), back)
	got := receiveOne(t, r.simpleConsumer("crossing", sdkFilters{"to-grpc": rmq.NewFilterExpression("paid")}), time.Minute)
	require.Equal(t, []any{sent.MsgID, new("paid"), []string{"a", "b"}, map[string]string{"city": "杭州"}},
		[]any{got.GetMessageId(), got.GetTag(), got.GetKeys(), got.GetProperties()})
	require.Equal(t, body, string(got.GetBody()))
}

// The listener holds its message until a longer invisible time of another group has expired.
func TestGRPCSlowListenerKeepsItsMessage(t *testing.T) {
	t.Parallel()
	r := startGRPCStandalone(t, map[string]string{"defaultInvisibleTimeMills": "9000", "grpcClientConsumerMaxLongPollingTimeoutMillis": "300"})
	_, err := r.producer(rmq.WithTopics("slow")).Send(t.Context(), &rmq.Message{Topic: "slow", Body: []byte("x")})
	require.NoError(t, err)
	var held lineLog
	r.push("renewed", sdkFilters{"slow": rmq.SUB_ALL}, func(m *rmq.MessageView) bool {
		held.add(m.GetMessageId())
		<-t.Context().Done()
		return true
	})
	simple := r.simpleConsumer("expired", sdkFilters{"slow": rmq.SUB_ALL})
	eventually(t, "the listener has the message", func() bool { return len(held.all()) > 0 })

	first, second := receiveOne(t, simple, 10*time.Second), receiveOne(t, simple, time.Minute)
	require.Equal(t, first.GetMessageId(), second.GetMessageId())
	require.EqualValues(t, 2, second.GetDeliveryAttempt())
	require.Equal(t, []string{first.GetMessageId()}, held.all())
}

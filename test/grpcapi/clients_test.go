package grpcapi

import (
	"errors"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"testing"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/base/ports"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

func TestSettings(t *testing.T) {
	t.Parallel()
	s := start(t, nil).with("x-mq-language", "COBOL")
	_, got := s.telemetry(producerSettings())
	require.EqualValues(t, 4<<20, got.GetPublishing().GetMaxBodySize())
	require.True(t, got.GetPublishing().GetValidateMessageType())
	require.EqualValues(t, 3, got.GetBackoffPolicy().GetMaxAttempts())
	require.NotNil(t, got.GetMetric())

	_, got = s.telemetry(consumerSettings())
	require.EqualValues(t, protocol.WidePopMax, got.GetSubscription().GetReceiveBatchSize())
	require.EqualValues(t, 17, got.GetBackoffPolicy().GetMaxAttempts())
	require.Len(t, got.GetBackoffPolicy().GetCustomizedBackoff().GetNext(), 18)

	_, got = s.connect().with("x-mq-language", "HTTP").telemetry(consumerSettings()) // Node.js
	require.EqualValues(t, 17, got.GetBackoffPolicy().GetMaxAttempts())
	require.Equal(t, time.Second, got.GetBackoffPolicy().GetExponentialBackoff().GetInitial().AsDuration())
	require.Equal(t, 2*time.Hour, got.GetBackoffPolicy().GetExponentialBackoff().GetMax().AsDuration())

	s.putGroup(func(g *protocol.SubscriptionGroupConfig) {
		g.ConsumeMessageOrderly, g.RetryMaxTimes = true, 2
		g.GroupRetryPolicy = []byte(`{"type":"EXPONENTIAL","exponentialRetryPolicy":{"initial":7,"max":90,"multiplier":3}}`)
	})
	stream, got := s.telemetry(consumerSettings())
	require.True(t, got.GetSubscription().GetFifo())
	require.EqualValues(t, 3, got.GetBackoffPolicy().GetMaxAttempts())
	require.Equal(t, 7*time.Millisecond, got.GetBackoffPolicy().GetExponentialBackoff().GetInitial().AsDuration())

	invalid := consumerSettings()
	invalid.GetSettings().GetSubscription().Group = named("a b")
	require.NoError(t, stream.Send(&pb.TelemetryCommand{}), "is ignored")
	require.NoError(t, stream.Send(invalid))
	refusal, err := stream.Recv()
	require.NoError(t, err)
	require.Equal(t, pb.Code_ILLEGAL_CONSUMER_GROUP, refusal.GetStatus().GetCode(), "the Node.js client waits for a response")
	_, err = stream.Recv()
	require.Equal(t, codes.InvalidArgument, status.Code(err))
}

func heartbeat() *pb.HeartbeatRequest {
	return &pb.HeartbeatRequest{Group: named(group), ClientType: pb.ClientType_SIMPLE_CONSUMER}
}

func (c *cluster) awaitConsumers(addr string, count int) (online protocol.ConsumerConnection) {
	c.Helper()
	c.eventually(func() bool {
		var err error
		online, err = c.admin.ConsumerConnections(c.Context(), addr, group)
		return (err == nil || admin.Is(err, protocol.ConsumerNotOnline)) && len(online.ConnectionSet) == count
	})
	return online
}

func TestClientsAppearInAdminTools(t *testing.T) {
	t.Parallel()
	s := start(t, nil)
	addr := s.node.Brokers()[0]
	var self peer.Peer
	expect(s, pb.Code_OK, s.Heartbeat, heartbeat(), grpc.Peer(&self))
	want := protocol.Connection{ClientID: "client-1", ClientAddr: self.LocalAddr.String(), Language: protocol.Rust, Version: protocol.ServerVersion}
	require.Equal(t, want, s.awaitConsumers(addr, 1).ConnectionSet[0])
	read := s.open(1, filtered(pb.FilterType_TAG, "z"))
	s.eventually(func() bool { return s.awaitConsumers(addr, 1).SubscriptionTable[topic].SubString == "z" })
	expect(s, pb.Code_OK, s.NotifyClientTermination, &pb.NotifyClientTerminationRequest{Group: named(group)})
	read(pb.Code_MESSAGE_NOT_FOUND)
	s.awaitConsumers(addr, 0)
	require.Equal(t, 3, s.metric("grpc_requests_total"))

	s.with("x-mq-client-id", "producer").telemetry(producerSettings())
	s.eventually(func() bool {
		producers, err := s.admin.Producers(t.Context(), topic, topic)
		return err == nil && len(producers) == 1 && producers[0].ClientID == "producer"
	})
	s.with("x-mq-client-id", "client-2").telemetry(consumerSettings())
	s.awaitConsumers(addr, 1)
	require.NoError(t, s.conn.Close())
	s.awaitConsumers(addr, 0)
	s.awaitMetric("grpc_clients", 0)
}

func TestProducerIsListedOnceAndCountedAsGRPC(t *testing.T) {
	t.Parallel()
	var brokers []embed.Broker
	for _, name := range []string{"a", "b"} {
		port, err := ports.ForBroker()
		require.NoError(t, err)
		brokers = append(brokers, broker(name, keys{"metricsPromExporterHost": "127.0.0.1", "metricsPromExporterPort": strconv.Itoa(port)}))
	}
	c := startCluster(t, brokers...)
	c.putTopic(topic, 1, "")
	c.startProxy().connect().telemetry(producerSettings())
	series := regexp.MustCompile(`rocketmq_producer_connections\S*protocol_type="grpc"\S* 1`)
	for i := range brokers {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.node.Metrics()[i]+"/metrics", http.NoBody)
		require.NoError(t, err)
		req.Close = true
		c.eventually(func() bool {
			resp, err := http.DefaultClient.Do(req)
			require.NoError(t, err)
			page, err := io.ReadAll(resp.Body)
			require.NoError(t, errors.Join(err, resp.Body.Close()))
			return series.Match(page)
		})
	}
	producers, err := c.admin.Producers(t.Context(), topic, topic)
	require.NoError(t, err)
	require.Len(t, producers, 1)
}

func TestAdminCommandsReachTheConsumer(t *testing.T) {
	t.Parallel()
	s := start(t, nil)
	addr := s.node.Brokers()[0]
	var sent protocol.SendMessageResponse
	_, err := remoting.InvokeTyped(t.Context(), s.rc, addr, &protocol.SendMessageRequestV2{ProducerGroup: "p", Topic: topic, DefaultTopic: topic}, []byte("probe"), &sent)
	require.NoError(t, err)
	stream, _ := s.telemetry(consumerSettings())
	go func() {
		for cmd, err := stream.Recv(); err == nil; cmd, err = stream.Recv() {
			reply := &pb.TelemetryCommand{Command: &pb.TelemetryCommand_ThreadStackTrace{
				ThreadStackTrace: &pb.ThreadStackTrace{Nonce: cmd.GetPrintThreadStackTraceCommand().GetNonce(), ThreadStackTrace: new("main()")},
			}}
			if v := cmd.GetVerifyMessageCommand(); v != nil {
				reply.Status = &pb.Status{Code: pb.Code_FAILED_TO_CONSUME_MESSAGE, Message: string(v.GetMessage().GetBody())}
				reply.Command = &pb.TelemetryCommand_VerifyMessageResult{VerifyMessageResult: &pb.VerifyMessageResult{Nonce: v.GetNonce()}}
			}
			_ = stream.Send(reply) // the next Recv fails too
		}
	}()
	var info protocol.ConsumerRunningInfo
	var result protocol.ConsumeMessageDirectlyResult
	s.eventually(func() bool {
		if info, err = s.admin.RunningInfo(t.Context(), group, "client-1", true); err == nil {
			result, err = s.admin.ConsumeDirectly(t.Context(), group, "client-1", topic, sent.MsgID)
		}
		return err == nil
	})
	require.Equal(t, "main()", *info.Jstack)
	require.Equal(t, []string{"x", "y"}, info.SubscriptionSet[0].TagsSet)
	require.Equal(t, []string{"CR_LATER", "probe"}, []string{result.ConsumeResult, result.Remark})
}

// Java's close() would wait for that stream for ever.
func TestAStoppingClientCannotReplaceItsLostStream(t *testing.T) {
	t.Parallel()
	s := start(t, nil)
	s.telemetry(producerSettings())
	require.NoError(t, s.conn.Close())
	s.awaitMetric("grpc_telemetry_streams", 0)
	s.awaitMetric("grpc_connections", 0)
	s = s.connect()
	expect(s, pb.Code_OK, s.NotifyClientTermination, &pb.NotifyClientTerminationRequest{})
	late, err := s.Telemetry(s.ctx())
	require.NoError(t, err)
	require.NoError(t, late.Send(producerSettings()))
	_, err = late.Recv()
	require.ErrorContains(t, err, "termination")
}

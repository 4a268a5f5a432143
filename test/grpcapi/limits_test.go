package grpcapi

import (
	"maps"
	"strings"
	"testing"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"
)

// startWithKeys returns a client of a broker's own endpoint, which gets its limits from configuration keys.
func startWithKeys(t *testing.T, settings keys) *stub {
	t.Helper()
	b := broker("a", settings)
	b.GRPC.Enabled = true
	c := startCluster(t, b)
	c.putTopic(topic, 1, "")
	return (&endpoint{cluster: c, addr: c.node.GRPCEndpoints()[0]}).connect()
}

func labelled(tagBytes, keyBytes int) *pb.Message {
	m := newMessage("x")
	m.SystemProperties.Tag, m.SystemProperties.Keys = new(strings.Repeat("t", tagBytes)), []string{strings.Repeat("k", keyBytes)}
	m.UserProperties = keys{"a": "b"}
	return m
}

func checkedAfter(d time.Duration) *pb.Message {
	m := newMessage("x")
	m.SystemProperties.MessageType, m.SystemProperties.OrphanedTransactionRecoveryDuration = pb.MessageType_TRANSACTION, durationpb.New(d)
	return m
}

func invisibleFor(d time.Duration) receiveOption {
	return func(r *pb.ReceiveMessageRequest) { r.InvisibleDuration = durationpb.New(d) }
}

func TestRocketMQsLimitsAreOffByDefault(t *testing.T) {
	t.Parallel()
	for _, settings := range []keys{nil, {"maxUserPropertySize": "16384", "proxyGrpcCountTagAndKeys": "false"}} {
		s := startWithKeys(t, settings)
		s.nothing(invisibleFor(time.Millisecond))
		s.send(labelled(10_000, 10_000))
		s.send(delayed("x", 25*time.Hour))
		s.send(checkedAfter(2 * time.Hour))
		require.NotEmpty(t, s.route("misspelt"))
	}
}

func TestLimitsApplyWhenTheirKeysAreSet(t *testing.T) {
	t.Parallel()
	s := startWithKeys(t, keys{
		"maxUserPropertySize": "16384", "maxDelayTimeMills": "86400000", "maxTransactionRecoverySecond": "3600",
		"minInvisibleTimeMillsForRecv": "10000", "grpcClientConsumerMinLongPollingTimeoutMillis": "300000",
	})
	for _, m := range []*pb.Message{labelled(8191, 8191), delayed("x", 24*time.Hour-time.Second), checkedAfter(time.Hour), newMessage("y")} {
		s.send(m)
	}
	for _, m := range []*pb.Message{labelled(8192, 8191), labelled(16385, 0), labelled(0, 16385)} {
		expect(s, pb.Code_MESSAGE_PROPERTIES_TOO_LARGE, s.SendMessage, batch(m))
	}
	expect(s, pb.Code_ILLEGAL_DELIVERY_TIME, s.SendMessage, batch(delayed("x", 25*time.Hour)))
	expect(s, pb.Code_BAD_REQUEST, s.SendMessage, batch(checkedAfter(time.Hour+time.Second)))
	s.open(1, invisibleFor(9999*time.Millisecond))(pb.Code_ILLEGAL_INVISIBLE_TIME)
	s.open(1)(pb.Code_ILLEGAL_POLLING_TIME)

	s.timeout = time.Hour
	s.nack(s.next("x", 1, invisibleFor(10*time.Second))) // a change has no minimum
	s.receive(1, push)
}

func TestShortWaitIsRaisedToTheMinimum(t *testing.T) {
	t.Parallel()
	s, began := startWithKeys(t, keys{"grpcClientConsumerMinLongPollingTimeoutMillis": "300"}), time.Now()
	s.nothing()
	require.GreaterOrEqual(t, time.Since(began), 300*time.Millisecond)
}

func TestRefusedTopicIsNeverCreated(t *testing.T) {
	t.Parallel()
	s, m := startWithKeys(t, keys{"proxyGrpcRefuseUnknownTopics": "true"}), newMessage("x")
	m.Topic = named("misspelt")
	refused := expect(s, pb.Code_TOPIC_NOT_FOUND, s.QueryRoute, &pb.QueryRouteRequest{Topic: m.GetTopic()})
	require.Contains(t, refused.GetStatus().GetMessage(), "topic not found")
	expect(s, pb.Code_TOPIC_NOT_FOUND, s.QueryAssignment, &pb.QueryAssignmentRequest{Topic: m.GetTopic(), Group: named(group)})
	expect(s, pb.Code_TOPIC_NOT_FOUND, s.SendMessage, batch(m))
	s.open(1, func(r *pb.ReceiveMessageRequest) { r.MessageQueue.Topic = m.GetTopic() })(pb.Code_TOPIC_NOT_FOUND)
	settings := producerSettings()
	settings.GetSettings().GetPublishing().Topics[0] = m.GetTopic()
	s.telemetry(settings)
	_, err := s.admin.Route(t.Context(), "misspelt")
	require.Error(t, err)

	s.putTopic("misspelt", 1, "")
	s.send(m)
}

func TestConsumerSendsOnWhatItReceived(t *testing.T) {
	t.Parallel()
	s, m := start(t, keys{"enableMixedMessageType": "true"}), fifo("order-1", "x")
	m.SystemProperties.TraceContext, m.UserProperties = new("trace"), keys{"TRACE_CONTEXT": "replaced", "__SHARDINGKEY": "replaced"}
	s.send(m)
	received := s.next("x", 1).GetUserProperties()
	require.Equal(t, keys{"__SHARDINGKEY": "order-1", "TRACE_CONTEXT": "trace"}, received)
	expect(s, pb.Code_OK, s.EndTransaction, s.begin("y"))
	maps.Copy(received, s.next("y", 1).GetUserProperties())

	for kind, messageGroup := range (keys{"NORMAL": "", "FIFO": "order-1", "MIXED": "order-1"}) {
		s.putTopic(kind, 1, "+message.type="+kind)
		m := newMessage("copy")
		m.Topic, m.UserProperties = named(kind), received
		s.send(m)
		got := s.next("copy", 1, func(r *pb.ReceiveMessageRequest) { r.MessageQueue.Topic = named(kind) })
		require.Equal(t, messageGroup, got.GetSystemProperties().GetMessageGroup(), kind)
		require.Equal(t, "trace", got.GetSystemProperties().GetTraceContext(), kind)
		require.Equal(t, "trace", got.GetUserProperties()["TRACE_CONTEXT"], kind)
	}
}

func TestProducerCannotForgeBrokerState(t *testing.T) {
	t.Parallel()
	s := start(t, keys{"transactionCheckInterval": "100", "transactionTimeOut": "0", "transactionCheckMax": "10000"})
	for _, name := range []string{
		"QUORATE_DUE_MS", "QUORATE_TIMER", "QUORATE_BATCH", "POP_REVIVED", "POP_CK", "TRAN_PREPARED_QUEUE_OFFSET", "REAL_TOPIC", "TIMER_DEL_UNIQKEY",
		"_SYS_MSG_PRIORITY_", "__LITE_TOPIC",
	} {
		m := newMessage("x")
		m.UserProperties = keys{name: "1"}
		expect(s, pb.Code_ILLEGAL_MESSAGE_PROPERTY_KEY, s.SendMessage, batch(m))
	}
	stream, _ := s.telemetry(producerSettings())
	m := checkedAfter(0)
	m.UserProperties = keys{"TRANSACTION_CHECK_TIMES": "10000", "__transactionId__": "other"}
	id := s.send(m).GetMessageId()
	cmd, err := stream.Recv()
	require.NoError(t, err)
	checked := cmd.GetRecoverOrphanedTransactionCommand().GetMessage().GetUserProperties()
	require.Equal(t, id, checked["__transactionId__"])
	require.Regexp(t, `^\d{1,3}$`, checked["TRANSACTION_CHECK_TIMES"])
}

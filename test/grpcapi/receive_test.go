package grpcapi

import (
	"strconv"
	"strings"
	"testing"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/proxy"
)

func filtered(kind pb.FilterType, expression string) receiveOption {
	return func(r *pb.ReceiveMessageRequest) {
		r.FilterExpression = &pb.FilterExpression{Type: kind, Expression: expression}
	}
}

func invisible(d time.Duration) receiveOption {
	return func(r *pb.ReceiveMessageRequest) { r.InvisibleDuration = durationpb.New(d) }
}

func TestInvalidReceives(t *testing.T) {
	t.Parallel()
	s := start(t, nil)
	s.send(newMessage("x"))
	s.open(0)(pb.Code_BAD_REQUEST)
	s.open(1, invisible(0))(pb.Code_ILLEGAL_INVISIBLE_TIME)
	s.open(1, invisible(13*time.Hour))(pb.Code_ILLEGAL_INVISIBLE_TIME)
	s.open(1, filtered(pb.FilterType_SQL, "a >"))(pb.Code_ILLEGAL_FILTER_EXPRESSION)
	s.open(1, filtered(9, "a"))(pb.Code_ILLEGAL_FILTER_EXPRESSION)
	s.open(1, func(r *pb.ReceiveMessageRequest) { r.Group = named("CID_RMQ_SYS_TRANS") })(pb.Code_ILLEGAL_CONSUMER_GROUP)
	s.open(1, func(r *pb.ReceiveMessageRequest) { r.MessageQueue = nil })(pb.Code_ILLEGAL_TOPIC)
	s.open(1, func(r *pb.ReceiveMessageRequest) { r.LongPollingTimeout.Seconds = -1 })(pb.Code_ILLEGAL_POLLING_TIME)
	require.Len(t, s.open(1000)(pb.Code_OK), 1)
}

func TestShortWaitsAreHonoured(t *testing.T) {
	t.Parallel()
	s, wait := start(t, nil, func(_ *proxy.Config, g *proxy.GRPCConfig) { g.WaitMax = 10 * patience }), durationpb.New(50*time.Millisecond)
	settings := consumerSettings()
	settings.GetSettings().GetSubscription().LongPollingTimeout = wait
	s.telemetry(settings)
	for _, requested := range []*durationpb.Duration{wait, nil} {
		began := time.Now()
		s.open(1, func(r *pb.ReceiveMessageRequest) { r.LongPollingTimeout = requested })(pb.Code_MESSAGE_NOT_FOUND)
		require.WithinRange(t, time.Now(), began.Add(wait.AsDuration()), began.Add(patience))
	}
}

func TestFilters(t *testing.T) {
	t.Parallel()
	s := start(t, nil)
	for i, tag := range []string{"Aa", "BB", "C", "D"} { // Aa and BB have the same hash
		m := newMessage(tag)
		m.SystemProperties.Tag, m.UserProperties = &tag, keys{"n": strconv.Itoa(i)}
		s.send(m)
	}
	s.ack(s.next("BB", 1, filtered(pb.FilterType_TAG, "E || BB")))
	s.ack(s.next("D", 1, filtered(pb.FilterType_SQL, "n > 2")))
	s.awaitLag(0)
}

func TestWaitingReceivesGetMessagesFromAnyBroker(t *testing.T) {
	t.Parallel()
	s := startCluster(t, broker("a", nil), broker("b", nil)).startProxy().connect()
	s.nothing()
	gone := s.connect() // the others share its notification requests
	gone.open(1)
	s.awaitMetric("grpc_receives", 1)
	var waiting []func(pb.Code) []*pb.Message
	for range 20 {
		waiting = append(waiting, s.open(1))
	}
	s.awaitMetric("grpc_receives", 21)
	require.NoError(t, gone.conn.Close())
	s.awaitMetric("grpc_receives", 20)
	for i := range waiting {
		s.send(fifo("b", strconv.Itoa(i))) // stored by b, while the receives name a
	}
	bodies := map[string]bool{}
	for _, read := range waiting {
		bodies[string(read(pb.Code_OK)[0].GetBody())] = true
	}
	require.Len(t, bodies, len(waiting))
}

func TestReceiptHandles(t *testing.T) {
	t.Parallel()
	s := start(t, nil)
	s.send(newMessage("x"))
	expired := handleOf(s.next("x", 1, invisible(time.Millisecond)))
	retried := s.next("x", 2)
	for _, h := range []string{expired, "", "junk", "0 9999999999999 1 0 0 a 0 77 0"} {
		expect(s, pb.Code_INVALID_RECEIPT_HANDLE, s.AckMessage, ackRequest(h))
		require.Equal(t, h, expect(s, pb.Code_INVALID_RECEIPT_HANDLE, s.ChangeInvisibleDuration, changeRequest(h, 0)).GetReceiptHandle())
	}
	expect(s, pb.Code_ILLEGAL_INVISIBLE_TIME, s.ChangeInvisibleDuration, changeRequest(handleOf(retried), -time.Second))
	suspend := changeRequest(handleOf(retried), 0)
	suspend.Suspend = new(true)
	expect(s, pb.Code_OK, s.ChangeInvisibleDuration, suspend)
	changed := expect(s, pb.Code_OK, s.ChangeInvisibleDuration, changeRequest(handleOf(s.next("x", 2)), time.Hour)).GetReceiptHandle()

	s.stop()
	s = s.startProxy().connect()
	entries := expect(s, pb.Code_MULTIPLE_RESULTS, s.AckMessage, ackRequest("junk", changed)).GetEntries()
	require.Equal(t, pb.Code_OK, entries[1].GetStatus().GetCode())
	expect(s, pb.Code_OK, s.AckMessage, ackRequest(changed))
	expect(s, pb.Code_INVALID_RECEIPT_HANDLE, s.ChangeInvisibleDuration, changeRequest(changed, 0))
}

func TestRetriesEndInTheDeadLetterQueue(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string]keys{
		"default": nil, "v2": {"enableRetryTopicV2": "true"}, "stored form": {"popResponseReturnActualRetryTopic": "true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t, settings)
			s.putGroup(func(g *protocol.SubscriptionGroupConfig) { g.RetryMaxTimes = 1 })
			id := s.send(newMessage("poison")).GetMessageId()
			s.nack(s.next("poison", 1))
			retry := s.next("poison", 2)
			require.Equal(t, topic, retry.GetTopic().GetName())
			require.Empty(t, retry.GetUserProperties())
			s.nack(retry)
			read := s.open(1)
			dead := s.receive(1, deadLetters)[0].GetSystemProperties().GetDeadLetterQueue()
			require.Equal(t, []string{topic, id}, []string{dead.GetTopic(), dead.GetMessageId()})
			s.send(newMessage("next"))
			require.Equal(t, "next", string(read(pb.Code_OK)[0].GetBody()))
		})
	}
}

// Receives that compete for messages pause after an empty pop, and notifications end during those pauses.
func TestNoReceiveWaitsBesideAMessage(t *testing.T) {
	t.Parallel()
	s := startCluster(t, broker("a", nil), broker("b", nil)).startProxy().connect()
	s.nothing()
	for range 100 {
		var waiting []func(pb.Code) []*pb.Message
		for i := range 8 {
			waiting = append(waiting, s.open(1))
			if i%2 == 1 {
				s.send(newMessage("x"))
				s.send(newMessage("x"))
			}
		}
		for _, read := range waiting {
			s.ack(read(pb.Code_OK)[0])
		}
	}
}

func TestOrderlyGroupBlocksItsQueue(t *testing.T) {
	t.Parallel()
	s := start(t, nil)
	s.putGroup(orderly)
	expect(s, pb.Code_OK, s.SendMessage, batch(fifo("g", "1"), fifo("g", "2"), fifo("g", "3")))
	attempt := func(r *pb.ReceiveMessageRequest) { r.AttemptId = new("same") }
	s.next("1", 1, push, attempt)
	s.nothing()
	s.nack(s.next("1", 1, push, attempt))
	first := s.next("1", 2)
	read := s.open(1, push)
	s.ack(first)
	expect(s, pb.Code_OK, s.ForwardMessageToDeadLetterQueue, forwardRequest(read(pb.Code_OK)[0]))
	s.next("3", 1)
	require.Equal(t, "2", string(s.receive(1, deadLetters, func(r *pb.ReceiveMessageRequest) { r.Group = named("unordered") })[0].GetBody()))
	require.NotContains(t, s.log.String(), "--orderly", "dead letters need no order")
	require.Zero(t, s.metric("grpc_renewed_messages"))
}

func TestOrderlyGroupHasNoLagAfterItsLastMessageBecameADeadLetter(t *testing.T) {
	t.Parallel()
	for name, giveUp := range map[string]func(s *stub, m *pb.Message){
		"forwarded": func(s *stub, m *pb.Message) {
			expect(s, pb.Code_OK, s.ForwardMessageToDeadLetterQueue, forwardRequest(m))
		},
		"out of attempts": func(s *stub, m *pb.Message) {
			s.nack(m)
			s.nack(s.next("last", 2))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t, nil)
			s.putGroup(func(g *protocol.SubscriptionGroupConfig) { g.ConsumeMessageOrderly, g.RetryMaxTimes = true, 1 })
			s.send(fifo("g", "last"))
			giveUp(s, s.next("last", 1))
			s.eventually(func() bool {
				s.nothing()
				stats, err := s.admin.ConsumeStats(t.Context(), group, "")
				require.NoError(t, err)
				w := stats.OffsetTable[protocol.MessageQueue{Topic: topic, BrokerName: "a"}]
				return w.BrokerOffset == 1 && w.ConsumerOffset == 1
			})
		})
	}
}

func TestForwardingAMessageThatTheBrokerLacksEndsWithoutAnAck(t *testing.T) {
	t.Parallel()
	s := start(t, nil)
	s.putGroup(orderly)
	s.send(fifo("g", "last"))
	m := s.next("last", 1, push)
	req := forwardRequest(m)
	req.ReceiptHandle = req.ReceiptHandle[:strings.LastIndexByte(req.ReceiptHandle, ' ')] + " 1000000" // beyond the CommitLog
	expect(s, pb.Code_OK, s.ForwardMessageToDeadLetterQueue, req)
	require.Zero(t, s.metric("grpc_renewed_messages"))
	s.nack(m)
	s.next("last", 2)
}

func TestMessagesThatCannotBeWrittenReappear(t *testing.T) {
	t.Parallel()
	s := start(t, nil)
	for range 4 {
		s.send(newMessage(strings.Repeat("x", 60<<10)))
	}
	s.awaitLag(4)
	stalled := s.connect(grpc.WithStaticStreamWindowSize(64 << 10))
	stream, err := stalled.ReceiveMessage(stalled.ctx(), receiveRequest(4))
	require.NoError(t, err)
	_, err = stream.Recv()
	require.NoError(t, err)
	require.NoError(t, stalled.conn.Close())
	for _, m := range s.receive(4) {
		require.EqualValues(t, 1, m.GetSystemProperties().GetDeliveryAttempt())
	}
}

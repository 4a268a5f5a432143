package grpcapi

import (
	"testing"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
)

// begin sends a half message and returns the request that commits it.
func (s *stub) begin(body string) *pb.EndTransactionRequest {
	m := newMessage(body)
	m.SystemProperties.MessageType = pb.MessageType_TRANSACTION
	sent := s.send(m)
	return &pb.EndTransactionRequest{
		Topic: named(topic), MessageId: sent.GetMessageId(), TransactionId: sent.GetTransactionId(), Resolution: pb.TransactionResolution_COMMIT,
	}
}

func TestAnyProxyEndsATransaction(t *testing.T) {
	t.Parallel()
	first := start(t, nil)
	dropped, kept := first.begin("dropped"), first.begin("kept")
	first.stop()
	s := first.startProxy().connect()
	for _, change := range []*pb.EndTransactionRequest{
		{MessageId: kept.GetMessageId()}, {Topic: named("other")}, {TransactionId: "junk"}, {TransactionId: "v1:0:3:a"}, {TransactionId: "v1:0:99999999:a"},
	} {
		req := proto.CloneOf(dropped)
		proto.Merge(req, change)
		expect(s, pb.Code_INVALID_TRANSACTION_ID, s.EndTransaction, req)
	}
	for _, dropped.Resolution = range []pb.TransactionResolution{0, pb.TransactionResolution_ROLLBACK} {
		expect(s, pb.Code_OK, s.EndTransaction, dropped)
		expect(s, pb.Code_OK, s.EndTransaction, kept)
	}
	kept.Resolution = pb.TransactionResolution_ROLLBACK
	expect(s, pb.Code_PRECONDITION_FAILED, s.EndTransaction, kept)
	require.Equal(t, pb.MessageType_TRANSACTION, s.next("kept", 1).GetSystemProperties().GetMessageType())
	require.EqualValues(t, 1, s.send(newMessage("second")).GetOffset())
}

func TestOrphanedTransactionIsCheckedAtAnotherProducer(t *testing.T) {
	t.Parallel()
	first := start(t, keys{"transactionCheckInterval": "100", "transactionTimeOut": "0", "transactionCheckMax": "10000"})
	commit := first.begin("orphan")
	first.stop()
	s := first.startProxy().connect()
	stream, _ := s.telemetry(producerSettings())
	cmd, err := stream.Recv()
	require.NoError(t, err)
	check := cmd.GetRecoverOrphanedTransactionCommand()
	require.Equal(t, topic, check.GetMessage().GetTopic().GetName())
	require.Equal(t, commit.GetMessageId(), check.GetMessage().GetSystemProperties().GetMessageId())
	commit.TransactionId, commit.Source = check.GetTransactionId(), pb.TransactionSource_SOURCE_SERVER_CHECK
	expect(s, pb.Code_OK, s.EndTransaction, commit)
	require.Regexp(t, `^[1-9]\d*$`, check.GetMessage().GetUserProperties()["TRANSACTION_CHECK_TIMES"])
	require.Equal(t, commit.GetMessageId(), s.next("orphan", 1).GetUserProperties()["__transactionId__"])
}

func TestChecksPreferAProducerThatSendsTransactions(t *testing.T) {
	t.Parallel()
	s := start(t, keys{"transactionCheckInterval": "50", "transactionTimeOut": "0", "transactionCheckMax": "10000"})
	transactional, _ := s.telemetry(producerSettings())
	s.begin("open")
	plain, _ := s.with("x-mq-client-id", "plain").telemetry(producerSettings())
	for range 10 {
		cmd, err := transactional.Recv()
		require.NoError(t, err)
		require.NotNil(t, cmd.GetRecoverOrphanedTransactionCommand())
	}
	require.NoError(t, plain.Send(producerSettings()))
	cmd, err := plain.Recv()
	require.NoError(t, err)
	require.NotNil(t, cmd.GetSettings(), "no check came before this response")
}

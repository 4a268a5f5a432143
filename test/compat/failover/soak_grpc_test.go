//go:build failover

package failover

import (
	"context"
	"fmt"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/quorate/quorate/test/soak"
)

func (r *soakRun) grpcConfig(w *workload) *rmq.Config {
	return &rmq.Config{
		Endpoint: w.proxy.ip + ":" + grpcPort, ConsumerGroup: w.topic(),
		Credentials: &credentials.SessionCredentials{AccessKey: r.user.AccessKey, AccessSecret: r.user.SecretKey},
	}
}

// startGRPC runs a client until the process exits. A graceful stop would wait for its long polls.
func (r *soakRun) startGRPC(c interface{ Start() error }, err error) {
	require.NoError(r.t, err)
	require.NoError(r.t, c.Start())
}

// grpcSender recalls every seventh timer.
func (r *soakRun) grpcSender(w *workload) sendFunc {
	p, err := rmq.NewProducer(r.grpcConfig(w), rmq.WithTopics(w.topic()))
	r.startGRPC(p, err)
	return func(ctx context.Context, n int, due time.Time) (soak.Outcome, error) {
		m := &rmq.Message{Topic: w.topic(), Body: soak.Body(n)}
		if w.ordered {
			m.SetMessageGroup(fmt.Sprint(n % 64))
		}
		if w.delay != nil {
			m.SetDelayTimestamp(due)
		}
		receipts, err := p.Send(ctx, m)
		if err == nil && w.delay != nil && n%7 == 0 {
			_, err = p.Recall(ctx, w.topic(), receipts[0].RecallHandle)
			return soak.Forbidden, err
		}
		return soak.Acknowledged, err
	}
}

func (r *soakRun) grpcTransactions(w *workload) sendFunc {
	p, err := rmq.NewProducer(r.grpcConfig(w), rmq.WithTopics(w.topic()), rmq.WithTransactionChecker(&rmq.TransactionChecker{
		Check: func(m *rmq.MessageView) rmq.TransactionResolution {
			return decide(soak.Number(m.GetBody()), rmq.COMMIT, rmq.ROLLBACK)
		},
	}))
	r.startGRPC(p, err)
	return func(ctx context.Context, n int, _ time.Time) (soak.Outcome, error) {
		tx := p.BeginTransaction()
		_, err := p.SendWithTransaction(ctx, &rmq.Message{Topic: w.topic(), Body: soak.Body(n)}, tx)
		if err == nil && !awaitsCheck(n) {
			_ = decide(n, tx.Commit, tx.RollBack)() // after a failure, the broker's check must reach the same result
		}
		return decide(n, soak.Acknowledged, soak.Forbidden), err
	}
}

func (w *workload) subscription() map[string]*rmq.FilterExpression {
	return map[string]*rmq.FilterExpression{w.topic(): rmq.SUB_ALL}
}

func (r *soakRun) pushConsumer(w *workload) {
	r.startGRPC(rmq.NewPushConsumer(r.grpcConfig(w), rmq.WithPushSubscriptionExpressions(w.subscription()),
		rmq.WithPushMessageListener(&rmq.FuncMessageListener{Consume: func(m *rmq.MessageView) rmq.ConsumerResult {
			if w.accept(m.GetBody()) {
				return rmq.SUCCESS
			}
			return rmq.FAILURE
		}})))
}

func (r *soakRun) simpleConsumer(w *workload) {
	c, err := rmq.NewSimpleConsumer(r.grpcConfig(w), rmq.WithSimpleAwaitDuration(time.Second), rmq.WithSimpleSubscriptionExpressions(w.subscription()))
	r.startGRPC(c, err)
	go func(ctx context.Context) {
		for ctx.Err() == nil {
			const invisible = 15 * time.Second
			visibleAt := time.Now().Add(invisible) // at the earliest
			messages, err := c.Receive(ctx, 32, invisible)
			if err != nil { // also when there is no message
				time.Sleep(100 * time.Millisecond)
			}
			for _, m := range messages {
				if w.accept(m.GetBody()) && r.acknowledge(ctx, c, m) && time.Now().Before(visibleAt) { // a failure shows as a redelivery
					w.Observe(m.GetBody(), soak.Acked)
				}
			}
		}
	}(r.t.Context())
}

// acknowledge reports whether the server has accepted an ack. The SDK's Ack also returns nil after a refusal.
func (r *soakRun) acknowledge(ctx context.Context, c rmq.SimpleConsumer, m *rmq.MessageView) bool {
	var code pb.Code
	err := c.Ack(context.WithValue(ctx, ackCodeKey{}, &code), m)
	if err == nil && code == pb.Code_CODE_UNSPECIFIED {
		r.t.Error("the status of an ack is unknown, so its redelivery would go unnoticed")
	}
	return err == nil && code == pb.Code_OK
}

type ackCodeKey struct{}

// reportAck passes the status of an ack to acknowledge.
func reportAck(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	err := invoke(ctx, method, req, reply, conn, options...)
	code, wanted := ctx.Value(ackCodeKey{}).(*pb.Code)
	if resp, ok := reply.(*pb.AckMessageResponse); ok && wanted {
		*code = resp.GetStatus().GetCode()
	}
	return err
}

// The SDK does not pass a client's options to its connections, so its constructor adds the interceptor.
func init() {
	connect, intercept := rmq.NewRpcClient, rmq.WithRpcClientConnOption(rmq.WithDialOptions(grpc.WithChainUnaryInterceptor(reportAck)))
	rmq.NewRpcClient = func(target string, options ...rmq.RpcClientOption) (rmq.RpcClient, error) {
		return connect(target, append(options, intercept)...)
	}
}

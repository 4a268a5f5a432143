//go:build failover

package failover

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/soak"
)

func (r *soakRun) nameServersOf(w *workload) []string {
	if w.proxy == nil {
		return r.nameServers
	}
	return []string{w.proxy.ip + ":" + proxyPort}
}

func (r *soakRun) producerOptions(w *workload) []producer.Option {
	return []producer.Option{
		producer.WithNameServer(r.nameServersOf(w)), producer.WithGroupName(w.topic()), producer.WithCredentials(r.user),
		producer.WithInstanceName("producer-" + w.name),
	}
}

type remotingClient interface {
	Start() error
	Shutdown() error
}

func (r *soakRun) startRemoting(c remotingClient, err error) {
	require.NoError(r.t, err)
	require.NoError(r.t, c.Start())
	r.t.Cleanup(func() { require.NoError(r.t, c.Shutdown()) })
}

func sendError(result *primitive.SendResult, err error) error {
	if err == nil && result.Status != primitive.SendOK {
		return fmt.Errorf("not acknowledged: %s", result)
	}
	return err
}

func (r *soakRun) remotingSender(w *workload) sendFunc {
	p, err := rocketmq.NewProducer(r.producerOptions(w)...)
	r.startRemoting(p, err)
	return func(ctx context.Context, n int, due time.Time) (soak.Outcome, error) {
		m := primitive.NewMessage(w.topic(), soak.Body(n))
		if w.delay != nil {
			m.WithProperty("TIMER_DELIVER_MS", fmt.Sprint(due.UnixMilli()))
		}
		return soak.Acknowledged, sendError(p.SendSync(ctx, m))
	}
}

// reconnectingSender uses a new client for each message, which exposes state that servers keep for closed connections.
func (r *soakRun) reconnectingSender(w *workload) sendFunc {
	selector := producer.WithQueueSelector(producer.NewRoundRobinQueueSelector())
	return func(ctx context.Context, n int, _ time.Time) (soak.Outcome, error) {
		p, err := rocketmq.NewProducer(append(r.producerOptions(w), selector, producer.WithInstanceName(fmt.Sprint(w.name, n)))...)
		if err != nil {
			return soak.Unknown, err
		}
		if err = p.Start(); err == nil {
			err = sendError(p.SendSync(ctx, primitive.NewMessage(w.topic(), soak.Body(n))))
		}
		return soak.Acknowledged, errors.Join(err, p.Shutdown())
	}
}

// unauthorizedSender expects NO_PERMISSION. A send that succeeds fails the ledger when it is read back.
func (r *soakRun) unauthorizedSender(w *workload) sendFunc {
	send := r.remotingSender(w)
	return func(ctx context.Context, n int, due time.Time) (soak.Outcome, error) {
		_, err := send(ctx, n, due)
		if err != nil && !strings.Contains(err.Error(), "CODE: 16,") { // the client has no typed error
			return soak.Unknown, err
		}
		return soak.Forbidden, nil
	}
}

type transactionListener struct{}

func (transactionListener) ExecuteLocalTransaction(m *primitive.Message) primitive.LocalTransactionState {
	if n := soak.Number(m.Body); !awaitsCheck(n) {
		return decide(n, primitive.CommitMessageState, primitive.RollbackMessageState)
	}
	return primitive.UnknowState
}

func (transactionListener) CheckLocalTransaction(m *primitive.MessageExt) primitive.LocalTransactionState {
	return decide(soak.Number(m.Body), primitive.CommitMessageState, primitive.RollbackMessageState)
}

func (r *soakRun) remotingTransactions(w *workload) sendFunc {
	p, err := rocketmq.NewTransactionProducer(transactionListener{}, r.producerOptions(w)...)
	r.startRemoting(p, err)
	return func(ctx context.Context, n int, _ time.Time) (soak.Outcome, error) {
		result, err := p.SendMessageInTransaction(ctx, primitive.NewMessage(w.topic(), soak.Body(n)))
		if err != nil {
			return soak.Unknown, err
		}
		return decide(n, soak.Acknowledged, soak.Forbidden), sendError(result.SendResult, nil)
	}
}

func (r *soakRun) remotingConsumer(w *workload) {
	c, err := rocketmq.NewPushConsumer(consumer.WithNameServer(r.nameServersOf(w)), consumer.WithGroupName(w.topic()), consumer.WithCredentials(r.user),
		consumer.WithInstance("consumer-"+w.name), consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))
	require.NoError(r.t, err)
	r.startRemoting(c, c.Subscribe(w.topic(), consumer.MessageSelector{}, func(_ context.Context, ms ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		if !w.accept(ms[0].Body) { // the default batch size is 1
			return consumer.ConsumeRetryLater, nil
		}
		return consumer.ConsumeSuccess, nil
	}))
}

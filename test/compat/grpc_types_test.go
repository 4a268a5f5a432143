package compat

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/process"
)

// The Go and Java clients run one scenario: a simple and a push consumer read every message type, reject bodies that end in
// "poison", and report each delivery as "KIND BODY ATTEMPT".
var (
	unorderedDeliveries = []string{"tagged 1", "async 1", "poison 1", "poison 2", "large 1", "delayed 1", "committed 1", "checked 1"}
	orderedDeliveries   = []string{"fifo-1 1", "fifo-2 1", "fifo-3 1", "fifo-4 1", "fifo-poison 1", "fifo-poison 2"}
)

func TestGRPCMessageAndConsumerTypes(t *testing.T) {
	t.Parallel()
	for name, run := range map[string]func(*sdkRig) (deliveries func() []string){"go": goTypes, "java": javaTypes} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startGRPCStandalone(t, map[string]string{
				"enablePropertyFilter": "true", "recallMessageEnable": "true", "transactionTimeOut": "1000", "transactionCheckInterval": "1000",
				"transactionCheckMax": "1000", "grpcClientConsumerMaxLongPollingTimeoutMillis": "300",
			})
			for topic, kind := range map[string]string{"tags": "NORMAL", "sql": "NORMAL", "fifo": "FIFO", "delay": "DELAY", "transaction": "TRANSACTION"} {
				r.must("topic", "create", topic, "--attributes", "+message.type="+kind)
			}
			for _, group := range []string{"simple", "simple-fifo", "push", "push-fifo"} {
				r.must("admin", "updateSubGroup", "-b", r.broker, "-g", group, "-r", "1", "-o", fmt.Sprint(strings.HasSuffix(group, "fifo")),
					"-p", `{"type":"CUSTOMIZED","customizedRetryPolicy":{"next":[100,100,100]}}`)
			}
			deliveries := run(r)
			checkDeliveries(r, "simple", deliveries)
			checkDeliveries(r, "push", deliveries)
		})
	}
}

func checkDeliveries(r *sdkRig, kind string, deliveries func() []string) {
	t, want := r.t, slices.Concat(unorderedDeliveries, orderedDeliveries)
	got := func() (lines []string) {
		for _, line := range deliveries() {
			if rest, ok := strings.CutPrefix(line, kind+" "); ok {
				lines = append(lines, rest)
			}
		}
		return lines
	}
	defer func() { t.Log(kind, got()) }()
	eventually(t, "all deliveries", func() bool { return len(got()) >= len(want) })
	for _, group := range []string{kind, kind + "-fifo"} {
		eventually(t, group+" has its dead letter and is online", func() bool {
			letters, _ := r.command("admin", "printMsg", "-t", "%DLQ%"+group) // fails until the topic exists
			online, _ := r.command("admin", "consumerConnection", "-g", group)
			return strings.Contains(letters, "poison") && strings.Contains(online, "@")
		})
	}
	require.ElementsMatch(t, want, got())
	require.Equal(t, orderedDeliveries, slices.DeleteFunc(got(), func(line string) bool { return !strings.HasPrefix(line, "fifo") }))
}

func javaTypes(r *sdkRig) func() []string {
	spec := javaSDK(r.t, "java/GrpcTypes.java")
	spec.Args = append(spec.Args, r.endpoint)
	p, err := process.Start(spec)
	require.NoError(r.t, err)
	r.t.Cleanup(func() {
		p.Kill()
		logOnFailure(r.t, p)
	})
	require.NoError(r.t, p.WaitOutput(r.t.Context(), "started"))
	return func() []string { return strings.Split(p.Output(), "\n") }
}

func goTypes(r *sdkRig) func() []string {
	sendGoTypes(r)
	var log lineLog
	report := func(kind string) func(*rmq.MessageView) bool {
		return func(m *rmq.MessageView) bool {
			body := string(m.GetBody())
			if due := m.GetDeliveryTimestamp(); body == "delayed" && (due == nil || time.Until(*due) > 0) {
				body = "early"
			}
			log.add(fmt.Sprint(kind, " ", body, " ", m.GetDeliveryAttempt()))
			return !strings.HasSuffix(body, "poison")
		}
	}
	filters := sdkFilters{
		"tags": rmq.NewFilterExpression("paid||shipped"), "sql": rmq.NewFilterExpressionWithType("amount > 100", rmq.SQL92),
		"delay": rmq.SUB_ALL, "transaction": rmq.SUB_ALL,
	}
	r.push("push", filters, report("push"))
	r.push("push-fifo", sdkFilters{"fifo": rmq.SUB_ALL}, report("push"))
	r.poll("simple", filters, time.Minute, report("simple"))
	r.poll("simple-fifo", sdkFilters{"fifo": rmq.SUB_ALL}, time.Minute, report("simple"))
	return log.all
}

func sendGoTypes(r *sdkRig) {
	t, ctx := r.t, r.t.Context()
	p := r.producer(rmq.WithTopics("transaction"), rmq.WithTransactionChecker(&rmq.TransactionChecker{Check: func(m *rmq.MessageView) rmq.TransactionResolution {
		if string(m.GetBody()) == "checked" {
			return rmq.COMMIT
		}
		return rmq.UNKNOWN
	}}))
	publish := func(topic, body string, set func(*rmq.Message)) *rmq.SendReceipt {
		m := &rmq.Message{Topic: topic, Body: []byte(body)}
		set(m)
		receipts, err := p.Send(ctx, m)
		require.NoError(t, err, body)
		return receipts[0]
	}
	for body, tag := range map[string]string{"tagged": "paid", "poison": "shipped", "filtered": "other"} {
		publish("tags", body, func(m *rmq.Message) { m.SetTag(tag) })
	}
	due := time.Now().Add(8 * time.Second)
	recalled := publish("delay", "recalled", func(m *rmq.Message) { m.SetDelayTimestamp(due) })
	id, err := p.Recall(ctx, "delay", recalled.RecallHandle)
	require.NoError(t, err)
	require.Equal(t, recalled.MessageID, id)
	publish("delay", "delayed", func(m *rmq.Message) { m.SetDelayTimestamp(due.Add(time.Second)) })

	for body, amount := range map[string]string{"small": "7", "large": "700"} {
		publish("sql", body, func(m *rmq.Message) { m.AddProperty("amount", amount) })
	}
	for _, body := range []string{"fifo-1", "fifo-2", "fifo-3", "fifo-4", "fifo-poison"} {
		publish("fifo", body, func(m *rmq.Message) { m.SetMessageGroup("order-1") })
	}
	begin := func(body string) rmq.Transaction {
		tx := p.BeginTransaction()
		_, err := p.SendWithTransaction(ctx, &rmq.Message{Topic: "transaction", Body: []byte(body)}, tx)
		require.NoError(t, err)
		return tx
	}
	require.NoError(t, begin("rolled-back").RollBack())
	require.NoError(t, begin("committed").Commit())
	begin("checked")

	sent := make(chan error)
	p.SendAsync(ctx, &rmq.Message{Topic: "tags", Tag: new("paid"), Body: []byte("async")}, func(_ context.Context, _ []*rmq.SendReceipt, err error) { sent <- err })
	require.NoError(t, <-sent)
}

package compat

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/stretchr/testify/require"
)

var receivedLine = regexp.MustCompile(`(?m)^received .*$`)

// startLiteAndPriority has the topics and the group of examples/README.md. A push consumer stops only after its long poll.
func startLiteAndPriority(t *testing.T, groupFlags ...string) *sdkRig {
	r := startGRPCStandalone(t, map[string]string{"grpcClientConsumerMaxLongPollingTimeoutMillis": "300"})
	r.must("topic", "create", "chat", "--type", "lite")
	r.must(append([]string{"group", "create", "agents", "--lite", "chat"}, groupFlags...)...)
	r.must("topic", "create", "jobs", "--type", "priority", "--queues", "4")
	return r
}

// TestGRPCLiteAndPriorityExamples runs alone for the same reason as TestGRPCExamples, but its languages run side by side.
func TestGRPCLiteAndPriorityExamples(t *testing.T) {
	for _, language := range []string{"go", "java", "node", "python"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			r := startLiteAndPriority(t)
			received := func(example string) []string {
				return receivedLine.FindAllString(runQuickstart(t, grpcExample(t, language, example), r.endpoint, nil), -1)
			}
			require.Equal(t, []string{"received ann hello", "received ann bye"}, received("lite"))
			require.Equal(t, []string{"received job-3", "received job-2", "received job-1"}, received("priority"))
			if language == "python" { // the only one of these versions with a lite simple consumer
				spec := quickstart(t, language)
				spec.Args[len(spec.Args)-1] = "testdata/grpc/lite_simple.py"
				require.Equal(t, []string{"received bob unheard 1", "received bob unheard 2"},
					receivedLine.FindAllString(runQuickstart(t, spec, r.endpoint, nil), -1))
			}
		})
	}
}

func TestGRPCLiteEvictionAndDeadLetter(t *testing.T) {
	t.Parallel()
	r := startLiteAndPriority(t, "--exclusive", "--retry-max", "0")
	var log lineLog
	subscribe := func(name string) {
		listener := &rmq.FuncMessageListener{Consume: func(m *rmq.MessageView) rmq.ConsumerResult {
			if log.add(fmt.Sprint(name, " ", string(m.GetBody()))); string(m.GetBody()) == "poison" {
				return rmq.FAILURE
			}
			return rmq.SUCCESS
		}}
		c, err := rmq.NewLitePushConsumer(r.config("agents"), rmq.NewLitePushConsumerConfig("chat", time.Hour), rmq.WithPushMessageListener(listener))
		r.start(c, err)
		require.NoError(t, c.SubscribeLite("ann"))
	}
	deliver := func(body, want string) {
		r.must("msg", "send", "chat", body, "--lite", "ann")
		eventually(t, want, func() bool { return slices.Contains(log.all(), want) })
	}
	subscribe("first")
	deliver("poison", "first poison")
	deliver("hello", "first hello")
	subscribe("second")
	deliver("bye", "second bye")
	require.Equal(t, []string{"first poison", "first hello", "second bye"}, log.all())
	letters, err := r.command("msg", "tail", "%DLQ%agents", "--from", "start", "--count", "1")
	require.NoError(t, err)
	require.Contains(t, letters, "lite=ann  poison")
}

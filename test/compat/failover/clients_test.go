//go:build failover

package failover

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/javapeer"
)

// The workload of each client.
const (
	queues    = 4
	threads   = 2
	sendPause = 20 * time.Millisecond
)

// TestDownloadRocketMQ runs before the benchmark, whose network namespace cannot reach a Maven repository.
func TestDownloadRocketMQ(t *testing.T) {
	for _, version := range []string{javapeer.V5, javapeer.V4} {
		_, err := javapeer.Open(t.Context(), version)
		require.NoError(t, err)
	}
}

func (c *cluster) startJavaClient(version string) *history {
	t, h := c.t, newHistory("Java "+version, "java-"+version[:1])
	peer, err := javapeer.Open(t.Context(), version)
	require.NoError(t, err)
	require.NoError(t, peer.Compile(t.Context(), t.TempDir(), "Load.java"))
	c.createTopic(h.topic)
	spec := peer.Spec(t.TempDir(), "Load", c.javaOptions(), strings.Join(c.entry, ";"), h.topic, fmt.Sprint(threads), fmt.Sprint(sendPause.Milliseconds()))
	java := exec.CommandContext(context.WithoutCancel(t.Context()), spec.Path, spec.Args...) //nolint:gosec // the benchmark's own class
	java.Dir, java.Stderr = spec.Dir, os.Stderr
	stdin, err := java.StdinPipe()
	require.NoError(t, err)
	stdout, err := java.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, java.Start())
	var reader sync.WaitGroup
	reader.Go(func() {
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			e, millis := event{detail: lines.Text()}, int64(0)
			if _, err := fmt.Sscanf(e.detail, "event %s %d %s %d", &e.kind, &e.lane, &e.body, &millis); err == nil { // else the client's log
				e.at = time.UnixMilli(millis)
				h.add(e)
			}
		}
	})
	t.Cleanup(func() {
		require.NoError(t, stdin.Close())
		reader.Wait()
		require.NoError(t, java.Wait())
	})
	return h
}

func (c *cluster) startGoClient() *history {
	t, h := c.t, newHistory("Go", "go")
	rlog.SetLogLevel("fatal")
	c.createTopic(h.topic)
	// Instance names separate the clients of successive clusters in this process.
	push, err := rocketmq.NewPushConsumer(consumer.WithNameServer(c.entry), consumer.WithGroupName("go-consumer"), consumer.WithCredentials(c.user),
		consumer.WithInstance(fmt.Sprint("c", hostCount)))
	require.NoError(t, err)
	require.NoError(t, push.Subscribe(h.topic, consumer.MessageSelector{}, func(_ context.Context, ms ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		for _, m := range ms {
			h.add(event{kind: consumed, lane: m.Queue.QueueId, body: string(m.Body), at: time.Now()})
		}
		return consumer.ConsumeSuccess, nil
	}))
	require.NoError(t, push.Start())
	p, err := rocketmq.NewProducer(producer.WithNameServer(c.entry), producer.WithGroupName("go-producer"), producer.WithCredentials(c.user),
		producer.WithInstanceName(fmt.Sprint("p", hostCount)))
	require.NoError(t, err)
	require.NoError(t, p.Start())
	senders := h.startSenders(t.Context(), func(body []byte) error {
		r, err := p.SendSync(t.Context(), primitive.NewMessage(h.topic, body))
		if err == nil && r.Status != primitive.SendOK {
			return fmt.Errorf("not acknowledged: %s", r)
		}
		return err
	})
	t.Cleanup(func() {
		senders.Wait()
		require.NoError(t, errors.Join(p.Shutdown(), push.Shutdown()))
	})
	return h
}

// startSenders records the sends of each thread until ctx ends.
func (h *history) startSenders(ctx context.Context, send func(body []byte) error) *sync.WaitGroup {
	var senders sync.WaitGroup
	for thread := range threads {
		senders.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				time.Sleep(sendPause)
				e := event{kind: acknowledged, lane: thread, body: fmt.Sprintf("%d-%d", thread, n)}
				if err := send([]byte(e.body)); err != nil {
					e.kind, e.detail = failed, fmt.Sprint(err)
				}
				e.at = time.Now()
				h.add(e)
			}
		})
	}
	return &senders
}

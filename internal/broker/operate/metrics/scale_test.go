package metrics

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/base/overload"
	"github.com/quorate/quorate/internal/broker/access"
	"github.com/quorate/quorate/internal/broker/consumer/clients"
	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/core/meter"
	"github.com/quorate/quorate/internal/broker/messaging/pop"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/observe/condition"
	"github.com/quorate/quorate/internal/observe/exporter"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/replication"
	"github.com/quorate/quorate/internal/store"
	"github.com/quorate/quorate/internal/testkit/memlog"
	"github.com/quorate/quorate/internal/testkit/rig"
)

const queuesPerTopic = 8

// installation is a broker whose consumer groups each lag by an hour in every queue of four topics. It counts what a scrape reads.
type installation struct {
	topicsOf     map[string][]string
	caughtUp     func(topic string) bool
	onRead       func()
	visits, read int // queues
}

func (*installation) Stats() store.Stats                 { return store.Stats{} }
func (*installation) Pulled(string, string, int32) int64 { return -1 }
func (*installation) FarBack() int64                     { return 0 }
func (*installation) State() protocol.HAState            { return protocol.HAState{} }
func (*installation) Acks() replication.Acks             { return replication.Acks{} }
func (in *installation) Topics(group string) []string    { return in.topicsOf[group] }

func (in *installation) Query(_, topic string, _ int32) int64 {
	if in.caughtUp(topic) {
		return 2
	}
	return 1
}

func (in *installation) Oldest(group, topic string, id int32) int64 {
	return in.Query(group, topic, id)
}

func (in *installation) QueueBounds(string, int32) (minOffset, maxOffset int64) {
	in.visits++
	return 0, 2
}

func (in *installation) EstimateStoreTime(string, int32, int64) int64 {
	in.read++
	in.onRead()
	return time.Now().Add(-time.Hour - time.Minute).UnixMilli()
}

func install(tb testing.TB, groupCount int) (*installation, Sources) {
	tb.Helper()
	logger := slog.New(slog.DiscardHandler)
	topics, err := topic.Open(topic.DefaultSettings(), topic.DefaultReloadable(), memlog.New(), time.Now)
	require.NoError(tb, err)
	groups, err := group.Open(group.DefaultReloadable(), memlog.New(), time.Now, logger)
	require.NoError(tb, err)
	in, counters := &installation{topicsOf: map[string][]string{}, caughtUp: func(string) bool { return false }, onRead: func() {}}, &meter.Table{}
	var topicConfigs []topic.Config
	var groupConfigs []group.Config
	for i := range 4 * groupCount {
		name, reader := fmt.Sprint("topic-", i), fmt.Sprint("group-", i/4)
		if i%4 == 0 {
			groupConfigs = append(groupConfigs, group.Default(reader))
		}
		topicConfigs = append(topicConfigs, topic.Config{Name: name, ReadQueues: queuesPerTopic, WriteQueues: queuesPerTopic, Perm: 6})
		in.topicsOf[reader] = append(in.topicsOf[reader], name)
		counters.Stored([]byte(name), 1, 100, 0)
		counters.Pulled([]byte(reader), []byte(name), 1, 100, 0)
	}
	require.NoError(tb, topics.PutAll(topicConfigs))
	require.NoError(tb, groups.PutAll(groupConfigs))
	r := rig.New(tb, rig.Options{})
	none := func() map[string]int64 { return nil }
	return in, Sources{
		Shed:    new(overload.Counter),
		Cluster: "c", Broker: "b", Store: in, Progress: in, Role: in, Topics: topics, Groups: groups, Meter: counters,
		Clients: clients.New(clients.DefaultConfig(), groups, topics, logger), Half: none, AtWork: none, Refused: none,
		Duties: func() Duties { return Duties{} }, Permission: func() int32 { return 6 }, Writable: func() error { return nil },
		InSync: func() error { return nil }, Pop: pop.New(pop.Config{}, pop.Deps{Role: r}), Light: r.Light, Timers: r.Timers, Quotas: r.Quotas,
		TopicBytes: r.Store.TopicBytes(), Access: new(access.Control), Conditions: condition.NewSet(nil), Retention: zero[Retention], Repairs: zero[Repairs],
		Tier: zero[protocol.TierStatus], Mirror: zero[protocol.MirrorStatus],
	}
}

func zero[T any]() (value T) { return value }

func exporterOf(tb testing.TB, from Sources) *exporter.Server {
	tb.Helper()
	x, err := New(exporter.DefaultConfig(), from, slog.New(slog.DiscardHandler))
	require.NoError(tb, err)
	return x
}

// latencies scrapes, and counts the lag latencies of at least an hour.
func latencies(t *testing.T, x *exporter.Server) (n int) {
	t.Helper()
	var text bytes.Buffer
	require.NoError(t, x.WriteText(t.Context(), &text))
	for line := range strings.Lines(text.String()) {
		if strings.HasPrefix(line, "rocketmq_consumer_lag_latency_milliseconds{") && strings.HasSuffix(line, "e+06\n") {
			n++
		}
	}
	return n
}

func TestScrapesTakeTurnsToReadMessageTimes(t *testing.T) {
	const perScrape = scrapeQueuesMax / queuesPerTopic // subscriptions
	for _, scrapes := range []int{1, 3} {
		in, from := install(t, scrapes*perScrape/4)
		x := exporterOf(t, from)
		for n := 1; n <= scrapes+1; n++ {
			in.read = 0
			require.Equal(t, min(n, scrapes)*perScrape, latencies(t, x))
			require.Equal(t, scrapeQueuesMax, in.read)
		}
		in.read, in.caughtUp = 0, func(string) bool { return true }
		require.Zero(t, latencies(t, x))
		require.Zero(t, in.read)
	}
}

func TestShortBacklogsDoNotStarveALastingOne(t *testing.T) {
	in, from := install(t, scrapeQueuesMax/queuesPerTopic)
	c, lasting := &Collector{from: from, seriesMax: 10_000}, subscription{"group-99", "topic-399"}
	for scrape := range 6 {
		in.caughtUp = func(topic string) bool { return topic != lasting.topic && int(topic[len(topic)-1])%2 == scrape%2 }
		c.fill(t.Context(), exporter.NewPage(nil, nil, c.seriesMax), true)
	}
	require.True(t, (*c.latencies.Load())[lasting].known)
}

func TestScrapeEndsWithItsRequest(t *testing.T) {
	in, from := install(t, 50)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	in.onRead = cancel
	x := exporterOf(t, from)
	require.ErrorIs(t, x.WriteText(ctx, io.Discard), context.Canceled)
	require.Equal(t, queuesPerTopic, in.read)
	in.visits = 0
	require.ErrorIs(t, x.WriteText(ctx, io.Discard), context.Canceled)
	require.Zero(t, in.visits)
}

func TestScrapeWithoutDetailCostsTheSameAtAnySize(t *testing.T) {
	scrape := func(groups int) int {
		in, from := install(t, groups)
		out := make(chan prometheus.Metric, 10_000)
		(&Collector{from: from}).fill(t.Context(), exporter.NewPage(out, nil, 10_000), false)
		require.Zero(t, in.visits)
		return len(out)
	}
	require.Equal(t, scrape(2), scrape(20))
}

func TestScrapeAllocatesLittlePerTopic(t *testing.T) {
	allocations := func(groups int) float64 {
		_, from := install(t, groups)
		x := exporterOf(t, from)
		return testing.AllocsPerRun(2, func() { require.NoError(t, x.WriteText(t.Context(), io.Discard)) })
	}
	require.Less(t, (allocations(100)-allocations(50))/200, 100.0, "for the ten series of a topic")
}

func BenchmarkScrape(b *testing.B) {
	for _, groups := range []int{500, 5000} {
		b.Run(fmt.Sprint(4*groups, " topics"), func(b *testing.B) {
			_, from := install(b, groups)
			x := exporterOf(b, from)
			b.ReportAllocs()
			for b.Loop() {
				require.NoError(b, x.WriteText(b.Context(), io.Discard))
			}
		})
	}
}

// Package metrics is what a broker shows on its exporter: figures under RocketMQ 5's names, and its health. It counts
// nothing: what is shown is read from the packages that keep it, when somebody asks, so that nothing is slower for being
// watched.
package metrics

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorate/quorate/internal/base/overload"
	"github.com/quorate/quorate/internal/broker/access"
	"github.com/quorate/quorate/internal/broker/access/quota"
	"github.com/quorate/quorate/internal/broker/config"
	"github.com/quorate/quorate/internal/broker/consumer/clients"
	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/core/meter"
	"github.com/quorate/quorate/internal/broker/deferred/timer"
	"github.com/quorate/quorate/internal/broker/messaging/dedup"
	"github.com/quorate/quorate/internal/broker/messaging/lite"
	"github.com/quorate/quorate/internal/broker/messaging/pop"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/observe/condition"
	"github.com/quorate/quorate/internal/observe/exporter"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/replication"
	"github.com/quorate/quorate/internal/security/tlsgate"
	"github.com/quorate/quorate/internal/store"
	"github.com/quorate/quorate/internal/store/topicbytes"
)

// Store is the storage engine (archive.Store).
type Store interface {
	Stats() store.Stats
	QueueBounds(topic string, queueID int32) (minOffset, maxOffset int64)
	EstimateStoreTime(topic string, queueID int32, offset int64) int64
}

// Progress is how far consumers are (pop.Lag).
type Progress interface {
	Query(group, topic string, queueID int32) int64
	Pulled(group, topic string, queueID int32) int64
	Topics(group string) []string
	// FarBack counts commits that took a group far back.
	FarBack() int64
	// Oldest is the offset of the oldest unconsumed message. POP consumers acknowledge in any order, so it can precede the
	// offset that the lag is counted from.
	Oldest(group, topic string, queueID int32) int64
}

// Role is the broker's part in its group (role.Keeper).
type Role interface {
	State() protocol.HAState
	Acks() replication.Acks
}

// Sources are where figures come from.
type Sources struct {
	Cluster, Broker string
	Store           Store
	Progress        Progress
	Topics          *topic.Table
	Groups          *group.Table
	Clients         *clients.Registry
	Meter           *meter.Table
	Role            Role
	Half            func() map[string]int64 // undecided messages by topic
	Duties          func() Duties
	Permission      func() int32
	AtWork          func() map[string]int64 // requests at work by processor
	Ready           func() error            // why clients do not find this broker, or nil
	Writable        func() error            // why a send would be refused now, or nil
	InSync          func() error            // why this broker is not an in-sync copy, or nil
	Refused         func() map[string]int64 // sends by why they were refused
	Pop             *pop.Engine
	Light           *lite.Engine
	Access          *access.Control
	Dedup           *dedup.Window // nil without deduplication
	Timers          *timer.Timers
	Quotas          *quota.Table
	TopicBytes      *topicbytes.Counter
	Conditions      *condition.Set
	Shed            *overload.Counter
	Retention       func() Retention
	Repairs         func() Repairs
	Tier            func() protocol.TierStatus
	Mirror          func() protocol.MirrorStatus

	Lag config.Lag
	// QueueEntries is store.Store.SampleQueueEntries. Lag.Estimate needs it.
	QueueEntries func(topic string, queueID int32, offset int64, into []store.QueueEntry) (int, error)
}

// Duties are those of a replica that stands in for its master; a master has the pending ones, too.
type Duties struct {
	Acting                     bool
	Escaped, EscapeFailures    int64
	Undeliverable              int64 // parked, dead-lettered without retries, or lost to retention
	OverdueDelays, PendingHalf int64 // due and not delivered; prepared and possibly undecided
}

// Collector reads Sources whenever it is asked (prometheus.Collector). Safe for concurrent use.
type Collector struct {
	from      Sources
	seriesMax int
	dropped   atomic.Int64
	latencies atomic.Pointer[map[subscription]latency] // of the last scrape; never modified
}

// New makes the server of a broker's figures and health; it starts nothing.
func New(cfg exporter.Config, from Sources, logger *slog.Logger) (*exporter.Server, error) {
	checks := []exporter.Check{
		{Path: "/ready", Well: "broker is ready", Ask: from.Ready},
		{Path: "/writable", Well: "accepting messages", Ask: from.Writable, Private: true},
		{Path: "/in-sync", Well: "in sync", Ask: from.InSync},
	}
	return exporter.New(cfg, exporter.Exports{
		Fill: (&Collector{from: from, seriesMax: cfg.SeriesMax}).fill,
		Of: func(constant prometheus.Labels) []prometheus.Collector {
			return []prometheus.Collector{exporter.Shed(from.Shed, tlsgate.Shed, constant)}
		},
		Labels: prometheus.Labels{"cluster": from.Cluster, "node_type": "broker", "node_id": from.Broker},
		Checks: checks,
	}, logger)
}

// Describe says nothing in advance: which series there are depends on topics and groups.
func (c *Collector) Describe(chan<- *prometheus.Desc) {}

// Collect reads all figures.
func (c *Collector) Collect(out chan<- prometheus.Metric) {
	c.fill(context.Background(), exporter.NewPage(out, nil, c.seriesMax), true)
}

// fill is exporter.Exports.Fill.
func (c *Collector) fill(ctx context.Context, to *exporter.Page, detail bool) {
	p := &page{Page: to, now: time.Now(), detail: detail}
	if detail {
		c.traffic(ctx, p)
		c.storedBytes(p)
		c.consumers(p)
		c.lag(ctx, p)
	}
	if ctx.Err() != nil {
		return
	}
	c.totals(p)
	c.calls(p)
	c.connections(p)
	c.pop(p)
	c.light(ctx, p)
	c.storage(p)
	c.deduplication(p)
	c.access(p)
	c.timers(p)
	c.quotas(p)
	c.conditions(p)
	c.retention(p)
	c.repairs(p)
	c.tier(p)
	c.mirror(p)
	c.replication(p)
	p.Counter("rmq_metrics_dropped_series_total", "Series dropped because a metric exceeded metricsOtelCardinalityLimit",
		float64(c.dropped.Add(p.Dropped())), nil)
}

// page is one answer to a scrape.
type page struct {
	*exporter.Page

	now    time.Time
	detail bool // include the series of single topics and consumer groups
}

type labels = exporter.Labels

// histogram shows h, its values divided by unit.
func (p *page) histogram(name, help string, h *meter.Histogram, bounds *[15]int64, unit float64, l labels) {
	upTo, count, sum := h.Read(bounds)
	buckets := map[float64]uint64{}
	for bound, n := range upTo {
		buckets[float64(bound)/unit] = n
	}
	p.Histogram(name, help, buckets, count, float64(sum)/unit, l)
}

// system is the is_system label of a topic or a group (TopicValidator, MixAll.isSysConsumerGroup). CHECKPOINT_TOPIC was released
// without it.
func system(name string) string {
	topic := names.Is(name, names.System) && name != names.Checkpoint
	return strconv.FormatBool(topic || name == "TOOLS_CONSUMER" || strings.HasPrefix(name, names.SystemGroupPrefix))
}

func (c *Collector) traffic(ctx context.Context, p *page) {
	c.from.Meter.Topics(func(name string, t *meter.Topic) {
		if ctx.Err() != nil {
			return
		}
		kind := "normal"
		if cfg := c.from.Topics.Get(name); cfg != nil && cfg.Attributes["message.type"] != "" {
			kind = strings.ToLower(cfg.Attributes["message.type"])
		}
		l := labels{"topic", name, "message_type", kind, "is_system", system(name)}
		p.Counter("rocketmq_messages_in_total", "Messages stored", float64(t.PutNums.Sum()), l)
		p.Counter("rocketmq_throughput_in_total", "Bytes stored", float64(t.PutSize.Sum()), l)
		p.histogram("rocketmq_message_size", "Message size in bytes", &t.Sizes, &meter.SizeBounds, 1, l)
		ends := labels{"topic", name}
		if n := t.Commits.Load(); n > 0 {
			p.Counter("rocketmq_commit_messages_total", "Transactions committed", float64(n), ends)
			p.histogram("rocketmq_finish_message_latency_milliseconds", "Time from a transactional message's born timestamp to its commit, in seconds as in RocketMQ",
				&t.Finish, &meter.FinishBounds, 1, ends)
		}
		if n := t.Rollbacks.Load(); n > 0 {
			p.Counter("rocketmq_rollback_messages_total", "Transactions rolled back", float64(n), ends)
		}
		t.Groups(func(group string, g *meter.Group) {
			l := labels{"topic", name, "consumer_group", group, "is_system", system(group), "is_retry", strconv.FormatBool(strings.HasPrefix(name, names.RetryPrefix))}
			p.Counter("rocketmq_messages_out_total", "Messages delivered to consumers", float64(g.GetNums.Sum()), l)
			p.Counter("rocketmq_throughput_out_total", "Bytes delivered to consumers", float64(g.GetSize.Sum()), l)
		})
	})
	for name, n := range c.from.Half() {
		p.Gauge("rocketmq_half_messages", "Half messages of open transactions", float64(n), labels{"topic", name})
	}
}

func (c *Collector) totals(p *page) {
	for processor, n := range c.from.AtWork() {
		p.Gauge("rocketmq_processor_watermark", "Requests in flight by processor: send (message traffic), query_message (lookups), admin (maintenance)",
			float64(n), labels{"processor", processor})
	}
	p.Gauge("rocketmq_broker_permission", "brokerPermission: 4 read, 2 write", float64(c.from.Permission()), nil)
	p.Gauge("rocketmq_topic_number", "Topics", float64(len(c.from.Topics.Snapshot().Topics)), nil)
	p.Gauge("rocketmq_consumer_group_number", "Consumer groups", float64(len(c.from.Groups.Snapshot().Groups)), nil)
	p.Counter("rmq_offset_moved_back_total", "Offset commits that moved a consumer group further back than a rebalance would", float64(c.from.Progress.FarBack()), nil)
}

func (c *Collector) connections(p *page) {
	p.Counter("rmq_subscription_conflicts_total", "Heartbeats whose subscriptions differ from those of another member of the consumer group", float64(c.from.Clients.Conflicts()), nil)
	producers := map[[3]string]int{}
	for _, g := range c.from.Clients.ProducerGroups() {
		for _, m := range c.from.Clients.Producers(g) {
			producers[kindOf(m)]++
		}
	}
	for k, n := range producers {
		p.Gauge("rocketmq_producer_connections", "Producers connected", float64(n), labels{"language", k[0], "version", k[1], "protocol_type", k[2]})
	}
}

func (c *Collector) consumers(p *page) {
	for _, name := range c.from.Clients.ConsumerGroups() {
		g, members, ok := c.from.Clients.Consumers(name)
		if !ok {
			continue
		}
		for _, kind := range c.from.Clients.Problems(name) {
			p.Gauge("rmq_consumer_group_problem", "1 while the members of the consumer group have this kind of problem; see quorate group members", 1,
				labels{"consumer_group", name, "kind", string(kind)})
		}
		consumers := map[[3]string]int{}
		for _, m := range members {
			consumers[kindOf(m)]++
		}
		for k, n := range consumers {
			p.Gauge("rocketmq_consumer_connections", "Consumers connected", float64(n), labels{
				"consumer_group", name, "consume_mode", consumeMode(g.ConsumeType), "language", k[0], "version", k[1],
				"protocol_type", k[2], "is_system", system(name),
			})
		}
	}
}

func kindOf(m clients.Member) [3]string {
	transport := "remoting"
	if m.GRPC() {
		transport = "grpc"
	}
	return [3]string{strings.ToLower(m.Language.String()), strings.ToLower(protocol.VersionName(m.Version)), transport}
}

// consumeMode is ConsumeType's message model text, as RocketMQ writes it.
func consumeMode(consumeType string) string {
	switch consumeType {
	case "CONSUME_ACTIVELY":
		return "pull"
	case "CONSUME_POP":
		return "pop"
	}
	return "push"
}

func (c *Collector) storage(p *page) {
	s := c.from.Store.Stats()
	l := labels{"storage_type", "local", "storage_medium", "disk"}
	p.Gauge("rocketmq_storage_size_bytes", "CommitLog size in bytes", float64(s.AppendedOffset-s.MinOffset), l)
	p.Gauge("rocketmq_storage_flush_behind_bytes", "Bytes appended but not yet flushed", float64(s.AppendedOffset-s.DurableOffset), l)
	p.Gauge("rocketmq_storage_dispatch_behind_bytes", "Bytes appended but not yet dispatched to ConsumeQueues", float64(s.AppendedOffset-s.DispatchedOffset), l)
	kept := 0.0
	if s.EarliestStoreTime > 0 {
		kept = float64(p.now.UnixMilli() - s.EarliestStoreTime)
	}
	p.Gauge("rocketmq_storage_message_reserve_time_milliseconds", "Age of the oldest message", kept, l)
	p.Gauge("rmq_writable", "1 while the broker accepts messages", exporter.OneIf(s.Writable && c.from.Writable() == nil), nil)
	p.Gauge("rmq_checkpoint_behind_bytes", "CommitLog bytes that crash recovery would scan", float64(max(s.AppendedOffset-s.CheckpointOffset, 0)), nil)
	p.Counter("rmq_flushes_total", "CommitLog fsync calls", float64(s.Flushes), nil)
	p.Gauge("rmq_commitlog_disk_ratio", "Used fraction of the CommitLog disk", s.CommitLogDiskRatio, nil)
}

package metrics

import (
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/names"
)

// lag shows how far groups are behind, by topic. The work of one scrape is bounded by the bound of series and the sampler's limits.
func (c *Collector) lag(p *page) {
	p.Counter("rmq_offset_moved_back_total", "Offset commits that moved a consumer group further back than a rebalance would", float64(c.from.Progress.FarBack()), nil)
	var backlogs []*backlog
	var spans []span
	for _, g := range c.from.Groups.All() {
		for _, name := range c.from.Progress.Topics(g.Name) {
			switch cfg := c.from.Topics.Get(name); {
			case cfg == nil:
			case len(backlogs) == c.seriesMax:
				p.Drop()
			default:
				b := &backlog{group: g.Name, topic: name}
				backlogs, spans = append(backlogs, b), c.measure(b, cfg.ReadQueues, spans)
			}
		}
		if cfg := c.from.Topics.Get(names.DeadLetterPrefix + g.Name); cfg != nil {
			total := int64(0)
			for id := range cfg.ReadQueues {
				_, end := c.from.Store.QueueBounds(cfg.Name, id)
				total += end
			}
			p.Counter("rocketmq_send_to_dlq_messages_total", "Messages sent to the consumer group's dead-letter topic", float64(total),
				labels{"topic", cfg.Name, "consumer_group", g.Name, "is_system", system(g.Name)})
		}
	}
	(&sampler{read: c.from.QueueEntries, scanMax: c.from.Lag.ScanMax}).estimate(spans)
	for _, b := range backlogs {
		b.write(p)
	}
}

// backlog is the lag of one consumer group on one topic.
type backlog struct {
	group, topic          string
	inflight, ready       int64 // messages
	oldest, oldestWaiting int64 // store times; they ignore the subscription, so they never depend on a sample
}

// measure fills b. It appends to spans the ranges whose counts must still be estimated.
func (c *Collector) measure(b *backlog, queues int32, spans []span) []span {
	var tags *tagSet
	if c.from.Lag.Estimate && c.from.QueueEntries != nil {
		tags = tagsOf(c.from.Clients.Subscription([]byte(b.group), []byte(b.topic)))
	}
	for id := range queues {
		begin, end := c.from.Store.QueueBounds(b.topic, id)
		committed := c.from.Progress.Query(b.group, b.topic, id)
		if committed < 0 {
			continue // it never consumed of this queue
		}
		committed = max(committed, begin)
		pulled := max(committed, c.from.Progress.Pulled(b.group, b.topic, id))
		count := func(total *int64, from, to int64, sampled bool) {
			if sampled && from < to && len(spans) < scrapeReadsMax {
				spans = append(spans, span{topic: b.topic, queueID: id, from: from, to: to, tags: tags, total: total})
			} else {
				*total += max(to-from, 0)
			}
		}
		count(&b.inflight, committed, min(pulled, end), tags != nil && (c.from.Pop == nil || !c.from.Pop.Pops(b.group, b.topic, id)))
		count(&b.ready, pulled, end, tags != nil)
		b.oldest = earlier(b.oldest, c.storedAt(b.topic, id, max(c.oldest(b.group, b.topic, id), begin), end))
		b.oldestWaiting = earlier(b.oldestWaiting, c.storedAt(b.topic, id, pulled, end))
	}
	return spans
}

func (b *backlog) write(p *page) {
	l := labels{
		"topic", b.topic, "consumer_group", b.group, "is_retry", strconv.FormatBool(strings.HasPrefix(b.topic, names.RetryPrefix)), "is_system", system(b.group),
	}
	now := p.now.UnixMilli()
	p.Gauge("rocketmq_consumer_lag_messages", "Messages not yet consumed", float64(b.inflight+b.ready), l)
	p.Gauge("rocketmq_consumer_lag_latency_milliseconds", "Age of the oldest unconsumed message", float64(age(now, b.oldest)), l)
	p.Gauge("rocketmq_consumer_inflight_messages", "Messages delivered to a consumer but not yet committed", float64(b.inflight), l)
	p.Gauge("rocketmq_consumer_queueing_latency_milliseconds", "Age of the oldest message not yet delivered to a consumer", float64(age(now, b.oldestWaiting)), l)
	p.Gauge("rocketmq_consumer_ready_messages", "Messages not yet delivered to a consumer", float64(b.ready), l)
}

// storedAt is when the message at offset was stored, 0 when there is none.
func (c *Collector) storedAt(name string, id int32, offset, end int64) int64 {
	if offset >= end {
		return 0
	}
	return max(c.from.Store.StoreTime(name, id, offset), 0)
}

// earlier is the smaller of two times, of which 0 is none.
func earlier(a, b int64) int64 {
	if a == 0 || b > 0 && b < a {
		return b
	}
	return a
}

func age(now, at int64) int64 {
	if at == 0 {
		return 0
	}
	return max(now-at, 0)
}

package metrics

import (
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/names"
)

// lag shows how far groups are behind, by topic. The work of one scrape is bounded by the bound of series.
func (c *Collector) lag(p *page) {
	p.Counter("rmq_offset_moved_back_total", "Offset commits that moved a consumer group further back than a rebalance would", float64(c.from.Progress.FarBack()), nil)
	for _, g := range c.from.Groups.All() {
		for _, name := range c.from.Progress.Topics(g.Name) {
			c.lagOf(p, g.Name, name)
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
}

func (c *Collector) lagOf(p *page, group, name string) {
	cfg := c.from.Topics.Get(name)
	if cfg == nil || p.Full("rocketmq_consumer_lag_messages") {
		return
	}
	var behind, inflight, waiting int64
	var oldest, oldestWaiting int64
	for id := range cfg.ReadQueues {
		begin, end := c.from.Store.QueueBounds(name, id)
		committed := c.from.Progress.Query(group, name, id)
		if committed < 0 {
			continue // it never consumed of this queue
		}
		committed = max(committed, begin)
		pulled := max(committed, c.from.Progress.Pulled(group, name, id))
		behind += max(end-committed, 0)
		inflight += pulled - committed
		waiting += max(end-pulled, 0)
		oldest = earlier(oldest, c.storedAt(name, id, max(c.oldest(group, name, id), begin), end))
		oldestWaiting = earlier(oldestWaiting, c.storedAt(name, id, pulled, end))
	}
	l := labels{
		"topic", name, "consumer_group", group, "is_retry", strconv.FormatBool(strings.HasPrefix(name, names.RetryPrefix)), "is_system", system(group),
	}
	now := p.now.UnixMilli()
	p.Gauge("rocketmq_consumer_lag_messages", "Messages not yet consumed", float64(behind), l)
	p.Gauge("rocketmq_consumer_lag_latency_milliseconds", "Age of the oldest unconsumed message", float64(age(now, oldest)), l)
	p.Gauge("rocketmq_consumer_inflight_messages", "Messages delivered to a consumer but not yet committed", float64(inflight), l)
	p.Gauge("rocketmq_consumer_queueing_latency_milliseconds", "Age of the oldest message not yet delivered to a consumer", float64(age(now, oldestWaiting)), l)
	p.Gauge("rocketmq_consumer_ready_messages", "Messages not yet delivered to a consumer", float64(waiting), l)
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

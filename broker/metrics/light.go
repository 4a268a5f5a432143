package metrics

import (
	"context"
	"slices"

	"github.com/quorate/quorate/internal/names"
)

// light shows LMQs by parent topic and consumer group, never one by one.
func (c *Collector) light(p *page) {
	if c.from.Light == nil {
		return
	}
	usage, err := c.from.Light.Usage(context.Background())
	if err != nil { // the store logs it
		p.Drop()
		return
	}
	p.Gauge("rmq_lmq_queues", "LMQs and lite topics", float64(usage.Queues), nil)
	p.Gauge("rmq_lite_subscriptions", "Subscriptions that count against maxLiteSubscriptionCount", float64(usage.Subscriptions), nil)
	for i, l := range usage.Lags {
		switch {
		case l.Group == "" || l.Topic != names.LMQPrefix && slices.Contains(c.from.Progress.Topics(l.Group), l.Topic): // the series is that of the parent's queues
		case i >= c.seriesMax:
			p.Drop()
		default:
			b := backlog{group: l.Group, topic: l.Topic, inflight: l.InFlight, ready: l.Messages - l.InFlight, oldest: l.OldestStoredAt}
			if b.ready > 0 {
				b.oldestWaiting = b.oldest
			}
			b.write(p)
		}
	}
}

package metrics

func (c *Collector) quotas(p *page) {
	list := c.from.Quotas.List()
	for _, q := range list.Quotas {
		usage, l := list.Usage[q.Resource], labels{"quota", q.Resource}
		p.Counter("rmq_quota_delayed_seconds_total", "Time that requests waited for a quota", float64(usage.DelayedMillis)/1000, l)
		p.Counter("rmq_quota_delayed_total", "Requests that waited for a quota", float64(usage.Delayed), l)
		p.Counter("rmq_quota_refused_total", "Requests that a quota refused, including dropped one-way sends", float64(usage.Refused), l)
		for kind, values := range map[string][2]int64{
			"stored_bytes": {q.StoredBytes, usage.UsedBytes}, "topics": {q.Topics, usage.UsedTopics}, "queues": {q.Queues, usage.UsedQueues},
		} {
			if l := (labels{"quota", q.Resource, "kind", kind}); values[0] > 0 {
				p.Gauge("rmq_quota_limit", "Limit of stored bytes, topics or queues", float64(values[0]), l)
				p.Gauge("rmq_quota_used", "What counts against rmq_quota_limit", float64(values[1]), l)
			}
		}
	}
}

func (c *Collector) storedBytes(p *page) {
	for name, usage := range c.from.TopicBytes.All() {
		p.Gauge("rmq_topic_stored_bytes", "CommitLog bytes of a topic, including hidden messages and those that wait for delivery",
			float64(usage.Stored()), labels{"topic", name, "is_system", system(name)})
	}
}

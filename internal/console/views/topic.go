package views

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/admin/retention"
	"github.com/quorate/quorate/internal/console/cache"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
)

// TopicRef names a topic.
type TopicRef struct {
	Topic string `path:"topic" maxLength:"255"`
}

// TopicDetail is a topic with its queues, route and consumer groups.
type TopicDetail struct {
	Partial

	Name     string         `json:"name"`
	Type     string         `json:"type"`
	Messages int64          `json:"messages"`
	RateIn   float64        `json:"rateIn"`
	Queues   List[Queue]    `json:"queues"`
	Route    List[Route]    `json:"route"`
	Groups   List[GroupLag] `json:"groups"`

	LiteTopics int64      `json:"liteTopics" doc:"How many a topic of type LITE has"`
	Size       *TopicSize `json:"size,omitempty" doc:"Absent unless every broker with messages of the topic reports it"`
}

// Route is a topic's settings at one replica group.
type Route struct {
	Broker         string     `json:"broker"`
	Address        string     `json:"address"`
	ReadQueues     int32      `json:"readQueues"`
	WriteQueues    int32      `json:"writeQueues"`
	Readable       bool       `json:"readable"`
	Writable       bool       `json:"writable"`
	Attributes     List[Pair] `json:"attributes"`
	RetentionHours int64      `json:"retentionHours" doc:"How long the archive keeps messages; 0 for the broker's default"`
	KeptHours      int64      `json:"keptHours" doc:"How long the broker keeps the topic's messages"`
	KeptBy         string     `json:"keptBy" doc:"The broker key or attribute that sets keptHours; empty if unknown"`
	MaxAge         string     `json:"maxAge" doc:"The age beyond which messages are hidden, such as 1h, or none"`
}

// Topic describes one topic.
func (v *View) Topic(ctx context.Context, in *TopicRef) (TopicDetail, error) {
	return v.cached(ctx, live, keyOf("topic", *in), func(ctx context.Context) (TopicDetail, error) {
		route, routeErr := v.route(ctx, in.Topic)
		set, err := v.queues(ctx, in.Topic)
		if err := cmp.Or(routeErr, err); err != nil {
			return TopicDetail{}, err
		}
		d := TopicDetail{Partial: set.Partial, Name: in.Topic, Messages: set.messages, RateIn: set.rate, Queues: set.queues}
		m, err := v.sizeOf(ctx, in.Topic, set)
		if err != nil {
			return TopicDetail{}, err
		}
		d.Size = m.size
		d.merge(m.Partial)
		groups := map[string]Backlog{}
		read := func(b broker) (protocol.TopicConfig, error) { return v.admin.TopicConfig(ctx, b.addr, in.Topic) }
		for b, c := range d.gather(readers(route.BrokerDatas), read) {
			d.Type = cmp.Or(d.Type, c.Attributes[messageTypeAttribute])
			kept := retention.Effective(v.brokerConfig(ctx, b), admin.RetentionHours(c.Attributes))
			d.Route = append(d.Route, Route{
				Broker: b.name, Address: b.addr, ReadQueues: c.ReadQueueNums, WriteQueues: c.WriteQueueNums,
				Readable: c.Perm&protocol.PermRead != 0, Writable: c.Perm&protocol.PermWrite != 0, Attributes: pairs(c.Attributes),
				RetentionHours: admin.RetentionHours(c.Attributes), KeptHours: kept.Hours, KeptBy: kept.Key, MaxAge: admin.MaxAgeText(c.Attributes),
			})
			var lite map[string]int64
			if c.Attributes[messageTypeAttribute] == names.LiteMessageType {
				var count int64
				count, lite = v.liteBacklogs(ctx, &d.Partial, b, in.Topic)
				d.LiteTopics += count
			}
			for group, lag := range lite {
				groups[group] = Backlog{Lag: groups[group].Lag + lag}
			}
			for group, stats := range v.consumersOf(ctx, &d.Partial, b, in.Topic) {
				if _, bound := lite[group]; !bound {
					groups[group] = groups[group].plus(stats)
				}
			}
		}
		for _, name := range sortedKeys(groups) {
			d.Groups = append(d.Groups, GroupLag{name, groups[name]})
		}
		return d, nil
	})
}

// brokerConfig is empty if a broker's keys cannot be read. That is no failure of a page, which a user with rights on one topic may open.
func (v *View) brokerConfig(ctx context.Context, b broker) map[string]string {
	config, _ := v.cached(ctx, cache.Lifetime{Min: 30 * time.Second}, keyOf("config", b), func(ctx context.Context) (map[string]string, error) {
		text, err := v.admin.BrokerConfig(ctx, b.addr)
		return admin.ParseConfig(text), err
	})
	return config
}

// consumersOf yields the offsets of each user group that consumes a topic at one broker.
func (v *View) consumersOf(ctx context.Context, p *Partial, b broker, topic string) iter.Seq2[string, protocol.ConsumeStats] {
	groups, err := v.admin.BrokerConsumers(ctx, b.addr, topic)
	p.ok(b.name, err)
	slices.Sort(groups)
	return p.gather(slices.DeleteFunc(groups, admin.IsSystemGroup), func(group string) (protocol.ConsumeStats, error) {
		return v.admin.BrokerConsumeStats(ctx, b.addr, group, topic)
	})
}

// Producer is a connection that sent some of a topic's newest messages.
type Producer struct {
	Address  string       `json:"address"`
	Client   string       `json:"client" doc:"Empty if it is no longer connected"`
	Groups   List[string] `json:"groups"`
	LastSent int64        `json:"lastSent"`
}

// producerSample is how many messages Producers examines.
const producerSample = 100

// Producers lists the senders of a topic's newest messages. Brokers do not record which producer uses which topic.
func (v *View) Producers(ctx context.Context, in *TopicRef) (page Page[Producer], _ error) {
	recent, err := v.Browse(ctx, &BrowseQuery{TopicRef: *in, Limit: producerSample})
	if err != nil {
		return page, err
	}
	connected, err := v.clients(ctx)
	page.merge(recent.Partial, connected.Partial)
	for _, m := range recent.Items {
		if slices.ContainsFunc(page.Items, func(p Producer) bool { return p.Address == m.BornHost }) {
			continue
		}
		p := Producer{Address: m.BornHost, LastSent: m.Stored}
		for _, c := range connected.Items {
			if c.Address == p.Address && c.Role == "producer" {
				p.Client, p.Groups = c.ID, append(p.Groups, c.Group)
			}
		}
		page.Items = append(page.Items, p)
	}
	page.Total = len(page.Items)
	return page, err
}

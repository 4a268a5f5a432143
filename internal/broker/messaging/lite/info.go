package lite

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/quorate/quorate/internal/broker/core/paging"
	"github.com/quorate/quorate/internal/broker/messaging/visible"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// Bounds of the lists in responses.
const (
	listedDefault = 1000
	listedMax     = 10_000
	topMax        = 1000
)

func narrow(n int64) int32 { return int32(min(n, math.MaxInt32)) }

func (t *term) groupNames() map[string][]string {
	all := map[string][]string{}
	for parent, groups := range t.boundGroups() {
		for _, g := range groups {
			all[parent] = append(all[parent], g.Name)
		}
	}
	return all
}

func (t *term) brokerInfo(context.Context, remoting.Call[protocol.GetBrokerLiteInfoRequest]) (*remoting.Reply, error) {
	queues, _, err := t.index.Count("")
	if err != nil {
		return nil, err
	}
	body := protocol.GetBrokerLiteInfoResponseBody{
		StoreType: "default", MaxLMQNum: narrow(t.cfg.QueuesMax), CurrentLMQNum: narrow(queues), CQTableSize: narrow(queues),
		TopicMeta: map[string]int32{}, GroupMeta: t.groupNames(),
	}
	t.Offsets.Each(func(string, string, int32, int64) { body.OffsetTableSize++ })
	t.roster.with(func() {
		body.LiteSubscriptionCount, body.EventMapSize = int32(t.roster.subscriptions), int32(len(t.roster.readers))
		for _, blocks := range t.roster.blocked {
			body.OrderInfoCount += int32(len(blocks))
		}
	})
	for _, c := range t.Topics.All() {
		if c.Lite() {
			body.TopicMeta[c.Name] = narrow(number(c.Attributes, names.LiteExpiry, -1))
		}
	}
	return paging.Reply(body, nil)
}

func (t *term) parentInfo(_ context.Context, c remoting.Call[protocol.GetParentTopicInfoRequest]) (*remoting.Reply, error) {
	parent, err := t.parent(c.Header.Topic)
	if err != nil {
		return nil, err
	}
	total, own, err := t.index.Count(parent.Name)
	if err != nil {
		return nil, err
	}
	return paging.Reply(protocol.GetParentTopicInfoResponseBody{
		Topic: parent.Name, TTL: narrow(number(parent.Attributes, names.LiteExpiry, -1)), Groups: t.groupNames()[parent.Name],
		LMQNum: narrow(total), LiteTopicCount: narrow(own),
	}, nil)
}

// topicInfo reports a lite topic as sharded to the broker that holds it.
func (t *term) topicInfo(_ context.Context, c remoting.Call[protocol.GetLiteTopicInfoRequest]) (*remoting.Reply, error) {
	h := c.Header
	_, unknown := t.parent(h.ParentTopic)
	queue, err := QueueOf(h.ParentTopic, h.LiteTopic)
	if err = cmp.Or(unknown, err); err != nil {
		return nil, err
	}
	q, err := t.index.Queue(queue)
	if err != nil {
		return nil, err
	}
	body := protocol.GetLiteTopicInfoResponseBody{
		ParentTopic: h.ParentTopic, LiteTopic: h.LiteTopic, Subscriber: []protocol.ClientGroup{}, ShardingToBroker: q.End > 0,
		TopicOffset: &protocol.TopicOffset{MinOffset: max(t.first(&q), t.Archive.HiddenEnd(q.Name, 0)), MaxOffset: q.End, LastUpdateTimestamp: q.StoredAt},
	}
	t.roster.with(func() {
		readers := slices.Concat(t.roster.wildcards[h.ParentTopic], t.roster.subscribers[queue])
		for _, r := range readers[:min(len(readers), listedMax)] {
			body.Subscriber = append(body.Subscriber, protocol.ClientGroup{ClientID: cmp.Or(r.client, "*"), Group: r.group})
		}
	})
	return paging.Reply(body, nil)
}

func (t *term) clientInfo(_ context.Context, c remoting.Call[protocol.GetLiteClientInfoRequest]) (*remoting.Reply, error) {
	h, listed := c.Header, listedDefault
	_, unknown := t.parent(h.ParentTopic)
	_, err := t.bound(h.Group, h.ParentTopic)
	if err = cmp.Or(unknown, err); err != nil {
		return nil, err
	}
	if h.MaxCount != nil {
		listed = min(max(int(*h.MaxCount), 0), listedMax)
	}
	body := protocol.GetLiteClientInfoResponseBody{ParentTopic: h.ParentTopic, Group: h.Group, ClientID: h.ClientID, LiteTopicCount: -1}
	t.roster.with(func() {
		if r := t.roster.readers[readerKey{h.ParentTopic, h.Group, h.ClientID}]; r != nil {
			body.LiteTopicCount, body.LiteTopicSet = int32(len(r.queues)), slices.Collect(maps.Keys(r.queues))
			body.LastAccessTime, body.LastConsumeTime = r.seen.UnixMilli(), max(r.consumed.UnixMilli(), 0)
		}
	})
	slices.Sort(body.LiteTopicSet)
	body.LiteTopicSet = body.LiteTopicSet[:min(len(body.LiteTopicSet), listed)]
	return paging.Reply(body, nil)
}

func (t *term) groupInfo(ctx context.Context, c remoting.Call[protocol.GetLiteGroupInfoRequest]) (*remoting.Reply, error) {
	h := c.Header
	g, err := t.bound(h.Group, "")
	if err != nil {
		return nil, err
	}
	body := protocol.GetLiteGroupInfoResponseBody{
		Group: h.Group, ParentTopic: g.Attributes[names.LiteBindTopic], LiteTopic: h.LiteTopic, EarliestUnconsumedTimestamp: -1,
	}
	if h.LiteTopic == "" {
		err = t.rank(ctx, &body, min(max(int(h.TopK), 0), topMax))
	} else {
		err = t.describe(&body)
	}
	if err != nil {
		return nil, err
	}
	return paging.Reply(body, nil)
}

// top keeps the first backlogs in an order.
type top struct {
	size    int
	compare func(a, b backlog) int
	list    []backlog
}

func (p *top) add(b backlog) {
	if at, _ := slices.BinarySearchFunc(p.list, b, p.compare); at < p.size {
		p.list = slices.Insert(p.list[:min(len(p.list), p.size-1)], at, b)
	}
}

// rank finds the lite topics in which a group lags most, and longest.
func (t *term) rank(ctx context.Context, body *protocol.GetLiteGroupInfoResponseBody, size int) error {
	largest := top{size: size, compare: func(a, b backlog) int { return cmp.Or(cmp.Compare(b.count, a.count), cmp.Compare(a.queue, b.queue)) }}
	oldest := top{size: max(size, 1), compare: func(a, b backlog) int { return cmp.Compare(a.firstAt, b.firstAt) }}
	failed := t.eachBacklog(ctx, names.LiteQueue(body.ParentTopic, ""), func(b backlog) {
		if b.group == body.Group {
			body.TotalLagCount += b.count
			largest.add(b)
			oldest.add(b)
		}
	})
	lags := func(list []backlog) []protocol.LiteLag {
		all := []protocol.LiteLag{}
		for _, b := range list {
			_, name, _ := names.SplitLiteQueue(b.queue)
			stored, err := visible.Statistics{Store: t.Archive}.StoreTime(b.queue, 0, b.from)
			all, failed = append(all, protocol.LiteLag{LiteTopic: name, LagCount: b.count, EarliestUnconsumedTimestamp: stored}), cmp.Or(failed, err)
		}
		return all
	}
	body.LagCountTopK, body.LagTimestampTopK = lags(largest.list), lags(oldest.list)
	if len(oldest.list) > 0 {
		body.EarliestUnconsumedTimestamp = body.LagTimestampTopK[0].EarliestUnconsumedTimestamp
		body.LagTimestampTopK = body.LagTimestampTopK[:min(size, len(oldest.list))]
	}
	return failed
}

// describe reports a group's position in one lite topic. Its lag is -1 if the broker does not hold the lite topic.
func (t *term) describe(body *protocol.GetLiteGroupInfoResponseBody) error {
	queue, err := QueueOf(body.ParentTopic, body.LiteTopic)
	if err != nil {
		return err
	}
	now, err := t.index.Progress(queue, body.Group)
	if body.TotalLagCount = -1; err != nil || now.Queue.End == 0 {
		return err
	}
	committed := max(now.Position.Committed(), t.first(&now.Queue), t.Archive.HiddenEnd(queue, 0))
	body.TotalLagCount = now.Queue.End - committed
	consumed, before := visible.Statistics{Store: t.Archive}.StoreTime(queue, 0, committed-1)
	body.LiteTopicOffsetWrapper = &protocol.OffsetWrapper{
		BrokerOffset: now.Queue.End, ConsumerOffset: committed, PullOffset: max(now.Position.Next, committed), LastTimestamp: max(consumed, 0),
	}
	body.EarliestUnconsumedTimestamp, err = visible.Statistics{Store: t.Archive}.StoreTime(queue, 0, committed)
	return cmp.Or(before, err)
}

// Reconsider follows the deletion of a group's positions, which makes all its lite topics deliverable again.
func (e *Engine) Reconsider(group string) {
	if t := e.current.Load(); t != nil {
		t.roster.reconsider(func(key readerKey) bool { return key.group == group })
	}
}

// triggerDispatch has the clients of a group look at all their lite topics again.
func (t *term) triggerDispatch(_ context.Context, c remoting.Call[protocol.TriggerLiteDispatchRequest]) (*remoting.Reply, error) {
	h := c.Header
	if _, err := t.bound(h.Group, ""); err != nil {
		return nil, err
	}
	t.roster.reconsider(func(key readerKey) bool {
		return key.group == h.Group && (h.ClientID == "" || key.client == "" || key.client == h.ClientID)
	})
	return &remoting.Reply{}, nil
}

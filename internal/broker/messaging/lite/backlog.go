package lite

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/store/consumequeue"
	"github.com/quorate/quorate/internal/store/lmq"
)

// usageAge is how long metrics reuse the result of a scan.
const usageAge = 15 * time.Second

// backlog is what a group has not consumed of one LMQ. Without a group, it is what no group reads.
type backlog struct {
	queue, group    string
	count, inFlight int64
	from, firstAt   int64 // queue offset and CommitLog offset of its first message
	unsubscribed    bool  // the group is bound to the parent, but only other groups read this lite topic
}

// boundGroups returns the lite groups by parent, sorted.
func (e *Engine) boundGroups() map[string][]*group.Config {
	groups := map[string][]*group.Config{}
	for _, g := range e.Groups.All() {
		if parent := g.Attributes[names.LiteBindTopic]; parent != "" {
			groups[parent] = append(groups[parent], g)
		}
	}
	return groups
}

// eachBacklog scans the LMQs with a prefix. A group reads one if it has a position there or subscribes to it.
func (e *Engine) eachBacklog(ctx context.Context, prefix string, visit func(backlog)) error {
	return e.scanBacklogs(ctx, prefix, false, visit)
}

// EachBacklogBefore visits the backlogs that begin below a CommitLog offset, with the queue offset of their first message. The group is
// empty if none reads the LMQ.
func (e *Engine) EachBacklogBefore(ctx context.Context, end int64, visit func(queue, group string, next int64)) error {
	if !e.cfg.Enabled || e.index.Empty() {
		return nil
	}
	return e.eachBacklog(ctx, "", func(b backlog) {
		if b.firstAt < end {
			visit(b.queue, b.group, b.from)
		}
	})
}

// scanBacklogs is eachBacklog that can also visit the unsubscribed backlogs.
func (e *Engine) scanBacklogs(ctx context.Context, prefix string, unsubscribed bool, visit func(backlog)) (failed error) {
	bound, positions := e.boundGroups(), map[string]lmq.Position{}
	var queue string
	var head lmq.Head
	finish := func() {
		if queue != "" {
			e.addReaders(queue, bound, positions)
			var others []string
			if unsubscribed {
				others = addUnsubscribed(queue, bound, positions)
			}
			failed = e.backlogsOf(queue, head, positions, func(b backlog) {
				b.unsubscribed = slices.Contains(others, b.group)
				visit(b)
			})
		}
		clear(positions)
	}
	err := e.index.Scan(ctx, prefix, "", lmq.Visitor{
		Head: func(name string, h lmq.Head) bool {
			finish()
			queue, head = name, h.Clone()
			return failed == nil
		},
		Position: func(name, group string, p lmq.Position, _ int64) bool {
			if name == queue && e.Groups.Lookup([]byte(group)) != nil {
				positions[group] = p
			}
			return true
		},
	})
	if err == nil && failed == nil {
		finish()
	}
	return cmp.Or(err, failed)
}

// addReaders gives a position to the groups that will read a queue although the index has none.
func (e *Engine) addReaders(queue string, bound map[string][]*group.Config, positions map[string]lmq.Position) {
	add := func(group string, next int64) {
		if _, has := positions[group]; !has {
			positions[group] = lmq.Position{Next: next}
		}
	}
	parent, _, lite := names.SplitLiteQueue(queue)
	if !lite {
		for _, name := range e.Offsets.Groups(queue) {
			if e.Pops(name, queue, 0) { // its position in the index is from its last pull
				delete(positions, name)
			}
			add(name, e.Offsets.Query(name, queue, 0))
		}
		return
	}
	for _, g := range bound[parent] {
		if wildcard(g) {
			add(g.Name, 0)
		}
	}
	if t := e.current.Load(); t != nil {
		t.roster.with(func() {
			for _, r := range t.roster.subscribers[queue] {
				add(r.group, 0)
			}
		})
	}
}

// addUnsubscribed gives a position to the other groups that are bound to the parent of a lite topic with readers, and returns them.
func addUnsubscribed(queue string, bound map[string][]*group.Config, positions map[string]lmq.Position) (added []string) {
	parent, _, lite := names.SplitLiteQueue(queue)
	if !lite || len(positions) == 0 {
		return nil
	}
	for _, g := range bound[parent] {
		if _, reads := positions[g.Name]; !reads {
			positions[g.Name], added = lmq.Position{}, append(added, g.Name)
		}
	}
	return added
}

func (e *Engine) backlogsOf(queue string, h lmq.Head, positions map[string]lmq.Position, visit func(backlog)) error {
	if len(positions) == 0 {
		positions[""] = lmq.Position{}
	}
	for group, p := range positions {
		if p.Committed() >= h.End {
			continue
		}
		q, err := e.index.Resolve(queue, h)
		if err != nil {
			return err
		}
		first := q.First
		if p.Committed() < first {
			first = e.first(&q)
		}
		first = max(first, e.Archive.HiddenEnd(queue, 0))
		b := backlog{queue: queue, group: group, from: max(p.Committed(), first)}
		for _, d := range p.InFlight {
			if d.Offset >= first {
				b.inFlight++
			}
		}
		b.count = q.End - max(p.Next, first) + b.inFlight
		entry, err := q.AppendEntries(nil, max(b.from, q.First), 1)
		if err != nil {
			return err
		}
		switch units := consumequeue.UnitsOf(entry); {
		case b.count <= 0:
		case b.from < q.First: // it begins in the archive, before every local message
			visit(b)
		case units.Len() > 0:
			b.firstAt = units.At(0).PhysicalOffset
			visit(b)
		}
	}
	return nil
}

// Lag is the backlog of a consumer group in all lite topics of a parent. Plain LMQs count under the topic %LMQ%, and groups with that
// prefix as one group of that name. Without a group, it is what no group reads.
type Lag struct {
	Topic, Group       string
	Messages, InFlight int64
	OldestStoredAt     int64 // 0 if unknown
	Unsubscribed       int64 // see LagsWithUnsubscribed

	oldest backlog
}

// Lags scans the index. Every lite group has an entry.
func (e *Engine) Lags(ctx context.Context) ([]Lag, error) { return e.lags(ctx, "", false) }

// LagsOf is Lags for the groups that read the lite topics of one parent.
func (e *Engine) LagsOf(ctx context.Context, parent string) ([]Lag, error) {
	lags, err := e.lags(ctx, names.LiteQueue(parent, ""), false)
	return slices.DeleteFunc(lags, func(l Lag) bool { return l.Group == "" || l.Messages == 0 }), err
}

// LagsWithUnsubscribed is Lags that also counts, for each lite group, the lite topics' messages that only other groups read. A stopped
// client may still want them.
func (e *Engine) LagsWithUnsubscribed(ctx context.Context) ([]Lag, error) {
	return e.lags(ctx, "", true)
}

func (e *Engine) lags(ctx context.Context, prefix string, unsubscribed bool) ([]Lag, error) {
	if e.index.Empty() {
		return nil, nil
	}
	sums := map[place]*Lag{}
	sum := func(topic, group string) *Lag {
		if sums[place{topic, group}] == nil {
			sums[place{topic, group}] = &Lag{Topic: topic, Group: group, oldest: backlog{firstAt: math.MaxInt64}}
		}
		return sums[place{topic, group}]
	}
	for parent, groups := range e.boundGroups() {
		for _, g := range groups {
			sum(parent, g.Name)
		}
	}
	err := e.scanBacklogs(ctx, prefix, unsubscribed, func(b backlog) {
		l := sum(names.Summary(b.queue), names.Summary(b.group))
		if b.unsubscribed {
			l.Unsubscribed += b.count
			return
		}
		if l.Messages, l.InFlight = l.Messages+b.count, l.InFlight+b.inFlight; b.firstAt < l.oldest.firstAt {
			l.oldest = b
		}
	})
	var lags []Lag
	for l := range maps.Values(sums) {
		if l.Messages > 0 {
			l.OldestStoredAt = max(e.Archive.EstimateStoreTime(l.oldest.queue, 0, l.oldest.from), 0)
		}
		lags = append(lags, *l)
	}
	slices.SortFunc(lags, func(a, b Lag) int { return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic)) })
	return lags, busy(err)
}

// Loaded reports whether this broker is master and knows its subscriptions.
func (e *Engine) Loaded() bool { return e.current.Load() != nil }

// Usage is what metrics and lists show.
type Usage struct {
	Queues, Subscriptions int64
	Lags                  []Lag
}

type usageCache struct {
	mu   sync.Mutex // held during the scan
	lags []Lag
	at   time.Time
}

// Usage returns lags that may be usageAge old.
func (e *Engine) Usage(ctx context.Context) (u Usage, err error) {
	if u.Queues, _, err = e.index.Count(""); err != nil {
		return u, busy(err)
	}
	if t := e.current.Load(); t != nil {
		t.roster.with(func() { u.Subscriptions = int64(t.roster.subscriptions) })
	}
	e.usage.mu.Lock()
	defer e.usage.mu.Unlock()
	if u.Queues <= scanFound || time.Since(e.usage.at) >= usageAge { // a small index is scanned every time
		if e.usage.lags, err = e.Lags(ctx); err != nil {
			return u, err
		}
		e.usage.at = time.Now()
	}
	u.Lags = e.usage.lags
	return u, nil
}

package views

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/console/cache"
	"github.com/quorate/quorate/internal/protocol"
)

// laggingShown is the length of the overview's list of consumer groups.
const laggingShown = 5

// stuckListedMax bounds the overview's list of stuck queues.
const stuckListedMax = 100

// slowAlarm is for checks that cost many requests, and whose findings take minutes to arise.
var slowAlarm = cache.Lifetime{Min: 15 * time.Second, Max: 45 * time.Second}

// Overview summarizes a cluster.
type Overview struct {
	Partial

	Alarms      List[Alarm]      `json:"alarms"`
	Stuck       List[StuckQueue] `json:"stuck" doc:"Queues whose oldest unconsumed message is old, oldest first"`
	NameServers List[string]     `json:"nameServers"`
	Topics      int              `json:"topics" doc:"Without system, retry and dead-letter topics"`
	Groups      int              `json:"groups"`
	RateIn      float64          `json:"rateIn" doc:"Messages per second"`
	RateOut     float64          `json:"rateOut" doc:"Messages per second"`
	Backlog     int64            `json:"backlog"`
	Lagging     List[GroupLag]   `json:"lagging"`
	Nodes       List[Node]       `json:"nodes"`
	InHistory   List[Point]      `json:"inHistory"`
	OutHistory  List[Point]      `json:"outHistory"`
	LagHistory  List[Point]      `json:"lagHistory"`
}

// Alarm is a finding of the cluster health check.
type Alarm struct {
	Where  string `json:"where"`
	What   string `json:"what"`
	Remedy string `json:"remedy"`
	Stops  bool   `json:"outage" doc:"Sends or reads fail; otherwise it is a warning"`
}

// StuckQueue is a queue in which a consumer group has left a message unconsumed for long.
type StuckQueue struct {
	QueueRef

	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Lag       int64  `json:"lag"`
	AgeMillis int64  `json:"ageMillis"`
}

// Overview returns alarms, rates and backlog.
func (v *View) Overview(ctx context.Context, _ *None) (Overview, error) {
	var (
		topics                 catalog
		consumers              progress
		topicsErr, progressErr error
		loading                sync.WaitGroup
	)
	loading.Go(func() { topics, topicsErr = v.catalog(ctx) })
	loading.Go(func() { consumers, progressErr = v.progress(ctx) })
	var o Overview
	var err error
	ownShare := v.ownShareOnly(ctx)
	if !ownShare {
		o, err = v.serverOverview(ctx)
	}
	loading.Wait()
	if err := cmp.Or(err, topicsErr, progressErr); err != nil {
		return Overview{}, err
	}
	o.NameServers, o.Topics, o.Groups, o.LagHistory = v.admin.NameServers(), len(topics.ofKind("user")), len(consumers.groups), v.lagHistory(allGroups)
	o.merge(topics.Partial, consumers.Partial)
	for _, g := range consumers.groups {
		if o.Backlog += g.Lag; ownShare {
			o.RateOut += g.Rate
		}
		if g.Lag > 0 && len(o.Lagging) < laggingShown {
			o.Lagging = append(o.Lagging, g.GroupLag)
		}
	}
	return o, nil
}

// serverOverview is the part of the overview that needs the right to read the cluster.
func (v *View) serverOverview(ctx context.Context) (Overview, error) {
	t, err := v.topology(ctx)
	nodes, nodesErr := v.nodes(ctx)
	if err := cmp.Or(err, nodesErr); err != nil {
		return Overview{}, err
	}
	stuck, err := v.stuck(ctx, t)
	o := Overview{
		Nodes: nodes.Items, Stuck: stuck.Items, RateIn: t.rates.in, RateOut: t.rates.out,
		InHistory:  v.memory.traffic.points(func(t totals) (float64, bool) { return t.in, true }),
		OutHistory: v.memory.traffic.points(func(t totals) (float64, bool) { return t.out, true }),
	}
	o.merge(nodes.Partial, stuck.Partial)
	if admin.Is(t.first, protocol.NoPermission) { // the health check would report a refusal as an outage
		return o, err
	}
	id, _ := v.identity(ctx)
	problems := slices.Concat(t.Problems(), t.Warnings(), t.ProxyNotices())
	for _, g := range t.Groups {
		problems = append(problems, g.QuotaNotices()...)
	}
	for _, p := range problems {
		if id.Super || !id.Authorization || !slices.Contains(t.DenialNotices(), p) { // no rule can give a user access to the Controllers
			o.Alarms = append(o.Alarms, Alarm(p))
		}
	}
	return o, err
}

func (v *View) stuck(ctx context.Context, t *topology) (Page[StuckQueue], error) {
	return v.cached(ctx, slowAlarm, "stuck", func(ctx context.Context) (all Page[StuckQueue], _ error) {
		found, err := v.admin.StuckConsumers(ctx, t.Groups, admin.StuckAfter)
		all.ok("consumer groups", err)
		for _, s := range found[:min(len(found), stuckListedMax)] {
			all.Items = append(all.Items, StuckQueue{QueueRef{s.Broker, s.QueueID}, s.Group, s.Topic, s.Lag, s.Age.Milliseconds()})
		}
		return all, nil
	})
}

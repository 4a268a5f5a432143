// Package escape carries what a replica that stands in for its master has to write to another broker group (RIP-32): its own
// log is its master's to write. A message leaves only when the other master has acknowledged it; until then whoever wrote it
// keeps it and tries again. Which messages escape, and when, is for package delay and package transaction to say.
package escape

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker/core/tombstone"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/cluster/nameservers"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// Errors of an escape. Match with errors.Is.
var (
	ErrOff     = errors.New("escape: enableRemoteEscape=false, so messages wait until the master returns")
	ErrNowhere = errors.New("escape: no other replica group has a writable queue for the topic")
)

// Config has the keys of escapes.
type Config struct {
	Remote bool `conf:"enableRemoteEscape"`
}

// Times and bounds.
const (
	sendTimeout   = 3 * time.Second // RocketMQ EscapeBridge.SEND_TIMEOUT
	routeTimeout  = 3 * time.Second
	routeLife     = 10 * time.Second // a route is asked for anew
	avoidFor      = 10 * time.Second // a broker that failed is the last choice
	routesMax     = 4096
	triesMax      = 3 // brokers, per message and attempt
	defaultQueues = 4 // asked for of a topic that would be made; the topic is there, since it has a route
)

// Deps are what a Bridge works with.
type Deps struct {
	Broker      string // the group's own name, to which nothing escapes
	ID          int64
	NameServers *nameservers.List
	Invoker     remoting.Invoker
	Logger      *slog.Logger
	Tombstones  *tombstone.Set // the messages of these topics go nowhere
	LMQs        bool           // messages keep their LMQs and lite topic, which the other group must then serve
}

// Bridge sends messages to other groups. Safe for concurrent use.
type Bridge struct {
	cfg   Config
	deps  Deps
	group string // producer group of messages that name none

	turn    atomic.Uint64
	escaped atomic.Int64
	refused atomic.Int64

	mu      sync.Mutex
	routes  map[string]route
	avoided map[string]time.Time // addresses that failed, until when
}

type route struct {
	queues []queue
	until  time.Time
}

// queue is one queue of another group's master.
type queue struct {
	broker, addr string
	id           int32
}

// New starts nothing.
func New(cfg Config, deps Deps) *Bridge {
	return &Bridge{
		cfg: cfg, deps: deps, group: fmt.Sprintf("InnerProducerGroup_%s_%d", deps.Broker, deps.ID),
		routes: map[string]route{}, avoided: map[string]time.Time{},
	}
}

// Enabled reports whether anything may escape at all.
func (b *Bridge) Enabled() bool { return b.cfg.Remote }

// Counts are the messages that escaped since the start, and the attempts that failed: their messages wait here.
func (b *Bridge) Counts() (escaped, refused int64) { return b.escaped.Load(), b.refused.Load() }

// Write is the writer of package delay at an acting master. Nothing is appended here: without an error another group has
// acknowledged the message.
func (b *Bridge) Write(ctx context.Context, r write.Request) write.Result {
	m := *r.Message
	m.Properties = append(message.Properties(nil), m.Properties...).Without(delivered...)
	if err := b.Send(ctx, &m); err != nil {
		return write.Result{Err: &write.Error{Stage: write.Authority, Err: err}}
	}
	return write.Result{}
}

// delivered are properties by which the other broker would delay a delivered message, or take it for a half message, again.
var delivered = []string{
	message.DelayTimeLevel, "TIMER_DELAY_SEC", "TIMER_DELAY_MS", "TIMER_DELIVER_MS", message.TransactionPrepared, message.PreparedQueueOffset,
}

// ignored returns the properties that a stored message may have, that local delivery ignores, and that the other broker would refuse.
func (b *Bridge) ignored() []string {
	if b.deps.LMQs {
		return []string{names.PriorityProperty}
	}
	return []string{names.DispatchProperty, names.LiteTopicProperty, names.PriorityProperty}
}

// Send gives m to a queue of its topic at another group, and returns nil once that group has acknowledged it: a message that
// only might be there counts as not sent, and may arrive twice.
func (b *Bridge) Send(ctx context.Context, m *message.Message) error {
	if err := cmp.Or(b.deps.Tombstones.Check(m.Topic), b.deps.Tombstones.CheckRewrite(m.Topic, m.Properties)); err != nil {
		return err
	}
	err := b.send(ctx, m)
	if err != nil {
		b.refused.Add(1)
		return err
	}
	b.escaped.Add(1)
	return nil
}

func (b *Bridge) send(ctx context.Context, m *message.Message) error {
	if !b.cfg.Remote {
		return ErrOff
	}
	queues, err := b.route(ctx, m.Topic)
	if err != nil {
		return err
	}
	var errs []error
	for _, q := range b.choose(queues) {
		if err = b.sendTo(ctx, q, m); err == nil {
			return nil
		}
		errs = append(errs, fmt.Errorf("broker %s at %s: %w", q.broker, q.addr, err))
		b.failed(m.Topic, q.addr)
		if ctx.Err() != nil {
			break
		}
	}
	return errors.Join(errs...)
}

func (b *Bridge) sendTo(ctx context.Context, q queue, m *message.Message) error {
	// An acting master that gives its duties back waits for what is under way: given up, it would arrive twice.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sendTimeout)
	defer cancel()
	group := m.Properties.Get(message.ProducerGroup)
	if group == "" {
		group = b.group
	}
	h := &protocol.SendMessageRequestV2{
		ProducerGroup: group, Topic: m.Topic, DefaultTopic: names.Template, DefaultTopicQueueNums: defaultQueues, QueueID: q.id,
		SysFlag: int32(m.SysFlag), BornTimestamp: m.BornTimestamp, Flag: m.Flag, Properties: string(slices.Clone(m.Properties).Without(b.ignored()...)),
		ReconsumeTimes: &m.ReconsumeTimes, TargetBroker: q.broker,
	}
	if strings.HasPrefix(m.Topic, names.RetryPrefix) { // it was judged when it was given back: the dead-letter queue is not for it
		limit := m.ReconsumeTimes + 1
		h.MaxReconsumeTimes = &limit
	}
	answer, err := b.deps.Invoker.Invoke(ctx, q.addr, protocol.NewRequest(h, m.Body))
	if err != nil {
		return err
	}
	if answer.Code != int32(protocol.Success) { // 10, 11 and 12 promise too little
		return &protocol.Error{Code: protocol.ResponseCode(answer.Code), Remark: string(answer.Remark)}
	}
	return nil
}

// choose lists the queues to try: round robin, brokers that failed lately last, each broker once.
func (b *Bridge) choose(queues []queue) []queue {
	first := int(b.turn.Add(1) % uint64(len(queues)))
	now := time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	seen := map[string]bool{}
	var good, bad []queue
	for i := range queues {
		q := queues[(first+i)%len(queues)]
		if seen[q.addr] {
			continue
		}
		seen[q.addr] = true
		if until, ok := b.avoided[q.addr]; ok && now.Before(until) {
			bad = append(bad, q)
			continue
		}
		good = append(good, q)
	}
	all := append(good, bad...)
	return all[:min(len(all), triesMax)]
}

// failed makes an address the last choice for a while, and the route of the topic be asked for anew.
func (b *Bridge) failed(topic, addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.avoided) >= routesMax {
		clear(b.avoided)
	}
	b.avoided[addr] = time.Now().Add(avoidFor)
	delete(b.routes, topic)
}

// route finds the queues of a topic at the masters of other groups.
func (b *Bridge) route(ctx context.Context, topic string) ([]queue, error) {
	b.mu.Lock()
	known, ok := b.routes[topic]
	b.mu.Unlock()
	if !ok || time.Now().After(known.until) {
		queues, err := b.ask(ctx, topic)
		if err != nil {
			return nil, err
		}
		known = route{queues, time.Now().Add(routeLife)}
		b.mu.Lock()
		if len(b.routes) >= routesMax {
			clear(b.routes)
		}
		b.routes[topic] = known
		b.mu.Unlock()
	}
	if len(known.queues) == 0 {
		return nil, fmt.Errorf("%w: %s", ErrNowhere, topic)
	}
	return known.queues, nil
}

func (b *Bridge) ask(ctx context.Context, topic string) ([]queue, error) {
	ctx, cancel := context.WithTimeout(ctx, routeTimeout)
	defer cancel()
	req := &protocol.GetRouteInfoRequest{Topic: topic, AcceptStandardJSONOnly: new(true)}
	r, err := nameservers.Lookup(ctx, b.deps.NameServers.Addrs(), nameservers.UntilMissingTopic, func(ctx context.Context, addr string) (protocol.TopicRouteData, error) {
		return nameservers.Get[protocol.TopicRouteData](ctx, b.deps.Invoker, addr, req)
	})
	if nameservers.Refused(err, protocol.TopicNotExist) || errors.Is(err, nameservers.ErrNoAddress) {
		return nil, nil
	}
	return b.others(&r), err
}

// others are the queues that a producer could write, but for those of this group. A group that an acting master leads has
// none: its queues may not be written.
func (b *Bridge) others(r *protocol.TopicRouteData) []queue {
	masters := map[string]string{}
	for _, g := range r.BrokerDatas {
		if addr := g.BrokerAddrs[0]; addr != "" && g.BrokerName != b.deps.Broker {
			masters[g.BrokerName] = addr
		}
	}
	var out []queue
	for _, q := range r.QueueDatas {
		addr := masters[q.BrokerName]
		if addr == "" || q.Perm&protocol.PermWrite == 0 {
			continue
		}
		for id := range min(q.WriteQueueNums, queuesMax) {
			out = append(out, queue{q.BrokerName, addr, id})
		}
	}
	return out
}

// queuesMax bounds the queues of one broker that are remembered of a route.
const queuesMax = 1024

// Outlet is where messages go that the broker itself writes: into its own log, or, at a replica, by the bridge.
type Outlet struct {
	Local   *write.Pipeline
	Bridge  *Bridge
	Replica func() bool
}

// Write puts r.Message where it can go now.
func (o Outlet) Write(ctx context.Context, r write.Request) write.Result {
	if o.Replica() {
		return o.Bridge.Write(ctx, r)
	}
	return o.Local.Write(ctx, r)
}

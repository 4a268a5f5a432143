// Package lite serves LMQs and lite topics. Their state is in the store's index (internal/store/lmq), which the master changes by
// appending records. In memory it keeps only who subscribes to what, and where a pop should look. See docs/development/adr/0036-lite-topics.md.
//
// One goroutine tidies consumer offsets. On the master, others handle commits and lapses, expiry and copying, and each long poll has one. A
// term's writing lock is held across an append, and comes before the mutex of the index. The mutex of its roster is held across no I/O.
package lite

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/broker/access/quota"
	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/consumer/offset"
	"github.com/quorate/quorate/internal/broker/consumer/rewind"
	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/meter"
	"github.com/quorate/quorate/internal/broker/core/staged"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/broker/messaging/visible"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/store"
	"github.com/quorate/quorate/internal/store/lmq"
)

// upkeepPeriod is the interval of background work, and so the age of the offset commits that a crash loses.
const upkeepPeriod = time.Second

var errDisabled = protocol.Errorf(protocol.MessageIllegal,
	"LMQs and lite topics are off on this broker; set enableLmq=true and enableMultiDispatch=true, and restart it")

// Deps are the parts of the broker that LMQs use.
type Deps struct {
	Host         netip.AddrPort
	InvisibleMax time.Duration
	Now          func() time.Time // the clock of store times
	MayExpire    func() bool      // false while the clock or the settings are in doubt

	Store   *store.Store
	Archive *visible.Store // reads the messages
	// Aged reports the messages that a consumer group skips because of their age.
	Aged    func(group, topic string, count int64)
	Writer  *write.Pipeline
	Role    write.Masterships
	Topics  *topic.Table
	Groups  *group.Table
	Offsets *offset.Table
	Meter   *meter.Table
	Quotas  *quota.Table
	// Pops reports whether POP keeps a group's position in a queue.
	Pops func(group, topic string, queueID int32) bool
	// PrepareExpiry stores that the pull consumers of a parent's lite topics restart at offset 0, and may block. move puts that into effect.
	PrepareExpiry func(ctx context.Context, parent string, queues []string) (move func())
	Moved         func(...rewind.Move) // records the moves of consumers
	Logger        *slog.Logger
}

// Engine handles the LMQs of one broker. Safe for concurrent use.
type Engine struct {
	Deps

	cfg     Config
	live    atomic.Pointer[Reloadable]
	index   *lmq.Index
	started time.Time
	current staged.Current[term]
	commits commits

	acksMu sync.Mutex
	acks   []ack // collected until the end of a connection's read

	hold  hold
	usage usageCache
}

// New starts nothing.
func New(cfg Config, live Reloadable, deps Deps) *Engine {
	e := &Engine{Deps: deps, cfg: cfg, index: deps.Store.LightQueues(), started: time.Now()}
	e.current.Role, e.current.Name = deps.Role, "lite subscriptions"
	e.Reload(live)
	return e
}

// first returns an LMQ's first offset, or a lower one if the archive may have some of its messages.
func (e *Engine) first(q *lmq.Queue) int64 {
	if q.First > 0 && e.Archive.Keeps(q.Name) {
		low, _ := e.Archive.Store.QueueBounds(q.Name, 0)
		return min(low, q.First)
	}
	return q.First
}

// Reload replaces the keys that may change at run time.
func (e *Engine) Reload(r Reloadable) { e.live.Store(&r) }

// Routes lists the requests about lite topics. POP passes on those that it shares with them.
func (e *Engine) Routes() []remoting.Route {
	return []remoting.Route{
		remoting.Handle(remoting.Data, onMaster(e, (*term).pop)),
		remoting.Handle(remoting.Data, onMaster(e, (*term).control)),
		remoting.Handle(remoting.Admin, onMaster(e, (*term).brokerInfo)),
		remoting.Handle(remoting.Admin, onMaster(e, (*term).parentInfo)),
		remoting.Handle(remoting.Admin, onMaster(e, (*term).topicInfo)),
		remoting.Handle(remoting.Admin, onMaster(e, (*term).clientInfo)),
		remoting.Handle(remoting.Admin, onMaster(e, (*term).groupInfo)),
		remoting.Handle(remoting.Admin, onMaster(e, (*term).triggerDispatch)),
	}
}

// Lead serves a term as master until ctx ends. It also runs while LMQs are off, because retention waits for its copies.
func (e *Engine) Lead(ctx context.Context) error {
	t := newTerm(e)
	e.index.Listen(t.roster.arrived)
	defer e.index.Listen(nil)
	if err := t.loadSubscriptions(); err != nil {
		return fmt.Errorf("load lite subscriptions: %w", err)
	}
	staged.Warn(ctx, t.Logger, "cannot move RocketMQ's offsets of lite topics into the LMQ index; retrying", t.importOffsets())
	e.current.Store(t)
	var wg sync.WaitGroup
	wg.Go(func() { t.runScans(ctx) })
	for lapsed := time.Now(); lifecycle.Poll(ctx, upkeepPeriod); {
		staged.Warn(ctx, t.Logger, "cannot record consumer offsets of LMQs; retrying", t.flushCommits())
		if t.loaded != e.index.Cuts() {
			staged.Warn(ctx, t.Logger, "cannot load lite subscriptions from the rebuilt LMQ index; retrying", t.loadSubscriptions())
		}
		if time.Since(lapsed) >= e.live.Load().SubscriptionCheck {
			lapsed = time.Now()
			staged.Warn(ctx, t.Logger, "cannot remove the subscriptions of silent lite consumers; retrying", t.lapse())
		}
	}
	wg.Wait()
	e.current.Store(nil)
	if err := t.lastCommits(ctx); err != nil && staged.NotMaster(err) == nil {
		e.Logger.Warn("cannot record the last consumer offsets of LMQs; their messages will be delivered again", "error", err)
	}
	t.End()
	t.roster.stopTimers()
	return nil
}

// onMaster is staged.OnMaster with the errors of the index translated.
func onMaster[H any](
	e *Engine, serve func(*term, context.Context, remoting.Call[H]) (*remoting.Reply, error),
) func(context.Context, remoting.Call[H]) (*remoting.Reply, error) {
	handle := staged.OnMaster(&e.current, serve)
	return func(ctx context.Context, c remoting.Call[H]) (*remoting.Reply, error) {
		reply, err := handle(ctx, c)
		return reply, busy(err)
	}
}

// busy makes clients retry what a later read can serve.
func busy(err error) error {
	if logread.Rebuilding(err) {
		return logread.ErrRebuilding
	}
	return err
}

// Usable returns why clients cannot use LMQs now, or nil.
func (e *Engine) Usable() error {
	if !e.cfg.Enabled || !e.cfg.MultiDispatch {
		return errDisabled
	}
	return nil
}

func nowMillis() int64 { return time.Now().UnixMilli() }

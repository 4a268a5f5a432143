// Package pop serves POP consumption: the broker tracks each delivered message until it is acknowledged, and delivers it
// again when its invisible time ends.
//
// Every change is a record in RocketMQ's revive topic, called the journal here, and a request succeeds only when its records
// are acknowledged like messages. The master keeps the resulting table in memory and rebuilds it when its term begins. See
// docs/development/adr/0022-pop.md.
//
// On the master, goroutines redeliver messages, write snapshots and import RocketMQ's records, and each long poll has one. The table's
// mutex is held across an append. A queue's reading lock comes before it, and is held across a read.
package pop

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
	"github.com/quorate/quorate/internal/broker/consumer/clients"
	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/consumer/offset"
	"github.com/quorate/quorate/internal/broker/core/meter"
	"github.com/quorate/quorate/internal/broker/core/parked"
	"github.com/quorate/quorate/internal/broker/core/staged"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/broker/deferred/timer"
	"github.com/quorate/quorate/internal/broker/messaging/lite"
	"github.com/quorate/quorate/internal/broker/messaging/visible"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/store"
)

// upkeepPeriod is the interval of background checks, and the pause after one fails.
const upkeepPeriod = time.Second

// Deps are the parts of the broker that POP uses.
type Deps struct {
	Cluster, Broker string
	Host            netip.AddrPort
	InvisibleMax    time.Duration

	Store   *store.Store
	Archive *visible.Store // Store, for the consumers' messages
	Writer  *write.Pipeline
	Role    write.Masterships
	Topics  *topic.Table
	Groups  *group.Table
	Offsets *offset.Table
	Clients *clients.Registry
	Modes   *Modes
	Meter   *meter.Table
	Parked  *parked.Lot
	Wheel   *timer.Timers
	Quotas  *quota.Table
	Light   *lite.Engine // takes the requests about lite topics
	// FirstStarts keeps a group from skipping the messages of an added queue.
	FirstStarts *offset.FirstStarts
	// Refusal returns why no message may be popped here, or nil.
	Refusal func() error
	// Aged reports the messages that a consumer group skips because of their age.
	Aged   func(group, topic string, count int64)
	Logger *slog.Logger
}

// shared is what outlives a term.
type shared struct {
	Deps

	config atomic.Pointer[Config]
}

// Engine handles the POP requests of one broker. Safe for concurrent use.
type Engine struct {
	*shared

	current staged.Current[state]

	hold atomic.Pointer[hold] // the last result of Holds

	acksMu sync.Mutex
	acks   ackBatch // collected until the end of a connection's read
}

// New starts nothing.
func New(cfg Config, deps Deps) *Engine {
	e := &Engine{shared: &shared{Deps: deps}, current: staged.Current[state]{Role: deps.Role, Name: "POP state"}}
	e.Reload(cfg)
	return e
}

// Reload replaces the configuration.
func (e *Engine) Reload(cfg Config) { e.config.Store(&cfg) }

// Routes lists the requests of POP consumers.
func (e *Engine) Routes() []remoting.Route {
	return []remoting.Route{
		remoting.Handle(remoting.Data, staged.OnMaster(&e.current, (*state).pop)),
		remoting.Inline(protocol.CodeAckMessage, remoting.Data, e.collectAck),
		remoting.Handle(remoting.Data, staged.OnMaster(&e.current, (*state).batchAck)),
		remoting.Handle(remoting.Data, staged.OnMaster(&e.current, (*state).changeInvisibleTime)),
		remoting.Handle(remoting.Data, staged.OnMaster(&e.current, (*state).notification)),
		remoting.Handle(remoting.Query, staged.OnMaster(&e.current, (*state).peek)),
		remoting.Handle(remoting.Query, staged.OnMaster(&e.current, (*state).pollingInfo)),
	}
}

// Lead loads the state and serves it until ctx ends.
func (e *Engine) Lead(ctx context.Context) error {
	s, err := load(ctx, e.shared)
	if err != nil {
		return fmt.Errorf("load POP state: %w", err)
	}
	e.current.Store(s)
	var wg sync.WaitGroup
	wg.Go(func() { s.runRevival(ctx) })
	wg.Go(func() { s.runImport(ctx) })
	for lifecycle.Poll(ctx, upkeepPeriod) {
		s.polls.sweep()
		staged.Warn(ctx, s.Logger, "cannot record POP consumer offsets; retrying", s.upkeep())
	}
	wg.Wait()
	e.current.Store(nil)
	return s.close(context.WithoutCancel(ctx))
}

// pause waits for d or a signal, and returns false when ctx has ended.
func pause(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func nowMillis() int64 { return time.Now().UnixMilli() }

// Package pop serves POP consumption: the broker tracks each delivered message until it is acknowledged, and delivers it
// again when its invisible time ends.
//
// Every change is a record in RocketMQ's revive topic, called the journal here, and a request succeeds only when its records
// are acknowledged like messages. The master keeps the resulting table in memory and rebuilds it when its term begins. See
// docs/adr/0022-pop.md.
package pop

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/broker/client"
	"github.com/quorate/quorate/broker/group"
	"github.com/quorate/quorate/broker/internal/archive"
	"github.com/quorate/quorate/broker/internal/light"
	"github.com/quorate/quorate/broker/internal/parked"
	"github.com/quorate/quorate/broker/internal/quota"
	"github.com/quorate/quorate/broker/internal/staged"
	"github.com/quorate/quorate/broker/meter"
	"github.com/quorate/quorate/broker/offset"
	"github.com/quorate/quorate/broker/topic"
	"github.com/quorate/quorate/broker/write"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
	"github.com/quorate/quorate/store"
)

const (
	// loadWaitMax is how long a request waits for a new master to load its state.
	loadWaitMax = 10 * time.Second
	loadPoll    = 2 * time.Millisecond
	// upkeepPeriod is the interval of background checks, and the pause after one fails.
	upkeepPeriod = time.Second
)

// Wheel is the timer wheel, where RocketMQ keeps checkpoints and acks until they are due.
type Wheel interface {
	// Backlog returns the number of pending timers for a topic, and the time up to which all timers are delivered.
	Backlog(ctx context.Context, topic string) (pending, through int64, err error)
	// Divert turns a message with a future delivery time into a timer record.
	Divert(m *message.Message)
}

// Deps are the parts of the broker that POP uses.
type Deps struct {
	Cluster, Broker string
	Host            netip.AddrPort
	InvisibleMax    time.Duration

	Store   *store.Store
	Archive *archive.Store // Store, for the consumers' messages; nil: there is no archive
	Writer  *write.Pipeline
	Role    write.Masterships
	Topics  *topic.Table
	Groups  *group.Table
	Offsets *offset.Table
	Clients *client.Registry
	Meter   *meter.Table
	Parked  *parked.Lot
	Wheel   Wheel
	Quotas  *quota.Table  // nil: no limits
	Light   *light.Engine // takes the requests about lite topics; nil: they are refused
	// Supported fails while a broker of the replica group could not take over POP state.
	Supported func() error
	Logger    *slog.Logger
}

// shared is what outlives a term.
type shared struct {
	Deps

	config atomic.Pointer[Config]
}

// Engine handles the POP requests of one broker. Safe for concurrent use.
type Engine struct {
	*shared

	current atomic.Pointer[state] // nil unless this broker is master and has loaded its state

	hold atomic.Pointer[hold] // the last result of Holds

	acksMu sync.Mutex
	acks   ackBatch // collected until the end of a connection's read
}

// New starts nothing.
func New(cfg Config, deps Deps) *Engine {
	if deps.Archive == nil {
		deps.Archive = archive.Local(deps.Store)
	}
	e := &Engine{shared: &shared{Deps: deps}}
	e.Reload(cfg)
	return e
}

// Reload replaces the configuration.
func (e *Engine) Reload(cfg Config) { e.config.Store(&cfg) }

// Routes lists the requests of POP consumers.
func (e *Engine) Routes() []remoting.Route {
	return []remoting.Route{
		remoting.Handle(remoting.Data, onMaster(e, (*state).pop)),
		remoting.Inline(protocol.CodeAckMessage, remoting.Data, e.collectAck),
		remoting.Handle(remoting.Data, onMaster(e, (*state).batchAck)),
		remoting.Handle(remoting.Data, onMaster(e, (*state).changeInvisibleTime)),
		remoting.Handle(remoting.Data, onMaster(e, (*state).notification)),
		remoting.Handle(remoting.Query, onMaster(e, (*state).peek)),
		remoting.Handle(remoting.Query, onMaster(e, (*state).pollingInfo)),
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
	for pause(ctx, upkeepPeriod, nil) {
		s.polls.sweep()
		s.warn(ctx, "cannot record POP consumer offsets; retrying", s.upkeep())
	}
	wg.Wait()
	e.current.Store(nil)
	return s.close(context.WithoutCancel(ctx))
}

var (
	errLoading = &write.Error{Stage: write.Authority, Err: errors.New("the master is still loading its POP state; retry")}
	errEnded   = &write.Error{Stage: write.Authority, Err: errors.New("this broker is no longer master")}
)

// loaded returns the master's state, waiting for it at the start of a term.
func (e *Engine) loaded(ctx context.Context) (*state, error) {
	for waited := time.Duration(0); ; waited += loadPoll {
		if _, err := e.Role.Current(); err != nil {
			return nil, &write.Error{Stage: write.Authority, Err: err}
		}
		if s := e.current.Load(); s != nil {
			return s, nil
		}
		if waited >= loadWaitMax || !pause(ctx, loadPoll, nil) {
			return nil, errLoading
		}
	}
}

func onMaster[H any](
	e *Engine, serve func(*state, context.Context, remoting.Call[H]) (*remoting.Reply, error),
) func(context.Context, remoting.Call[H]) (*remoting.Reply, error) {
	return func(ctx context.Context, c remoting.Call[H]) (reply *remoting.Reply, err error) {
		s, err := e.loaded(ctx)
		if err == nil {
			reply, err = serve(s, ctx, c)
		}
		if refusal := staged.NotMaster(err); refusal != nil {
			return refusal, nil
		}
		return reply, err
	}
}

// warn logs the failure of background work, unless the end of the term explains it.
func (s *shared) warn(ctx context.Context, text string, err error) {
	if err != nil && ctx.Err() == nil && staged.NotMaster(err) == nil {
		s.Logger.Warn(text, "error", err) //nolint:sloglint // every caller passes a literal
	}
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

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func nowMillis() int64 { return time.Now().UnixMilli() }

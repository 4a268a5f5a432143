// Package forward carries a client's requests to the masters of replica groups, across failovers. A front end opens a Session
// for each client and names the group of each request; this package holds, orders and repeats them.
//
// A link queues frames under its mutex, which fixes their order. That may write to a socket, without blocking. A gRPC client's registration
// lock is held across that, as is the mutex of a broker's queue of links.
package forward

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/overload"
	"github.com/quorate/quorate/internal/proxy/routes"
	"github.com/quorate/quorate/internal/remoting"
)

// The ways in which a request ends without a broker's response.
var (
	// ErrUnavailable means that the request had no effect.
	ErrUnavailable = errors.New("no master accepted the request; retry")
	// ErrUnknown means that a broker may have executed the request.
	ErrUnknown = errors.New("outcome unknown: the request reached a broker and may have taken effect")
	// ErrBusy means that the request was not forwarded for lack of memory.
	ErrBusy = errors.New("too many requests are held; retry later or raise proxyHeldBytesMax")
)

// Directory locates replica groups (routes.Watcher).
type Directory interface {
	Groups() map[string]routes.Group
}

// Config bounds a Forwarder.
type Config struct {
	Callers Callers
	// Hold is how long after its arrival a request may still be sent to a broker.
	Hold time.Duration
	// BytesMax bounds unfinished requests and remembered heartbeats.
	BytesMax int64
	// TrunkPairs counts the pairs of connections to each broker that carry the sessions as channels. With 0, each session has its own.
	TrunkPairs int
	// Shed counts the sends that are refused because they would miss their deadline.
	Shed *overload.Counter
}

// Stats are a Forwarder's gauges and counters.
type Stats struct {
	HeldBytes, Waiting atomic.Int64
	// Connections counts the sockets to brokers, and Channels the links on those that are trunks.
	Connections, Channels atomic.Int64
	// Repeated counts requests sent again, and RepeatedUnknown the sends stored after an attempt of unknown outcome.
	Repeated, RepeatedUnknown atomic.Int64
}

// Forwarder is shared by all sessions. Safe for concurrent use.
type Forwarder struct {
	Stats Stats

	cfg        Config
	directory  Directory
	client     *remoting.Client
	logger     *slog.Logger
	goroutines sync.WaitGroup
	draining   atomic.Bool
	sessions   atomic.Uint64

	mu         sync.Mutex                    // taken after a link's
	links      map[string]map[*link]struct{} // by group
	queues     map[string]*overload.Queue    // by group, while it has links: its unfinished sends
	followed   map[string]routes.Group       // the directory at the last Reroute
	dialQueues map[string]*dialQueue         // by address
	rejoined   map[string]time.Time          // by group: when a consumer was last registered again after a lost connection
}

// New starts nothing.
func New(cfg Config, directory Directory, client *remoting.Client, logger *slog.Logger) *Forwarder {
	return &Forwarder{
		cfg: cfg, directory: directory, client: client, logger: logger,
		links: map[string]map[*link]struct{}{}, queues: map[string]*overload.Queue{},
		dialQueues: map[string]*dialQueue{}, rejoined: map[string]time.Time{},
	}
}

// Reroute must be called after the directory has changed. It visits only the links of the changed groups.
func (f *Forwarder) Reroute() {
	var changed []*link
	f.mu.Lock()
	groups := f.directory.Groups()
	for name, links := range f.links {
		if groups[name] != f.followed[name] {
			changed = slices.AppendSeq(changed, maps.Keys(links))
		}
	}
	f.followed = groups
	f.retireBrokers()
	f.mu.Unlock()
	for _, l := range changed {
		l.review()
	}
}

// Drain fails current and future pulls, so that consumers do not wait for their own timeout after a shutdown.
func (f *Forwarder) Drain() {
	f.draining.Store(true)
	for _, l := range f.allLinks() {
		l.review()
	}
}

// Abort fails all unfinished requests and closes the broker connections.
func (f *Forwarder) Abort() {
	for _, l := range f.allLinks() {
		l.mu.Lock()
		l.closed, l.aborted = true, true
		l.disconnect(context.Canceled)
		l.sweep(time.Now())
		l.unlock()
	}
}

// Close aborts and waits for all goroutines. Every session must have been closed.
func (f *Forwarder) Close() {
	f.Abort()
	f.closeBrokers()
	f.goroutines.Wait()
}

func (f *Forwarder) allLinks() (all []*link) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, links := range f.links {
		all = slices.AppendSeq(all, maps.Keys(links))
	}
	return all
}

// settleTime is how long all proxies together may take to register their clients with a new master. Until then its member
// lists are incomplete, and a consumer that saw one would take over the queues of the others.
const settleTime = time.Second

// settledAt returns the earliest time at which the member lists of a connected link's master can be trusted.
func (l *link) settledAt(now time.Time) time.Time {
	if l.conn.dials.awaitsConsumers() {
		return now.Add(settleTime)
	}
	f := l.forwarder
	f.mu.Lock()
	defer f.mu.Unlock()
	return latest(f.rejoined[l.group], l.route().Changed).Add(settleTime)
}

func (f *Forwarder) noteRejoin(group string, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rejoined[group] = now
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

package grpcapi

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"
	"unique"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/proxy/forward"
)

const (
	clientIDBytesMax = 1024
	// reconnectGrace is how long a client stays online without a connection. It covers three heartbeats.
	reconnectGrace = 30 * time.Second
	// streamSilenceMax is how long a Telemetry stream alone keeps a client online, because a load balancer may hold the stream of a
	// dead one. Clients repeat their settings every 5 minutes.
	streamSilenceMax = 10 * time.Minute
)

// clientKey includes the user, so that knowing a client id gives no access to that client's state.
type clientKey struct{ id, user string }

// client is one producer or consumer, on any number of connections. Any RPC creates it. The user is only a claim until a broker
// has admitted the call, so no other call may change the client or keep it online.
type client struct {
	clientKey
	language protocol.Language
	created  time.Time
	origins  int                        // guarded by registry.mu
	seen     atomic.Int64               // the last admitted call, as a duration since created
	conn     atomic.Pointer[connection] // of that call; nil before the first
	moved    atomic.Pointer[move]       // when conn last changed
	loss     atomic.Pointer[loss]       // the latest
	warned   atomic.Bool                // about FIFO messages in an unordered group

	mu                   sync.Mutex
	kind                 pb.ClientType
	group                string
	namespace            string            // of its last heartbeat
	subscriptions        map[string]filter // by topic
	version              int64             // of subscriptions
	published            map[string]bool   // by topic: whether it has sent a transaction
	wait, requestTimeout time.Duration     // from its settings, or 0
	streams              []*telemetry      // open, oldest first
	streamConn           *connection       // of the stream that ended last
	terminated           chan struct{}     // closed and replaced by NotifyClientTermination
	terminatedAt         time.Time         // of a termination that came while it had no stream

	registering sync.Mutex // orders heartbeats; taken before mu
	registered  registration
}

// move is a client's first call on a connection after one on another.
type move struct {
	to *connection
	at time.Time
}

// address is what brokers learn about a connection.
type address struct {
	source, socket netip.Addr
	stated         bool // by a PROXY header
	encrypted      bool
}

type originKey struct {
	clientKey
	address unique.Handle[address]
}

// origin is a client at one address. Brokers judge a request by the address of its session, so addresses share no session.
type origin struct {
	client  *client
	session *forward.Session
	seen    atomic.Int64 // like client.seen; 0 before the first admitted call
	users   atomic.Int64 // calls and background work that need the session
	renewed atomic.Int64 // messages that are renewed through the session
	removed atomic.Bool
}

// registry holds the clients. Each has at least one origin, and each origin takes a slot of the quota.
type registry struct {
	quota   quota
	mu      sync.Mutex // taken before a client's
	all     map[clientKey]*client
	origins map[originKey]*origin
}

// attach finds or creates the call's client and origin, and increments the origin's users.
func (c *call) attach(ctx context.Context, now time.Time) error {
	r, conn := &c.service.clients, connectionOf(ctx)
	key := originKey{clientKey{header(ctx, "x-mq-client-id"), c.token.user}, conn.address}
	r.mu.Lock()
	defer r.mu.Unlock()
	o := r.origins[key]
	if o == nil {
		if !printable(key.id) || !utf8.ValidString(key.id) || len(key.id) > clientIDBytesMax {
			return refuse(pb.Code_CLIENT_ID_REQUIRED, "client id cannot be empty; set the metadata x-mq-client-id to 1 to %d bytes of text", clientIDBytesMax)
		}
		if err := r.quota.take(1); err != nil {
			return err
		}
		if o = (&origin{client: r.all[key.clientKey]}); o.client == nil {
			o.client = &client{
				clientKey: key.clientKey, language: languageOf(header(ctx, "x-mq-language")), created: now,
				subscriptions: map[string]filter{}, published: map[string]bool{}, terminated: make(chan struct{}),
			}
			r.all[key.clientKey] = o.client
		}
		o.session = c.service.deps.Forwarder.OpenVia(conn.source, conn.socket, conn.address.Value().encrypted, relay{c.service, o})
		o.client.origins++
		r.origins[key] = o
	}
	o.users.Add(1)
	c.client, c.origin, c.conn, c.arrived = o.client, o, conn, now
	return nil
}

// admitted records that a broker has accepted the call's credentials. Background work has the arrival time of its call, so it
// does not keep a client online.
func (c *call) admitted() {
	at := max(1, int64(c.arrived.Sub(c.client.created)))
	if raise(&c.origin.seen, at) && raise(&c.client.seen, at) && c.client.conn.Load() != c.conn {
		c.client.conn.Store(c.conn)
		c.client.moved.Store(&move{c.conn, c.arrived})
		c.client.loss.Load().noteCall(c.conn, c.arrived)
	}
}

// raise sets n to value if that is larger.
func raise(n *atomic.Int64, value int64) bool {
	for old := n.Load(); old < value; old = n.Load() {
		if n.CompareAndSwap(old, value) {
			return true
		}
	}
	return false
}

func languageOf(name string) protocol.Language {
	switch name = strings.ToUpper(name); name {
	case "GOLANG":
		return protocol.Go
	case "DOT_NET":
		return protocol.DotNet
	}
	language, _ := protocol.LanguageOf([]byte(name)) // an unknown name is Other
	return language
}

// sweep removes origins, and the clients that have none left. Closing their broker connections unregisters them.
func (r *registry) sweep(gone func(*origin) bool) {
	var removed []*origin
	r.mu.Lock()
	for key, o := range r.origins {
		if !gone(o) {
			continue
		}
		o.removed.Store(true)
		delete(r.origins, key)
		removed = append(removed, o)
		if o.client.origins--; o.client.origins == 0 {
			delete(r.all, key.clientKey)
		}
	}
	r.mu.Unlock()
	r.quota.give(len(removed))
	for _, o := range removed {
		o.session.Close()
	}
}

func (r *registry) list() []*client {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.all))
}

func (o *origin) needed(now time.Time, expiry time.Duration) bool {
	c, seen := o.client, time.Duration(o.seen.Load())
	switch {
	case o.users.Load() > 0:
		return true
	case seen == 0 || !c.online(now, expiry):
		return false
	}
	return o.renewed.Load() > 0 || now.Sub(c.created)-seen < expiry && !c.departed()
}

// online reports whether the client's messages are renewed.
func (c *client) online(now time.Time, expiry time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch conn := c.conn.Load(); {
	case conn == nil:
		return false
	case len(c.streams) > 0:
		expiry = max(expiry, streamSilenceMax)
	case conn.closed.Load():
		expiry = min(expiry, reconnectGrace)
	}
	return now.Sub(c.created)-time.Duration(c.seen.Load()) < expiry
}

// departed reports that an online client need not be kept for reconnectGrace. It has no connection, and either brokers do not list
// it, or its stream and its calls ended with the same connection, as when a process exits.
func (c *client) departed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn := c.conn.Load()
	return len(c.streams) == 0 && conn.closed.Load() && (c.group == "" || conn == c.streamConn)
}

// stream returns the newest Telemetry stream, or nil. mu is held.
func (c *client) stream() *telemetry {
	if len(c.streams) == 0 {
		return nil
	}
	return c.streams[len(c.streams)-1]
}

func (c *client) termination() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.terminated
}

func (c *client) topicNames() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.AppendSeq(slices.Collect(maps.Keys(c.subscriptions)), maps.Keys(c.published))
}

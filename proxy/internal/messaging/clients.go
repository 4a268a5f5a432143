package messaging

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/proxy/internal/forward"
)

const clientIDBytesMax = 1024

// clientKey includes the connection and the user, so that knowing a client id gives no access to that client's state.
type clientKey struct {
	conn     *connection
	id, user string
}

// client is one producer or consumer. Any RPC creates it.
type client struct {
	clientKey
	language protocol.Language
	session  *forward.Session
	created  time.Time
	seen     atomic.Int64 // the last call, as a duration since created
	users    atomic.Int64 // calls and background work that need the session
	accepted atomic.Bool  // a broker has admitted one of its requests; otherwise it is removed promptly
	warned   atomic.Bool  // about FIFO messages in an unordered group

	mu                   sync.Mutex
	kind                 pb.ClientType
	group                string
	subscriptions        map[string]filter // by topic
	version              int64             // of subscriptions
	published            map[string]bool   // by topic: whether it has sent a transaction
	wait, requestTimeout time.Duration     // from its settings, or 0
	stream               *telemetry
	terminated           chan struct{} // closed and replaced by NotifyClientTermination

	registering sync.Mutex // orders heartbeats; taken before mu
	registered  registration
}

type registry struct {
	quota quota
	mu    sync.Mutex // taken before a client's
	all   map[clientKey]*client
}

// acquireClient increments the client's users.
func (s *Service) acquireClient(ctx context.Context, user string, now time.Time) (*client, error) {
	r, key := &s.clients, clientKey{connectionOf(ctx), header(ctx, "x-mq-client-id"), user}
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.all[key]
	if c == nil {
		if !printable(key.id) || !utf8.ValidString(key.id) || len(key.id) > clientIDBytesMax {
			return nil, refuse(pb.Code_CLIENT_ID_REQUIRED, "set the metadata x-mq-client-id to 1 to %d bytes of text", clientIDBytesMax)
		}
		if err := r.quota.take(1); err != nil {
			return nil, err
		}
		c = &client{
			clientKey: key, language: languageOf(header(ctx, "x-mq-language")), created: now,
			subscriptions: map[string]filter{}, published: map[string]bool{}, terminated: make(chan struct{}),
		}
		c.session = s.deps.Forwarder.OpenVia(key.conn.source, key.conn.socket, relay{s, c})
		r.all[key] = c
	}
	c.users.Add(1)
	c.seen.Store(int64(now.Sub(c.created)))
	return c, nil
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

// sweep removes clients. Closing their broker connections unregisters them.
func (r *registry) sweep(gone func(*client) bool) {
	var removed []*client
	r.mu.Lock()
	for key, c := range r.all {
		if gone(c) {
			delete(r.all, key)
			removed = append(removed, c)
		}
	}
	r.mu.Unlock()
	r.quota.give(len(removed))
	for _, c := range removed {
		c.session.Close()
	}
}

func (r *registry) list() []*client {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.all))
}

func (c *client) online(now time.Time, expiry time.Duration) bool {
	return !c.conn.closed.Load() && now.Sub(c.created)-time.Duration(c.seen.Load()) < expiry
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

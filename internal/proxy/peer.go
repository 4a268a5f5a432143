package proxy

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/protocol/request"
	"github.com/quorate/quorate/internal/proxy/forward"
	"github.com/quorate/quorate/internal/remoting"
)

const (
	// backlogBytes approximates a backlog entry without its command.
	backlogBytes = 512
	// onewayShare is the part of Config.HeldBytesMax at which a client's one-way requests pause its connection.
	onewayShare = 64
)

// peer is one client connection. Its requests are dispatched in order of arrival: on the reader goroutine while routes are
// cached, and otherwise from a backlog, which later requests join until it is empty.
type peer struct {
	server  *Server
	conn    *remoting.Conn
	group   string // of a port from proxyGroupPorts
	session *forward.Session
	oneway  atomic.Int64 // bytes of unfinished one-way requests

	mu      sync.Mutex
	backlog []*call // the first one is being dispatched
	closed  bool
}

// call is one request of a client.
type call struct {
	peer   *peer
	x      *remoting.Exchange
	oneway int64  // its part of peer.oneway
	half   string // the replica group, if this sends a half message that must be remembered
}

func (p *peer) handle(x *remoting.Exchange) {
	s, c := p.server, &call{peer: p, x: x}
	s.counters.requests.Add(1)
	x.AtBatchEnd(p)
	x.Dequeue() // the forwarder counts it for its replica group
	if x.Command.Oneway() {
		c.oneway = c.bytes()
		p.oneway.Add(c.oneway)
	}
	p.mu.Lock()
	idle := len(p.backlog) == 0
	p.mu.Unlock()
	if idle && c.dispatch(p.conn.Context(), false) {
		return
	}
	if !s.forwarder.Reserve(c.bytes()) {
		c.finish(forward.Result{Err: forward.ErrBusy})
		return
	}
	x.Command = remoting.Clone(&x.Command)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.backlog = append(p.backlog, c); len(p.backlog) == 1 {
		s.backlogs.Go(p.drainBacklog)
	}
}

func (p *peer) drainBacklog() {
	p.mu.Lock()
	for len(p.backlog) > 0 {
		c, closed := p.backlog[0], p.closed
		p.mu.Unlock()
		p.server.forwarder.Release(c.bytes())
		if closed && !request.OutlivesClient(&c.x.Command) {
			c.finish(forward.Result{Err: forward.ErrUnavailable})
		} else {
			ctx, cancel := context.WithDeadline(context.Background(), c.x.Received.Add(p.server.cfg.Hold))
			c.dispatch(ctx, true)
			cancel()
			p.session.Flush()
		}
		p.mu.Lock()
		p.backlog[0], p.backlog = nil, p.backlog[1:]
	}
	closed := p.closed
	p.backlog = nil
	p.mu.Unlock()
	if closed {
		p.session.Close()
	}
}

func (p *peer) close() {
	p.mu.Lock()
	p.closed = true
	idle := len(p.backlog) == 0
	p.mu.Unlock()
	if idle {
		p.session.Close()
	}
}

// BatchEnd writes the requests of one read to the brokers. SYSTEM_BUSY cannot slow a one-way producer, so it also pauses the
// reader while too many one-way requests are unfinished.
func (p *peer) BatchEnd() {
	p.session.Flush()
	cfg := &p.server.cfg
	for waited := time.Duration(0); p.oneway.Load() > cfg.HeldBytesMax/onewayShare && waited < cfg.Hold; waited += time.Millisecond {
		time.Sleep(time.Millisecond)
	}
}

// Notify relays a broker's one-way request.
func (p *peer) Notify(group string, cmd *protocol.Command) {
	if protocol.RequestCode(cmd.Code) == protocol.CodeCheckTransactionState {
		p.server.transactions.add(transactionOf(cmd), group)
	}
	if err := p.conn.InvokeOneway(cmd); err != nil {
		p.server.logger.Debug("cannot relay a broker's request", "code", cmd.Code, "client", p.conn.RemoteAddr(), "error", err)
	}
}

// Invoke relays a broker's request and waits for the response.
func (p *peer) Invoke(ctx context.Context, cmd *protocol.Command) (*protocol.Command, error) {
	return p.conn.Invoke(ctx, cmd)
}

func (c *call) code() protocol.RequestCode { return protocol.RequestCode(c.x.Command.Code) }

func (c *call) bytes() int64 { return int64(backlogBytes + remoting.CloneBytes(&c.x.Command)) }

// dispatch forwards or refuses the request. Unless it may block, it returns false when that needs a NameServer.
func (c *call) dispatch(ctx context.Context, block bool) bool {
	p, cmd := c.peer, &c.x.Command
	groups, err := resolver{c, block}.groups(ctx)
	if errors.Is(err, errWouldBlock) {
		return false
	}
	if errors.Is(err, errAmbiguous) { // one-way requests show nothing to the client
		p.server.logger.Warn("request refused", "request", c.code().String(), "client", p.conn.RemoteAddr(), "error", err)
	}
	if failed := c.trackMembership(); failed != nil {
		err = failed
	}
	switch {
	case err != nil:
		c.finish(forward.Result{Err: err})
	case len(groups) > 1:
		c.broadcast(groups)
	default:
		if p.group == "" && isHalfMessage(cmd) {
			c.half = groups[0]
		}
		p.session.ForwardWithin(groups[0], cmd, forward.Window{Received: c.x.Received, Hold: p.server.cfg.Hold, Deadline: c.x.Deadline()}, c.finish)
	}
	return true
}

// finish responds to the client.
func (c *call) finish(r forward.Result) {
	p := c.peer
	p.oneway.Add(-c.oneway)
	if r.Err != nil {
		c.fail(r.Err)
		return
	}
	reply := replyOf(r.Response)
	if r.OwnsBody {
		reply.Body, reply.Parts = nil, [][]byte{reply.Body}
	}
	if c.half != "" {
		p.server.transactions.addHalf(r.Response, c.half)
	}
	if c.code() == protocol.CodeHeartBeat && reply.Code == protocol.Success {
		reply.Ext = fullHeartbeats
	}
	if r.Batch != nil {
		r.Batch.Respond(c.x, &reply)
	} else {
		c.x.Respond(&reply)
	}
}

func (c *call) fail(err error) {
	if c.peer.conn.Context().Err() != nil && c.oneway == 0 {
		c.x.Respond(remoting.NoReply)
		return
	}
	reply := c.peer.server.replyFor(err)
	// rocketmq-client-go ignores the code of this response. It would take an error for an empty consumer group and drop its
	// queues. It handles a timeout correctly.
	if request.FromGoClient(&c.x.Command) && c.code() == protocol.CodeGetConsumerListByGroup {
		reply = remoting.NoReply
	}
	c.x.Respond(reply)
}

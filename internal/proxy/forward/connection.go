package forward

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

var (
	errNoMaster   = errors.New("no master is registered")
	errReplaced   = errors.New("the master was replaced")
	errNoResponse = errors.New("the master stopped responding")
	errLinkEnded  = errors.New("the proxy has ended the client's link")
)

// connection is one attempt of a link to reach a broker. Its frames are ignored once the link has moved on.
type connection struct {
	link   *link
	dials  *dialQueue
	ticket ticket

	// Set under the link's mutex.
	cancel context.CancelFunc // nil until the connection is admitted
	trunk  *remoting.Trunk    // nil unless the connection is a channel
	stream *remoting.Stream   // nil while connecting
	left   bool               // it has left the broker's queue, and has no place there
	opened time.Time
	closes time.Time // of a retired connection

	// The reader's.
	probe *probe // nil unless the broker has yet to confirm that it checks access
	batch remoting.Batch
}

// leave lets the next link connect. The caller holds the link's mutex.
func (c *connection) leave() {
	if !c.left {
		c.left = true
		c.dials.leave(c)
	}
}

// close drops what has not been written. The caller holds the link's mutex.
func (c *connection) close() {
	if c.cancel != nil {
		c.cancel()
	}
}

func (l *link) connected() bool { return l.conn != nil && l.conn.stream != nil }

// follow abandons the connection to a replaced master. A consumer's stays open for settleTime: closing it would shrink the
// member lists that clients of other proxies may still read there.
func (l *link) follow(now time.Time) {
	addr := l.route().Addr
	if l.retired != nil && (addr != l.addr || !now.Before(l.retired.closes)) {
		l.retired.close()
		l.retired = nil
	}
	if addr != l.addr {
		if l.connected() && l.session.consumes() {
			l.retired, l.conn.closes = l.conn, now.Add(settleTime)
		}
		if l.conn != nil {
			l.disconnect(errReplaced)
			l.wake(now)
		}
		l.addr, l.dialing, l.redialAt, l.cause = addr, time.Time{}, time.Time{}, nil
	}
	if l.retired != nil {
		l.wake(l.retired.closes)
	}
}

// connect joins the broker's queue if there is a request to send or a registration to restore.
func (l *link) connect(now time.Time) {
	idle := l.sends.Len()+l.others.Len() == 0 && (l.closed || l.session.registration() == nil)
	switch c := l.conn; {
	case c == nil:
	case c.cancel != nil:
		return
	case idle:
		l.disconnect(nil)
	default:
		if l.sends.Len() > 0 {
			c.dials.promote(c)
		}
		return
	}
	if idle {
		l.cause = nil // the next request gets an attempt of its own
		return
	}
	if l.follow(now); l.addr == "" {
		l.cause = errNoMaster
		return
	}
	if now.Before(l.redialAt) {
		l.wake(l.redialAt)
		return
	}
	l.conn = &connection{link: l, dials: l.forwarder.dialQueue(l.addr)}
	if err := l.conn.dials.enqueue(l.conn, l.sends.Len() > 0, !l.lost.IsZero() && l.session.consumes(), now); err != nil {
		l.cause = err
	}
}

// start connects once the connection is admitted: on one of the trunks, or with a socket of its own if they are nil.
func (c *connection) start(pair trunkPair) {
	l := c.link
	l.mu.Lock()
	defer l.unlock()
	switch {
	case l.conn != c:
	case pair[l.trunk] != nil:
		c.openChannel(pair[l.trunk])
	default:
		c.dial()
	}
}

// openChannel needs no probe: every broker that supports channels honours protocol.FieldRequireACL.
func (c *connection) openChannel(trunk *remoting.Trunk) {
	l := c.link
	s, err := trunk.Open(l.session.source, c)
	if err != nil {
		c.lose(err)
		return
	}
	l.forwarder.Stats.Channels.Add(1)
	c.trunk, c.cancel = trunk, func() { s.Close(errLinkEnded) }
	c.use(s)
}

func (c *connection) dial() {
	l, f := c.link, c.link.forwarder
	ctx, cancel := context.WithCancel(context.Background())
	c.cancel = cancel
	f.goroutines.Go(func() {
		defer cancel()
		cause := f.client.RunStream(ctx, c.dials.addr, l.session.source, c)
		if c.probe != nil {
			cause = c.probe.end(cause)
		} else if c.stream == nil && ctx.Err() == nil {
			c.dials.failed(cause)
		}
		c.Ended(cause)
	})
}

// unreachable tells a waiting link that another one's dial has failed.
func (c *connection) unreachable(cause error) {
	l := c.link
	l.mu.Lock()
	defer l.unlock()
	if l.conn == c && c.cancel == nil {
		l.cause = cause
		l.sweep(time.Now())
	}
}

// limitPlace frees the place of an open connection after placeTime.
func (l *link) limitPlace(now time.Time) {
	if !l.connected() || l.conn.left {
		return
	}
	if until := l.conn.opened.Add(placeTime); now.Before(until) {
		l.wake(until)
	} else {
		l.conn.leave()
	}
}

// disconnect gives up the connection. The outcome of every request in flight is then unknown.
func (l *link) disconnect(cause error) {
	if l.connected() {
		l.lost = time.Now()
	}
	if l.conn != nil {
		l.conn.leave()
		if l.conn != l.retired {
			l.conn.close()
		}
	}
	l.conn, l.cause, l.pipelining, l.failing = nil, cause, false, time.Time{}
	later := map[uint32]bool{} // queues with a later send in flight; see overtake
	for e := l.sends.Back(); e != nil; e = e.Prev() {
		r := e.Value.(*request)
		r.overtaken, r.notBefore = r.overtaken || later[r.queue] && r.wasRefused(), time.Time{}
		later[r.queue] = later[r.queue] || r.inFlight
	}
	for _, r := range l.inFlight {
		l.recall(r)
		r.uncertain = true
	}
	for r := range l.others.all() {
		if r.notBefore = (time.Time{}); r.replay {
			l.remove(r)
		}
	}
}

// end releases a closed link.
func (l *link) end() {
	l.disconnect(context.Canceled)
	if l.retired != nil {
		l.retired.close()
	}
	if l.timer != nil {
		l.timer.Stop()
	}
	l.forwarder.mu.Lock()
	defer l.forwarder.mu.Unlock()
	if delete(l.forwarder.links[l.group], l); len(l.forwarder.links[l.group]) == 0 {
		delete(l.forwarder.links, l.group)
		delete(l.forwarder.queues, l.group)
	}
}

// Opened puts the connection to use, after a probe if the proxy requires access control.
func (c *connection) Opened(s *remoting.Stream) {
	c.dials.reached()
	if c.link.session.unchecked != nil {
		c.startProbe(s)
		return
	}
	c.useSocket(s)
}

func (c *connection) useSocket(s *remoting.Stream) {
	c.link.forwarder.Stats.Connections.Add(1)
	c.link.mu.Lock()
	defer c.link.unlock()
	c.use(s)
}

// use replays the client's heartbeat ahead of the waiting requests. The caller holds the link's mutex.
func (c *connection) use(s *remoting.Stream) {
	l, now := c.link, time.Now()
	if c.stream, c.opened = s, now; l.conn != c {
		return
	}
	l.cause = nil
	// A new client on a trunk needs no probe of its own. Its sends would pile up behind one, which an overloaded proxy cannot afford.
	l.pipelining = c.trunk != nil && l.lost.IsZero() && c.dials.storesSince(l.route().Changed)
	if h := l.session.registration(); h != nil {
		l.pinned = true
		l.replay(h, now)
		l.limitPlace(now)
	} else {
		c.leave()
	}
	l.advance(now)
}

func (l *link) replayed(r Result) {
	if r.Err == nil && r.Response.Code != int32(protocol.Success) {
		l.forwarder.logger.Warn("broker rejected a replayed heartbeat", "broker", l.group, "client", l.session.source, "remark", string(r.Response.Remark))
	}
}

// Receive handles a frame from the broker.
func (c *connection) Receive(cmd *protocol.Command) {
	l := c.link
	if c.probe != nil {
		c.probed(cmd)
		return
	}
	if !cmd.Response() {
		c.relay(cmd)
		return
	}
	l.mu.Lock()
	r := l.inFlight[cmd.Opaque]
	done := l.conn == c && r != nil && l.answered(r, cmd, time.Now())
	c.leave()     // after answered, so that settledAt has no gap
	l.mu.Unlock() // BatchEnd does the rest
	if done {
		r.done(Result{Response: cmd, OwnsBody: c.stream.GivesBody(), Batch: &c.batch})
		r.recycle()
	}
}

// BatchEnd writes the responses to the client, and the requests that they unblocked.
func (c *connection) BatchEnd() {
	c.batch.Flush()
	c.link.mu.Lock()
	defer c.link.unlock()
	c.link.advance(time.Now())
}

// Ended handles the end of a socket or a channel, and a failed dial.
func (c *connection) Ended(cause error) {
	l := c.link
	l.forwarder.logger.Debug("broker connection ended", "broker", l.group, "client", l.session.source, "cause", cause)
	l.mu.Lock()
	defer l.unlock()
	if c.trunk != nil {
		l.forwarder.Stats.Channels.Add(-1)
	} else if c.stream != nil {
		l.forwarder.Stats.Connections.Add(-1)
	}
	if l.conn == c {
		c.lose(cause)
	}
}

// lose replaces the link's connection, after a pause that grows while connections do not last. The caller holds the link's mutex.
func (c *connection) lose(cause error) {
	l, now := c.link, time.Now()
	lasted := c.stream != nil && now.Sub(c.opened) > pauseMax
	if l.dialing.IsZero() || lasted {
		l.dialing = now
	}
	l.disconnect(cause)
	if !lasted {
		l.redialAt = now.Add(pause(now.Sub(l.dialing)))
	}
	l.sweep(now)
}

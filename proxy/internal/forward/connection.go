package forward

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

var (
	errNoMaster   = errors.New("no master is registered")
	errReplaced   = errors.New("the master was replaced")
	errNoResponse = errors.New("the master stopped responding")
)

// connection is one attempt of a link to reach a broker. Its frames are ignored once the link has moved on.
type connection struct {
	link   *link
	cancel context.CancelFunc
	stream *remoting.Stream // nil while connecting; set under the link's mutex
	probe  *probe           // the reader's; nil unless the broker has yet to confirm that it checks access
	opened time.Time
	closes time.Time      // of a retired connection
	batch  remoting.Batch // the reader's
}

func (l *link) connected() bool { return l.conn != nil && l.conn.stream != nil }

// follow abandons the connection to a replaced master. A consumer's stays open for settleTime: closing it would shrink the
// member lists that clients of other proxies may still read there.
func (l *link) follow(now time.Time) {
	addr := l.route().Addr
	if l.retired != nil && (addr != l.addr || !now.Before(l.retired.closes)) {
		l.retired.cancel()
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

// connect dials if there is a request to send or a registration to restore.
func (l *link) connect(now time.Time) {
	if l.conn != nil {
		return
	}
	if l.sends.Len()+l.others.Len() == 0 && (l.closed || l.session.registration() == nil) {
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
	ctx, cancel := context.WithCancel(context.Background())
	c, addr := &connection{link: l, cancel: cancel}, l.addr
	l.conn = c
	l.forwarder.goroutines.Go(func() { c.ended(l.forwarder.client.RunStream(ctx, addr, l.session.source, c)) })
}

// disconnect gives up the connection. The outcome of every request in flight is then unknown.
func (l *link) disconnect(cause error) {
	if l.connected() {
		l.lost = time.Now()
	}
	if l.conn != nil && l.conn != l.retired {
		l.conn.cancel()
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
		l.retired.cancel()
	}
	if l.timer != nil {
		l.timer.Stop()
	}
	l.forwarder.mu.Lock()
	defer l.forwarder.mu.Unlock()
	delete(l.forwarder.links, l)
}

// Opened puts the connection to use, after a probe if the proxy requires access control.
func (c *connection) Opened(s *remoting.Stream) {
	if c.link.forwarder.cfg.Callers.Require != "" {
		c.startProbe(s)
		return
	}
	c.use(s)
}

// use replays the client's heartbeat ahead of the waiting requests.
func (c *connection) use(s *remoting.Stream) {
	l, now := c.link, time.Now()
	l.forwarder.Stats.Connections.Add(1)
	l.mu.Lock()
	defer l.unlock()
	if c.stream, c.opened = s, now; l.conn != c {
		return
	}
	l.cause = nil
	if h := l.session.registration(); h != nil {
		l.replay(h, now)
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
	l.mu.Unlock() // BatchEnd does the rest
	if done {
		r.done(Result{Response: cmd, Batch: &c.batch})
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

func (c *connection) ended(cause error) {
	l, now := c.link, time.Now()
	c.cancel()
	if c.probe != nil {
		cause = c.probe.end(cause)
	}
	l.forwarder.logger.Debug("broker connection ended", "broker", l.group, "client", l.session.source, "cause", cause)
	if c.stream != nil {
		l.forwarder.Stats.Connections.Add(-1)
	}
	l.mu.Lock()
	defer l.unlock()
	if l.conn != c {
		return
	}
	if l.dialing.IsZero() || c.stream != nil && now.Sub(c.opened) > pauseMax {
		l.dialing = now
	}
	l.disconnect(cause)
	l.redialAt = now.Add(pause(now.Sub(l.dialing)))
	l.sweep(now)
}

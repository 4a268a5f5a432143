package remoting

import (
	"errors"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/base/overload"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/protocol/request"
)

const (
	// turnTime is how long a reader serves a socket that does not become empty, before it yields.
	turnTime = time.Millisecond
	// plausibleAge is believed without further evidence. It is far from any deadline.
	plausibleAge = 100 * time.Millisecond
	// expiryLag is how long Java's client keeps a request beyond its timeout.
	expiryLag = time.Second
	// shedRemark begins like RocketMQ's remarks for the same refusal, which applications search for.
	shedRemark = "[OVERLOAD]broker busy: the send would miss its deadline and was not stored; retry later"
)

// errSwamped is the only way to be rid of a backlog without reading it. Java's client closes a connection after a timeout too.
var errSwamped = errors.New("the server is overloaded, and this producer's sends arrive too late to be worth reading")

var (
	shedReply          = &Reply{Code: protocol.SystemBusy, Remark: shedRemark}
	shedGoAwayReply    = &Reply{Code: protocol.GoAway, Remark: shedRemark}
	shedForwardedReply = &Reply{Code: protocol.SystemBusy, Remark: shedRemark, Ext: protocol.ExtFields{}.Add(protocol.FieldPassedOn, protocol.PassedOnUnstored)}
)

// sender is what a connection's reader knows of the peer's sends.
type sender struct {
	load  overload.Sender
	clock overload.Clock
	input overload.Backlog // of a socket
	turn  time.Time        // when the reader has to yield

	began   bool // it has sent
	returns bool // it continues for a connection that was closed as swamped
	overdue bool // the last read came after turn
	mixed   bool // it also consumes, or sends one-way requests, which closing it would harm
	swamped bool // it is not read any more, unless its socket is empty already
	leaves  bool // it has got GO_AWAY, and so continues on a new connection
	// pending counts the admitted sends that have no response yet. The reader subtracts one more when it stops, so that whoever
	// reaches -1 closes the connection.
	pending atomic.Int32
}

// caughtUp notes that the socket is empty.
func (s *sender) caughtUp() {
	s.input.Empty()
	s.overdue, s.swamped, s.leaves = false, false, false
}

// shedding is the state of a server that refuses sends under overload.
type shedding struct {
	queue   *overload.Queue // nil: no send is shed
	counter *overload.Counter
	timeout time.Duration

	returning overload.Returning

	probed atomic.Pointer[time.Time] // when the running probe of schedulerLag began; nil if none runs
	lag    atomic.Int64              // what the last one has measured
}

// beginRead returns the time at which the reader serves its bytes.
func (c *Conn) beginRead() time.Time {
	now, s := time.Now(), &c.sends
	if s.input.Read(now) {
		s.turn = now.Add(turnTime)
	}
	s.overdue = c.end.server && now.After(s.turn)
	return now
}

// yield runs before a further read. A backlog stays in its socket until the process has done its other work.
func (c *Conn) yield() {
	if s := &c.sends; s.overdue && !s.swamped {
		c.in.park()
		overload.Yield()
		s.turn, s.overdue = time.Now().Add(turnTime), false
	}
}

// shed refuses a send that would miss its deadline. It costs little, because it runs before the gate verifies a signature.
//
// A one-way send has no deadline, and its sender would not learn of a refusal. Other servers' own sends are not shed either.
func (x *Exchange) shed() bool {
	c, s := x.Conn, &x.Conn.end.shedding
	if s.queue == nil || c.Member() {
		return false
	}
	if kind := request.RuleOf(protocol.RequestCode(x.Command.Code)).Kind; kind != request.Send || x.Command.Oneway() {
		c.sends.mixed = c.sends.mixed || kind == request.Pull || x.Command.Oneway()
		return false
	}
	timing := request.TimingOf(&x.Command)
	if from := &c.sends; !from.began && !timing.Forwarded {
		from.began = true
		from.load, from.clock, from.returns = s.returning.Recall(c.remote.Addr(), x.Received)
	}
	send := overload.Send{Cost: overload.Cost(len(x.Command.Body)), Waited: c.waited(timing, x.Received), Timeout: s.timeout}
	if timing.Left > 0 {
		send.Timeout, send.Screened = timing.Left, true
	}
	switch s.queue.Admit(&c.sends.load, send, x.Received) {
	case overload.Admitted:
		x.cost, x.left = send.Cost, max(send.Timeout-send.Waited, 1)
		c.sends.pending.Add(1)
		return false
	case overload.Swamped:
		c.sends.swamped = !c.sends.mixed && !timing.Forwarded // a proxy limits its clients itself
	case overload.Refused:
	}
	switch from := &c.sends; {
	case timing.Forwarded:
		x.Respond(shedForwardedReply)
	case from.swamped && !from.leaves && x.Command.Version > protocol.Version5_3_1:
		from.leaves = true
		x.Respond(shedGoAwayReply)
	default:
		x.Respond(shedReply)
	}
	return true
}

// closeSwamped returns once the admitted sends have their responses, and the connection is closed.
//
// After GO_AWAY, the backlog expires at the client first. Java's client would otherwise retry and log all of it at once, and up to 5.5.1
// it drops its new connection for each send that finds the old one closed.
func (c *Conn) closeSwamped() error {
	if s := &c.end.shedding; c.sends.leaves {
		lifecycle.Sleep(c.ctx, s.timeout+expiryLag)
	} else {
		s.returning.Remember(c.remote.Addr(), c.sends.load, c.sends.clock, time.Now())
	}
	c.endPending()
	<-c.ctx.Done()
	return errSwamped
}

func (c *Conn) endPending() {
	if c.sends.pending.Add(-1) < 0 {
		c.out.closeWhenWritten(errSwamped)
	}
}

// waited returns how long a send has waited for this server, in its sender and in sockets.
//
// A timestamp alone proves nothing: the sender's clock may have been set, or it may be resending old messages. So the result never
// exceeds the time for which this server can have kept the send waiting.
func (c *Conn) waited(t request.Timing, now time.Time) time.Duration {
	if t.SentMillis == 0 {
		return 0
	}
	s, carrier, clock := &c.end.shedding, c.Carrier(), &c.sends.clock
	if t.Left > 0 {
		clock = &carrier.sends.clock // a proxy has one clock for all its channels
	}
	age := clock.Age(t.SentMillis, now, s.counter.Shedding(now))
	busy := now.Sub(carrier.sends.input.Since())
	if c.sends.returns && now.Sub(c.born) < s.timeout {
		busy += s.timeout // its sends have also waited for the former connection
	}
	if age <= max(busy, plausibleAge) {
		return age
	}
	return min(age, busy+s.schedulerLag(c.end, now))
}

// schedulerLag estimates how long a readable socket waits for its reader. It starts a probe, and returns what the last one has found.
func (s *shedding) schedulerLag(end *endpoint, now time.Time) time.Duration {
	const rounds = 2 // a socket also waits in the poller, where the probe does not
	lag := time.Duration(s.lag.Load())
	if began := s.probed.Load(); began != nil {
		return rounds * max(lag, now.Sub(*began))
	}
	if began := new(now); s.probed.CompareAndSwap(nil, began) {
		end.goroutines.Go(func() {
			runtime.Gosched()
			s.lag.Store(int64(time.Since(*began)))
			s.probed.Store(nil)
		})
	}
	return rounds * lag
}

// Deadline returns when the sender of a send gives up. It is the zero time for other requests, and for sends that are never shed.
func (x *Exchange) Deadline() time.Time {
	if x.left == 0 {
		return time.Time{}
	}
	return x.Received.Add(x.left)
}

// Dequeue stops counting a send as work that later ones wait for. Respond and Yield do so by themselves.
func (x *Exchange) Dequeue() { x.dequeue(true) }

func (x *Exchange) dequeue(served bool) {
	switch {
	case x.cost == 0:
	case served:
		x.Conn.end.shedding.queue.Served(x.cost)
	default:
		x.Conn.end.shedding.queue.Dropped(x.cost)
	}
	x.cost = 0
}

package forward

import (
	"container/list"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/overload"
	"github.com/quorate/quorate/internal/protocol"
	requests "github.com/quorate/quorate/internal/protocol/request"
	"github.com/quorate/quorate/internal/proxy/routes"
	"github.com/quorate/quorate/internal/remoting"
)

// Bounds of the pause between attempts. pauseMax is well below settleTime.
const (
	pauseMin = 10 * time.Millisecond
	pauseMax = 250 * time.Millisecond
)

// link holds one session's unfinished requests for one replica group. Methods that do not take mu expect it to be held.
//
// Sends are written in order of arrival on one connection. On a new connection and after a refusal, they go one at a time
// until one is stored; otherwise a broker that is becoming master could refuse one and accept the next.
type link struct {
	forwarder *Forwarder
	session   *Session
	group     string
	queue     *overload.Queue // shared by the links to the group

	mu            sync.Mutex
	sends, others lane
	load          overload.Sender
	inFlight      map[int32]*request // by opaque
	opaque        int32
	pipelining    bool // the broker has stored a probe and refused nothing since
	registering   bool // a membership request is in flight
	closed        bool
	aborted       bool // closed because the proxy stops

	trunk  int  // its index in a trunkPair
	pinned bool // trunk no longer changes

	addr     string
	conn     *connection // nil between attempts to connect
	retired  *connection // to the previous master
	cause    error       // why there is no connection; nil once there is one
	lost     time.Time   // when an open connection last ended
	failing  time.Time   // since when the connection has refused every send
	dialing  time.Time   // since when addr has been unreachable
	redialAt time.Time
	notices  map[string]struct{} // consumer groups with a postponed rebalance notice

	timer    *time.Timer
	wakeAt   time.Time
	queued   bool     // the connection needs a flush
	deferred []func() // callbacks to run after unlocking
}

// lane lists requests in order of arrival.
type lane struct {
	list.List
	waiting int // those not in flight
}

// all allows removing the current request.
func (q *lane) all() iter.Seq[*request] {
	return func(yield func(*request) bool) {
		for e := q.Front(); e != nil; {
			next := e.Next()
			if !yield(e.Value.(*request)) {
				return
			}
			e = next
		}
	}
}

func (l *link) laneOf(r *request) *lane {
	if r.kind == requests.Send {
		return &l.sends
	}
	return &l.others
}

func (l *link) route() routes.Group {
	g, known := l.forwarder.directory.Groups()[l.group]
	g.Down = g.Down || !known
	return g
}

// unlock releases mu, then writes and runs callbacks.
func (l *link) unlock() {
	var stream *remoting.Stream
	if l.queued && l.conn != nil {
		stream = l.conn.stream
	}
	deferred := l.deferred
	l.queued, l.deferred = false, nil
	l.mu.Unlock()
	if stream != nil {
		stream.Flush()
	}
	for _, call := range deferred {
		call()
	}
}

func (l *link) submit(r *request) {
	now := time.Now()
	l.mu.Lock()
	l.pin(r)
	q := l.laneOf(r)
	r.element = q.PushBack(r)
	l.countWaiting(r, 1)
	switch {
	case l.closed || l.hopeless(r, now):
		l.fail(r)
	case !l.connected():
		l.wake(r.sendBy)
		l.connect(now)
	case r.kind == requests.Send && q.waiting > 1 || !l.offer(r, now):
		l.wake(r.sendBy)
	}
	if len(l.deferred) > 0 {
		l.unlock()
		return
	}
	l.mu.Unlock() // Session.Flush writes
}

func (l *link) countWaiting(r *request, by int) {
	l.laneOf(r).waiting += by
	l.forwarder.Stats.Waiting.Add(int64(by))
}

// wake schedules a review no later than at.
func (l *link) wake(at time.Time) {
	switch {
	case l.timer == nil:
		l.timer = time.AfterFunc(time.Until(at), l.review)
	case l.wakeAt.IsZero() || at.Before(l.wakeAt):
		l.timer.Reset(time.Until(at))
	default:
		return
	}
	l.wakeAt = at
}

func (l *link) review() {
	l.mu.Lock()
	defer l.unlock()
	l.sweep(time.Now())
}

// sweep follows the directory, applies deadlines, sends what it can and schedules the next review.
func (l *link) sweep(now time.Time) {
	l.wakeAt = time.Time{}
	l.follow(now)
	l.limitPlace(now)
	for _, r := range l.inFlight {
		if !r.urgent() && !now.Before(r.answerBy) {
			if t := l.conn.trunk; t != nil && t.Silence() >= responseTimeout { // another channel on it would fare no better
				t.Close(errNoResponse)
			}
			l.disconnect(errNoResponse)
			break
		}
	}
	for _, q := range []*lane{&l.sends, &l.others} {
		for r := range q.all() {
			switch {
			case l.hopeless(r, now):
				l.fail(r)
			case r.inFlight:
				l.wake(r.answerBy)
			default:
				l.wake(latest(r.sendBy, now.Add(pauseMin))) // expire in batches
			}
		}
	}
	l.connect(now)
	l.advance(now)
}

// hopeless reports whether r must fail now.
func (l *link) hopeless(r *request, now time.Time) bool {
	switch {
	case l.closed && !r.outlives, r.kind == requests.Pull && l.forwarder.draining.Load() && (r.suspend > 0 || !r.inFlight):
		return true
	case r.inFlight:
		return !now.Before(r.answerBy)
	case !now.Before(r.sendBy) || !r.repeatable():
		return true
	case !r.attempted && l.cause == nil:
		return false
	}
	// In an outage a prompt failure lets a producer turn to another replica group.
	outage := !l.failing.IsZero() && now.Sub(l.failing) > max(routes.Outage, l.forwarder.cfg.Hold) && r.kind == requests.Send && r.attempted
	// A commit or rollback is safe at any time, and its producer may never return to answer a transaction check.
	abandoned := l.aborted || l.closed && !r.endsTransaction()
	return abandoned || outage || l.route().Down && r.suspend == 0
}

// advance sends the waiting requests whose turn has come, and ends a closed link that has none left.
func (l *link) advance(now time.Time) {
	for _, q := range []*lane{&l.others, &l.sends} {
		for r := range q.all() {
			if q.waiting == 0 || !l.connected() || q == &l.sends && !l.maySend() {
				break
			}
			if r.inFlight {
				continue
			}
			if l.hopeless(r, now) {
				l.fail(r)
			} else if !l.offer(r, now) && (r.kind == requests.Send || r.kind == requests.Membership) {
				break
			}
		}
	}
	l.releaseNotices(now)
	if l.closed && l.sends.Len()+l.others.Len() == 0 {
		l.end()
	}
}

func (l *link) maySend() bool { return l.pipelining || l.sends.waiting == l.sends.Len() }

// offer transmits r, or returns false if it has to wait.
func (l *link) offer(r *request, now time.Time) bool {
	if r.kind == requests.Send && !l.maySend() || r.kind != requests.Send && (l.registering || !r.replay && l.replaying()) {
		return false
	}
	at := r.notBefore
	if r.kind == requests.Members || r.kind == requests.Reply {
		at = latest(at, l.settledAt(now))
	}
	if now.Before(at) {
		l.wake(at)
		return false
	}
	return l.transmit(r, now)
}

func (l *link) replaying() bool {
	first := l.others.Front()
	return first != nil && first.Value.(*request).replay
}

func (l *link) transmit(r *request, now time.Time) bool {
	if r.kind == requests.Pull {
		r.refreshPull(now)
	}
	r.stateDeadline(now)
	l.opaque++
	r.cmd.Opaque = l.opaque
	cmd := &r.cmd
	err := l.conn.stream.Queue(cmd)
	l.queued = true
	switch {
	case errors.Is(err, remoting.ErrClosed), errors.Is(err, remoting.ErrSlowReader):
		l.wake(now.Add(pauseMin))
		return false
	case err != nil:
		l.finish(r, Result{Err: err})
		return true
	case cmd.Oneway():
		l.finish(r, Result{Response: &protocol.Command{}})
		return true
	}
	if r.attempted {
		l.forwarder.Stats.Repeated.Add(1)
	}
	r.inFlight, r.attempted, r.probe, r.refusal = true, true, !l.pipelining, nil
	l.inFlight[cmd.Opaque] = r
	l.countWaiting(r, -1)
	l.registering = l.registering || r.kind == requests.Membership
	l.wake(r.answerBy)
	return true
}

// recall turns a request in flight into a waiting one.
func (l *link) recall(r *request) {
	delete(l.inFlight, r.cmd.Opaque)
	r.inFlight = false
	l.countWaiting(r, 1)
	l.registering = l.registering && r.kind != requests.Membership
}

// answered handles a response to r and reports whether it is r's result.
func (l *link) answered(r *request, resp *protocol.Command, now time.Time) bool {
	l.recall(r)
	failover := resp.Code != int32(protocol.Success) && now.Sub(latest(l.lost, l.route().Changed)) < routes.Outage
	if v := r.judge(resp, failover); v != final && !l.staysFull(resp, now) {
		l.postpone(r, resp, v, now)
		return false
	}
	if r.replay && !l.lost.IsZero() && l.session.consumes() {
		l.forwarder.noteRejoin(l.group, now)
	}
	if r.uncertain && (r.kind == requests.Send || r.kind == requests.SendBack) && !stored(resp) { // the refusal covers the last attempt only
		r.refusal = new(remoting.Clone(resp))
		l.fail(r)
		return false
	}
	if r.kind == requests.Send && !unstored(resp) {
		l.overtake(r, false)
	}
	if r.kind == requests.Send && stored(resp) {
		l.dequeue(r, true)
		if l.failing = (time.Time{}); r.probe {
			l.pipelining = true
			l.conn.dials.setStoredAt(now)
		}
		if r.uncertain {
			l.forwarder.Stats.RepeatedUnknown.Add(1)
		}
	}
	l.remove(r)
	return true
}

// staysFull reports whether a master has refused sends for its disk for longer than a hand-over takes. Holding further ones would
// only turn the refusal, which names the remedy, into a client's timeout.
func (l *link) staysFull(resp *protocol.Command, now time.Time) bool {
	return Field(resp, protocol.FieldDiskFull) != nil && !l.failing.IsZero() && now.Sub(l.failing) >= l.forwarder.cfg.Hold-pauseMax
}

// postpone schedules another attempt after a temporary failure.
func (l *link) postpone(r *request, resp *protocol.Command, v verdict, now time.Time) {
	r.refusal, r.uncertain = new(remoting.Clone(resp)), r.uncertain || v == interrupted
	r.notBefore = now.Add(pause(now.Sub(latest(r.received, l.conn.opened))))
	if r.kind == requests.Send {
		l.pipelining = false
		l.conn.dials.setStoredAt(time.Time{})
		if l.failing.IsZero() {
			l.failing = now
		}
		if v == interrupted {
			l.overtake(r, true)
		}
	}
	l.wake(r.notBefore)
}

// pause grows with the duration of a failure.
func pause(failed time.Duration) time.Duration { return min(max(failed/8, pauseMin), pauseMax) }

// overtake forbids repeating the earlier sends to r's queue, because r may be stored. If r will itself be repeated after
// them, that concerns only the refused ones: the others precede r in any log that has it.
func (l *link) overtake(r *request, repeated bool) {
	for e := r.element.Prev(); e != nil; e = e.Prev() {
		if p := e.Value.(*request); p.queue == r.queue && (!repeated || p.wasRefused()) {
			p.overtaken = true
		}
	}
}

// fail ends r without a final response, and never claims that an uncertain request had no effect.
func (l *link) fail(r *request) {
	if r.inFlight {
		l.recall(r)
		r.uncertain = true
	}
	err, detail := ErrUnavailable, "no response in time"
	switch {
	case r.refusal != nil && r.uncertain:
		detail = "the last attempt was refused with: " + string(r.refusal.Remark)
	case r.refusal != nil:
		detail = string(r.refusal.Remark)
	case l.forwarder.draining.Load():
		detail = "the proxy is shutting down"
	case l.cause != nil:
		detail = l.cause.Error()
	}
	switch {
	case r.uncertain && r.kind != requests.Pull && r.kind != requests.Members:
		if err = ErrUnknown; r.kind == requests.Send {
			l.overtake(r, false)
		}
	case r.kind == requests.Send && r.refusal != nil && unstored(r.refusal):
		l.finish(r, Result{Response: r.refusal})
		return
	}
	l.finish(r, Result{Err: fmt.Errorf("%w (replica group %s: %s)", err, l.group, detail)})
}

func (l *link) finish(r *request, result Result) {
	l.remove(r)
	l.deferred = append(l.deferred, func() { r.done(result) })
}

// remove forgets a waiting request.
func (l *link) remove(r *request) {
	l.countWaiting(r, -1)
	l.laneOf(r).Remove(r.element)
	l.dequeue(r, false)
	l.forwarder.Release(r.bytes)
}

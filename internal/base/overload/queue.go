// Package overload decides which sends a server refuses when it is offered more than it can carry. A send is refused only if it would
// miss its deadline: the time that it has waited, plus the time that the work ahead of it needs at the measured rate of draining.
//
// A Queue counts that work, and a Clock finds out how long a send has waited in sockets. The package starts no goroutine.
package overload

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// AssumedTimeout is the deadline of a send that states none. It is the default of RocketMQ's clients.
const AssumedTimeout = 3 * time.Second

const (
	// tick is the period of the measurements.
	tick = 250 * time.Millisecond
	// standingTicks is how long a backlog must stand before its rate of draining is believed. A shorter one may be a burst that the
	// next group commit absorbs at once.
	standingTicks = 4
	// Overload counts as lasting after a second with refusals, and as over after five seconds without.
	pressureRise, pressureFall = 0.25, 0.05
	// pressureSwamped keeps the limits low for five seconds longer. Closing connections ends the refusals, but not the overload.
	pressureSwamped = 2
	// refusalsPerSend is how many refusals a server that lacks CPU time affords for each admitted send. More displace the sends.
	refusalsPerSend = 2
	// Refusals also displace all sends for a while when the limits fall, so only lastingTicks of that show that they fail.
	briefTicks, lastingTicks = 2, 10
	// fastSends in two seconds are more than a Java client can log and retry.
	fastSends = 8192
	// quietShare is the part of the heaviest sender's load below which refusing a sender would relieve nothing. Its sends get their chance
	// whatever the estimate says.
	quietShare = 1.0 / 8
	// stormRefusals is how many recent refusals cost about as much as a new connection with its TLS handshake.
	stormRefusals = 128
	// decay is the part of a sender's load that remains after a tick, so that the load reflects the last two seconds.
	decay = 0.875
	// unitBytes is the size of a body that costs about as much as the request around it.
	unitBytes = 4 << 10
)

// The parts of its timeout that a send may spend in queues. The rest is for the response.
//
// The heaviest sender has the lowest limit, so its refusals keep the queue below the limits of the others. Under lasting overload, each
// admitted send displaces a later one. Admitting sends that have little time left then gains nothing, and risks storing them for
// senders that have given up, so all limits fall.
const (
	firstLightest, firstHeaviest     = 0.95, 0.85
	lastingLightest, lastingHeaviest = 0.75, 0.5
	// Once connections are being closed, each has its own limit in this range around lastingHeaviest. If all were closed at once, the
	// server would be idle until they are back.
	staggerMin, staggerMax = -0.1, 0.05
)

// CallCost is the Cost of a small gRPC send. No request counts for more toward stormRefusals.
const CallCost = 4

// Cost is the work that a send of so many bytes stands for.
func Cost(bytes int) int64 { return 1 + int64(bytes/unitBytes) }

// Send describes a send that asks for admission.
type Send struct {
	Cost    int64
	Waited  time.Duration // before it reached the queue
	Timeout time.Duration // in which its sender needs the response, including Waited
	// Screened says that a proxy has admitted the send. That keeps the queue short at no cost to this server, which only refuses the latest.
	Screened bool
}

// Sender is the recent load that one client has put on one Queue. The zero value is ready. Its owner serializes the calls.
type Sender struct {
	load float64 // cost
	// sends and refusals count requests. A few large ones are no backlog that closing a connection would remove.
	sends, refusals float64
	stagger         float64 // is added to its limit after connections were closed
	tick            int64
}

// Verdict is the decision on a send.
type Verdict uint8

const (
	// Admitted sends end with Queue.Served or Queue.Dropped.
	Admitted Verdict = iota
	// Refused sends would miss their deadline.
	Refused
	// Swamped is Refused, and says that reading this sender's late sends only to refuse them takes the CPU time that others need. A
	// refusal costs up to half as much as a send, so at a few times the capacity none would be left.
	Swamped
)

// Queue counts the sends that are in flight at one place. Safe for concurrent use.
type Queue struct {
	shed  *Counter
	began time.Time

	entered, served, dropped atomic.Int64 // costs
	tick                     atomic.Int64 // written under mu
	window                   atomic.Int64 // what Window returns; 0 unless closing
	perCost                  atomic.Int64 // nanoseconds in which one unit of cost drains; 0 while no backlog stands

	mu        sync.Mutex
	samples   [standingTicks + 1]sample // the newest first
	pressure  float64                   // 1 or more is lasting overload; it rises with each tick that had a refusal, and falls with each other one
	refused   int64                     // cost, in this tick
	displaced int64                     // rises with each tick that had more than refusalsPerSend, and falls with each other one
	heaviest  float64                   // the largest load of a sender that was near its limit
}

// sample has a Queue's counts at one time.
type sample struct {
	at              time.Time
	entered, served int64
}

// NewQueue counts its refusals in shed.
func NewQueue(shed *Counter) *Queue { return &Queue{shed: shed, began: time.Now()} }

// Admit decides whether a send can finish in time.
func (q *Queue) Admit(from *Sender, s Send, now time.Time) Verdict {
	current := int64(now.Sub(q.began) / tick)
	if current > q.tick.Load() {
		q.measure(current, now)
	}
	if current > from.tick {
		left := math.Pow(decay, float64(current-from.tick))
		from.load, from.sends, from.refusals, from.tick = from.load*left, from.sends*left, from.refusals*left, current
	}
	delay := float64(s.Waited)
	if perCost := q.perCost.Load(); perCost > 0 {
		delay += float64(perCost) * float64(q.InFlight())
	}
	if delay > (lastingHeaviest+staggerMin)*float64(s.Timeout) {
		if v := q.judge(from, s, delay); v != Admitted {
			q.shed.Add(now)
			return v
		}
	}
	from.load += float64(s.Cost)
	from.sends += float64(min(s.Cost, CallCost))
	q.entered.Add(s.Cost)
	return Admitted
}

// Served ends a send that has had its turn.
func (q *Queue) Served(cost int64) { q.served.Add(cost) }

// Dropped ends a send that has failed. That says nothing about the rate at which the queue drains.
func (q *Queue) Dropped(cost int64) { q.dropped.Add(cost) }

// InFlight returns the cost of the admitted sends that have not ended.
func (q *Queue) InFlight() int64 { return q.entered.Load() - q.served.Load() - q.dropped.Load() }

// judge decides on a send that would spend much of its timeout in queues.
func (q *Queue) judge(from *Sender, s Send, delay float64) Verdict {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.heaviest = max(q.heaviest, from.load, 1)
	share := from.load / q.heaviest
	limit := between(firstLightest, firstHeaviest, share)
	if !s.Screened {
		limit = q.lowered(limit, from, share)
	}
	quiet := from.load+float64(s.Cost) < quietShare*q.heaviest && s.Waited < s.Timeout
	if delay <= limit*float64(s.Timeout) || quiet {
		return Admitted
	}
	q.refused += s.Cost
	from.refusals += float64(min(s.Cost, CallCost))
	if !s.Screened && q.swamps(from, s, share) {
		q.pressure = pressureSwamped
		q.updateWindow()
		return Swamped
	}
	return Refused
}

// Window returns the cost that the queue has recently admitted per quarter of a second, while it closes connections. No sender needs more
// than that in flight.
func (q *Queue) Window() (cost int64, closing bool) {
	cost = q.window.Load()
	return cost, cost > 0
}

// updateWindow runs under mu.
func (q *Queue) updateWindow() {
	if q.closing() {
		q.window.Store(max((q.samples[0].entered-q.samples[standingTicks].entered)/standingTicks, 1))
	} else {
		q.window.Store(0)
	}
}

// closing reports whether a connection was closed in the current overload. Under mu.
func (q *Queue) closing() bool { return q.pressure > 1 }

// lowered returns what becomes of a sender's limit as overload lasts. Under mu.
func (q *Queue) lowered(limit float64, from *Sender, share float64) float64 {
	limit = between(limit, between(lastingLightest, lastingHeaviest, share), min(q.pressure, 1))
	if q.closing() {
		from.stagger = cmp.Or(from.stagger, between(staggerMin, staggerMax, rand.Float64()))
		limit += from.stagger * share
	}
	return limit
}

// swamps reports whether refusals no longer serve against this sender. Closing is the last resort: it leaves outcomes unknown, and Java's
// client logs and retries each send that it loses, which can stall that client. Under mu.
func (q *Queue) swamps(from *Sender, s Send, share float64) bool {
	switch {
	case s.Waited <= s.Timeout/4: // the readers keep up, so refusals take only spare CPU time
		return false
	case q.closing(): // a heavy sender's storm need not be paid for again
		return from.refusals > stormRefusals || from.sends > stormRefusals && share > 1.0/2
	case from.refusals <= stormRefusals:
		return false
	case float64(s.Waited) > firstLightest*float64(s.Timeout): // even the refusal would come too late
		return q.displaced >= briefTicks
	}
	return q.displaced >= lastingTicks && from.sends+from.refusals < fastSends
}

func between(from, to, part float64) float64 { return from + (to-from)*part }

// measure runs for the first send of a tick. Before the first refusal, it believes a rate of draining only if a backlog has stood and
// drained in each interval: a burst, a slow fsync or a failover is no overload.
func (q *Queue) measure(current int64, now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	elapsed := current - q.tick.Load()
	if elapsed <= 0 {
		return
	}
	q.tick.Store(current)
	q.heaviest *= math.Pow(decay, float64(elapsed))
	change := -elapsed
	if q.refused > refusalsPerSend*(q.entered.Load()-q.samples[0].entered) {
		change = 1
	}
	q.displaced = min(max(q.displaced+change, 0), lastingTicks)
	if q.refused > 0 {
		q.pressure, q.refused, elapsed = max(min(q.pressure+pressureRise, 1), q.pressure), 0, elapsed-1
	}
	q.pressure = max(q.pressure-pressureFall*float64(elapsed), 0)

	copy(q.samples[1:], q.samples[:])
	q.samples[0] = sample{now, q.entered.Load(), q.served.Load()}
	q.updateWindow()
	ended, oldest := q.samples[0].served+q.dropped.Load(), q.samples[standingTicks]
	mean := perCost(oldest, q.samples[0])
	switch {
	case q.pressure == 0 && ended < oldest.entered:
		var each [standingTicks]int64
		for i := range each {
			each[i] = perCost(q.samples[i+1], q.samples[i])
		}
		slices.Sort(each[:])
		q.perCost.Store(min(each[0], 1) * each[1]) // the slower half may include a pause; it is 0 if nothing was served in one
	case q.pressure == 0:
		q.perCost.Store(0)
	case mean == 0: // a stall leaves the last rate in force
	case ended < q.samples[1].entered:
		q.perCost.Store(mean)
	default: // The refusals keep the queue short, so it can drain at least as fast as it has.
		q.perCost.Store(min(q.perCost.Load(), mean))
	}
}

// perCost returns the nanoseconds per unit of cost between two samples, or 0 if nothing was served.
func perCost(from, to sample) int64 {
	if to.served == from.served || from.at.IsZero() {
		return 0
	}
	return max(int64(to.at.Sub(from.at))/(to.served-from.served), 1)
}

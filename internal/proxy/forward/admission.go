package forward

import (
	"container/list"
	"sync"
	"time"
)

const (
	// dialsMax bounds the links that connect to one broker at a time. Thousands of simultaneous TLS handshakes would all exceed
	// their timeout, and start again.
	dialsMax = 32
	// channelsMax takes its place on trunks, where it bounds the heartbeats that a send may find ahead of it.
	channelsMax = 128
	// placeTime is how long an open connection keeps its place while its heartbeat is unanswered. A broker that is slow to register
	// clients must not keep producers out.
	placeTime = time.Second
)

// dialQueue admits links to one address, a bounded number at a time. A link has its place from its dial until the broker has responded to its
// replayed heartbeat. Safe for concurrent use.
type dialQueue struct {
	forwarder *Forwarder
	addr      string

	mu              sync.Mutex // taken after a link's
	senders, others list.List  // the connections that wait for a place, by whether their link has a send
	// places is the number of placed tickets, and senderPlaces the number of senders among them. It never grows beyond the limit of
	// the moment, but can stay above a limit that has fallen.
	places, senderPlaces int
	rejoining            int  // consumers that have lost a connection, and wait for a place or have one
	admitting            bool // a goroutine runs admit

	failing  time.Time // since when dials fail; zero after a success
	failure  error     // of the last dial that failed
	redialAt time.Time
	timer    *time.Timer

	trunks
}

// ticket is a connection's state in the queue. The dialQueue's mutex guards it. A ticket is in one of three states:
//
//   - Outside: it is zero. enqueue makes it wait.
//   - Waiting: element is its entry in senders or others. promote can make it a sender, and next places it.
//   - Placed: it counts in places, and sender no longer changes.
//
// leave returns it to the first state from either of the others.
type ticket struct {
	element *list.Element // nil unless it waits
	placed  bool
	sender  bool
	rejoins bool
	told    bool // its link knows that the address is unreachable
}

func (d *dialQueue) queueOf(t *ticket) *list.List {
	if t.sender {
		return &d.senders
	}
	return &d.others
}

// enqueue has c started when its turn comes. c must leave afterwards. During the pause after a failed dial, it returns that
// dial's error.
func (d *dialQueue) enqueue(c *connection, sender, rejoins bool, now time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	t := &c.ticket
	t.sender, t.rejoins = sender, rejoins
	t.element = d.queueOf(t).PushBack(c)
	if rejoins {
		d.countRejoining(1)
	}
	d.wake()
	if now.Before(d.redialAt) {
		return d.failure
	}
	return nil
}

// promote moves c to the senders if it still waits.
func (d *dialQueue) promote(c *connection) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if t := &c.ticket; t.element != nil && !t.sender {
		d.others.Remove(t.element)
		t.element, t.sender = d.senders.PushBack(c), true
	}
}

// leave takes c out of the queue, or frees its place.
func (d *dialQueue) leave(c *connection) {
	d.mu.Lock()
	defer d.mu.Unlock()
	t := &c.ticket
	if t.element != nil {
		d.queueOf(t).Remove(t.element)
	}
	if t.placed {
		d.countPlace(t, -1)
	}
	if t.rejoins {
		d.countRejoining(-1)
	}
	*t = ticket{}
	d.wake()
}

func (d *dialQueue) countPlace(t *ticket, by int) {
	d.places += by
	if t.sender {
		d.senderPlaces += by
	}
}

// wake starts admit if a connection waits. The caller holds mu, and possibly a link's mutex, so it cannot start one itself.
func (d *dialQueue) wake() {
	if !d.admitting && !d.closed && d.senders.Len()+d.others.Len() > 0 {
		d.admitting = true
		d.forwarder.goroutines.Go(d.admit)
	}
}

func (d *dialQueue) admit() {
	for {
		d.mu.Lock()
		c, pair := d.next(time.Now())
		d.admitting = c != nil
		d.mu.Unlock()
		if c == nil {
			return
		}
		c.start(pair)
	}
}

// next gives a place to the connection whose turn has come, or returns nil. It also returns the trunks to use, or none for a socket.
// A quarter of the places is reserved for links without a send. While the address is unreachable, one dial stands for all.
func (d *dialQueue) next(now time.Time) (*connection, trunkPair) {
	if d.senders.Len()+d.others.Len() == 0 || d.closed || d.pausing(now) {
		return nil, trunkPair{}
	}
	limit, channels := dialsMax, d.usesChannels(now)
	switch {
	case channels && !d.trunksOpen():
		return nil, trunkPair{}
	case channels:
		limit = channelsMax
	case !d.failing.IsZero():
		limit = 1
	}
	if d.places >= limit {
		return nil, trunkPair{}
	}
	q := &d.others
	if d.senders.Len() > 0 && (d.others.Len() == 0 || d.senderPlaces < limit-limit/4) {
		q = &d.senders
	}
	c := q.Remove(q.Front()).(*connection)
	c.ticket.element, c.ticket.placed = nil, true
	d.countPlace(&c.ticket, 1)
	if !channels {
		return c, trunkPair{}
	}
	return c, d.pairOf(c.link.session)
}

// pausing reports whether the next dial has to wait, and then schedules it.
func (d *dialQueue) pausing(now time.Time) bool {
	if !now.Before(d.redialAt) {
		return false
	}
	if d.timer != nil {
		d.timer.Stop()
	}
	d.timer = time.AfterFunc(d.redialAt.Sub(now), func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.wake()
	})
	return true
}

// reached records a successful dial.
func (d *dialQueue) reached() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.failing, d.redialAt = time.Time{}, time.Time{}
	d.reportRejoining()
	d.wake()
}

// failed records a failed dial, which also counts as the first attempt of each waiting link. The caller holds no link's mutex.
func (d *dialQueue) failed(cause error) {
	now := time.Now()
	var untold []*connection
	d.mu.Lock()
	if d.failing.IsZero() {
		d.failing = now
	}
	d.failure, d.redialAt = cause, now.Add(pause(now.Sub(d.failing)))
	d.refusedUntil = time.Time{} // the next program at this address may be a later release
	d.reportRejoining()
	for _, q := range []*list.List{&d.senders, &d.others} {
		for e := q.Front(); e != nil; e = e.Next() {
			if c := e.Value.(*connection); !c.ticket.told {
				c.ticket.told, untold = true, append(untold, c)
			}
		}
	}
	d.mu.Unlock()
	for _, c := range untold {
		c.unreachable(cause)
	}
}

// awaitsConsumers reports whether the broker's member lists lack consumers that are on their way. Those that cannot connect do not count:
// they would withhold the lists from the others without a bound.
func (d *dialQueue) awaitsConsumers() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lacksConsumers()
}

func (d *dialQueue) lacksConsumers() bool { return d.rejoining > 0 && d.failing.IsZero() }

package forward

import (
	"context"
	"errors"
	"slices"
	"time"

	requests "github.com/quorate/quorate/internal/protocol/request"
	"github.com/quorate/quorate/internal/remoting"
)

// refusalTime is how long links get connections of their own after a broker has refused a trunk.
const refusalTime = time.Minute

// trunkPair has a trunk for consumers and one for all other links. A broker reads a trunk in order, so on a shared one each pull and
// acknowledgement would wait behind the sends in the socket's buffers.
type trunkPair [2]*remoting.Trunk

// consumersTrunk is an index in a trunkPair.
const consumersTrunk = 1

// trunks are the connections to a broker that carry links as channels. The dialQueue's mutex guards them.
type trunks struct {
	ctx    context.Context // ends them
	cancel context.CancelFunc
	closed bool

	open         []*remoting.Trunk // Config.TrunkPairs pairs in a row; a trunk is nil or closed until its dial succeeds
	dialing      bool
	refusedUntil time.Time
	reported     bool // the trunks have said that consumers are rejoining
	// storedAt is when the broker last stored a link's probe. It is zero if it has refused a send, or a trunk was opened, since.
	storedAt time.Time

	retirement *time.Timer // guarded by the forwarder's mutex; nil while a group is served at the address
}

func (d *dialQueue) usesChannels(now time.Time) bool {
	return len(d.open) > 0 && !now.Before(d.refusedUntil)
}

// pairOf returns the trunks of a session.
func (d *dialQueue) pairOf(s *Session) trunkPair {
	first := s.number % uint64(d.forwarder.cfg.TrunkPairs) * uint64(len(trunkPair{}))
	return trunkPair(d.open[first:])
}

// pin chooses the link's trunk for good, once a request shows whether the client consumes. Until then the broker has no state of the
// link, so its channel can be replaced. A later change could let a repeated send overtake the first attempt.
func (l *link) pin(r *request) {
	if l.pinned || r.kind != requests.Send && r.kind != requests.Pull && l.session.registration() == nil {
		return
	}
	l.pinned = true
	if len(l.inFlight) > 0 || r.kind != requests.Pull && !l.session.consumes() {
		return
	}
	if l.trunk = consumersTrunk; l.connected() && l.conn.trunk != nil {
		lost := l.lost
		l.disconnect(nil)
		l.lost = lost // this is no failure, after which member lists would be withheld
	}
}

// trunksOpen reports whether all trunks are open, and otherwise dials the first one that is not.
func (d *dialQueue) trunksOpen() bool {
	i := slices.IndexFunc(d.open, func(t *remoting.Trunk) bool { return t == nil || t.Closed() })
	if i >= 0 && !d.dialing {
		d.dialing = true
		d.forwarder.goroutines.Go(func() { d.runTrunk(i) })
	}
	return i < 0
}

func (d *dialQueue) runTrunk(i int) {
	f, opened := d.forwarder, false
	cause := f.client.RunTrunk(d.ctx, d.addr, func(t *remoting.Trunk) {
		opened = true
		f.Stats.Connections.Add(1)
		d.endDial(func() {
			if d.open[i], d.storedAt = t, (time.Time{}); d.reported {
				t.SetRejoining(true)
			}
		})
	})
	f.logger.Debug("broker connection ended", "addr", d.addr, "cause", cause)
	switch {
	case opened:
		f.Stats.Connections.Add(-1)
	case errors.Is(cause, remoting.ErrNoChannels):
		d.endDial(func() { d.refusedUntil = time.Now().Add(refusalTime) })
	default:
		d.failed(cause)
		d.mu.Lock()
		defer d.mu.Unlock()
		d.dialing = false
		d.wake()
	}
}

// endDial records, under mu, what a broker has responded to the request for a trunk.
func (d *dialQueue) endDial(record func()) {
	d.mu.Lock()
	record()
	d.dialing = false
	d.mu.Unlock()
	d.reached()
}

func (d *dialQueue) setStoredAt(at time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.storedAt = at
}

// storesSince reports whether the broker has shown after a time, on the open trunks, that it is a master.
func (d *dialQueue) storesSince(at time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.storedAt.After(at)
}

func (d *dialQueue) countRejoining(by int) {
	d.rejoining += by
	d.reportRejoining()
}

// reportRejoining lets the broker withhold its incomplete member lists from the clients of other proxies too.
func (d *dialQueue) reportRejoining() {
	if d.reported == d.lacksConsumers() {
		return
	}
	d.reported = !d.reported
	for _, t := range d.open {
		if t != nil {
			t.SetRejoining(d.reported)
		}
	}
}

// close resets the trunks. Links that still wait at this broker follow their group elsewhere.
func (d *dialQueue) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	d.cancel()
}

// dialQueue returns the queue and the trunks of an address.
func (f *Forwarder) dialQueue(addr string) *dialQueue {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.dialQueues[addr] == nil {
		d := &dialQueue{forwarder: f, addr: addr}
		d.open = make([]*remoting.Trunk, f.cfg.TrunkPairs*len(trunkPair{}))
		d.ctx, d.cancel = context.WithCancel(context.Background())
		f.dialQueues[addr] = d
	}
	return f.dialQueues[addr]
}

// retireBrokers closes the trunks of replaced masters after settleTime, when the consumers' channels end too. The reset keeps the kernel
// from delivering abandoned requests later. The caller holds mu.
func (f *Forwarder) retireBrokers() {
	for _, d := range f.dialQueues {
		if d.retirement != nil || f.listed(d.addr) {
			continue
		}
		d.retirement = time.AfterFunc(settleTime, func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			if d.retirement = nil; !f.listed(d.addr) {
				delete(f.dialQueues, d.addr)
				d.close()
			}
		})
	}
}

// listed reports whether a group is served at addr.
func (f *Forwarder) listed(addr string) bool {
	for _, g := range f.directory.Groups() {
		if g.Addr == addr {
			return true
		}
	}
	return false
}

func (f *Forwarder) closeBrokers() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, d := range f.dialQueues {
		if d.retirement != nil {
			d.retirement.Stop()
		}
		d.close()
	}
}

package failover

import (
	"slices"
	"time"
)

// fault is one thing that the nemesis does; it ends by itself.
type fault struct {
	name string
	do   func(w *World, d time.Duration)
}

var faults = slices.Concat(anyTime, aimed, earlyFaults)

// anyTime are faults of whatever moment the nemesis finds.
var anyTime = []fault{
	{"kill master", func(w *World, _ time.Duration) { w.killBroker(w.aMaster(), false) }},
	{"kill replica", func(w *World, _ time.Duration) { w.killBroker(w.aReplica(), false) }},
	{"kill all brokers", func(w *World, _ time.Duration) {
		for _, b := range w.brokers {
			w.killBroker(b, false)
		}
	}},
	{"power loss of the master", func(w *World, _ time.Duration) { w.killBroker(w.aMaster(), true) }},
	{"power loss of a replica", func(w *World, _ time.Duration) { w.killBroker(w.aReplica(), true) }},
	{"power loss of all", func(w *World, _ time.Duration) {
		for _, b := range w.brokers {
			w.killBroker(b, true)
		}
		for _, c := range w.controllers {
			w.killController(c)
		}
	}},
	{"crash loop", func(w *World, _ time.Duration) {
		b := w.aBroker()
		for i := range 5 {
			w.After(time.Duration(i)*w.Between(20*time.Millisecond, 400*time.Millisecond), "crash loop", func() {
				if b.up {
					w.killBroker(b, w.chance(2))
				} else {
					b.start()
				}
			})
		}
	}},
	{"stop master", func(w *World, _ time.Duration) {
		if b := w.master(); b != nil && !b.draining {
			b.handOver(func() { w.killBroker(b, false) })
		}
	}},
	{"stop and continue master", func(w *World, d time.Duration) { w.aMaster().freeze(d, false) }},
	{"stop and continue replica", func(w *World, d time.Duration) { w.aReplica().freeze(d, false) }},
	{"suspend master", func(w *World, d time.Duration) { w.aMaster().freeze(d, true) }},
	{"suspend replica", func(w *World, d time.Duration) { w.aReplica().freeze(d, true) }},
	{"cut off master", func(w *World, d time.Duration) { w.isolate(d, w.aMaster().place) }},
	{"cut off master with a client", func(w *World, d time.Duration) {
		w.isolate(d, w.aMaster().place, w.clients[0].place)
	}},
	{"cut off replica", func(w *World, d time.Duration) { w.isolate(d, w.aReplica().place) }},
	{"cut off master and replica", func(w *World, d time.Duration) {
		m := w.aMaster()
		w.isolate(d, m.place, w.otherThan(m).place, w.clients[0].place)
	}},
	{"cut off master with a Controller", func(w *World, d time.Duration) { w.isolate(d, w.aMaster().place, w.Rand.IntN(controllersN)) }},
	{"cut off master with the leading Controller", func(w *World, d time.Duration) {
		w.isolate(d, w.aMaster().place, w.leader().id, w.clients[0].place)
	}},
	{"brokers and Controllers apart", func(w *World, d time.Duration) {
		w.isolate(d, 0, 1, 2)
	}},
	{"bridge", func(w *World, d time.Duration) { // one broker sees both halves
		m := w.aMaster()
		other := w.otherThan(m)
		for _, c := range w.controllers {
			w.cut(m.place, c.id, d)
			w.cut(c.id, m.place, d)
		}
		w.cut(m.place, other.place, d)
		w.cut(other.place, m.place, d)
	}},
	{"ring", func(w *World, d time.Duration) { // each Controller sees one other
		for i := range controllersN {
			w.cut(i, (i+1)%controllersN, d)
		}
	}},
	{"nothing reaches a replica", func(w *World, d time.Duration) { w.cut(w.aMaster().place, w.aReplica().place, d) }},
	{"nothing of a replica arrives", func(w *World, d time.Duration) { w.cut(w.aReplica().place, w.aMaster().place, d) }},
	{"nothing of the master reaches Controllers", func(w *World, d time.Duration) {
		for _, c := range w.controllers {
			w.cut(w.aMaster().place, c.id, d)
		}
	}},
	{"nothing of Controllers reaches the master", func(w *World, d time.Duration) {
		for _, c := range w.controllers {
			w.cut(c.id, w.aMaster().place, d)
		}
	}},
	{"long cut from Controllers, one way", func(w *World, _ time.Duration) {
		m := w.aMaster()
		d := w.Between(10*time.Second, 25*time.Second)
		c := w.controllers[w.Rand.IntN(controllersN)]
		w.cut(m.place, c.id, d)
	}},
	{"flapping link", func(w *World, _ time.Duration) {
		m := w.aMaster()
		for i := range 6 {
			w.After(time.Duration(i)*600*time.Millisecond, "flap", func() { w.isolate(w.Between(100*time.Millisecond, 500*time.Millisecond), m.place) })
		}
	}},
	{"slow link", func(w *World, d time.Duration) { w.slow(w.aMaster().place, w.aReplica().place, d) }},
	{"slow Controllers", func(w *World, d time.Duration) { w.slow(w.aMaster().place, w.leader().id, d) }},
	{"connections reset", func(w *World, _ time.Duration) {
		for _, b := range w.brokers {
			if b.follow != nil {
				w.drop(b.follow)
			}
		}
	}},
	{"fsync of the master fails", func(w *World, _ time.Duration) { w.aMaster().disk.FailNext = true }},
	{"fsync of a replica fails", func(w *World, _ time.Duration) { w.aReplica().disk.FailNext = true }},
	{"fsync of the master stalls", func(w *World, d time.Duration) { w.stall(w.aMaster(), d) }},
	{"fsync of a replica stalls", func(w *World, d time.Duration) { w.stall(w.aReplica(), d) }},
	{"disk full", func(w *World, d time.Duration) {
		b := w.aBroker()
		b.disk.Full = true
		w.After(d, "space again", func() { b.disk.Full = false })
	}},
	{"kill leading Controller", func(w *World, _ time.Duration) { w.killController(w.leader()) }},
	{"kill two Controllers", func(w *World, _ time.Duration) {
		w.killController(w.controllers[0])
		w.killController(w.controllers[1+w.Rand.IntN(2)])
	}},
	{"stop and continue leading Controller", func(w *World, d time.Duration) { w.leader().freeze(d, false) }},
	{"suspend leading Controller", func(w *World, d time.Duration) { w.leader().freeze(d, true) }},
	{"cut off leading Controller", func(w *World, d time.Duration) { w.isolate(d, w.leader().id) }},
	{"leader cut off from Controllers only", func(w *World, d time.Duration) {
		for i := range controllersN {
			if l := w.leader().id; i != l {
				w.cut(i, l, d)
				w.cut(l, i, d)
			}
		}
	}},
	{"fsync of a Controller fails", func(w *World, _ time.Duration) { w.controllers[w.Rand.IntN(controllersN)].failing = true }},
	{"fsync of the leading Controller stalls", func(w *World, d time.Duration) {
		c := w.leader()
		c.stall = w.Between(50*time.Millisecond, 2*time.Second)
		w.After(d, "disk fast again", func() { c.stall = 0 })
	}},
	{"wall clock steps", func(w *World, _ time.Duration) { w.wall += int64(w.Rand.IntN(7_200_000)) - 3_600_000 }},
	{"a replica comes back with an empty directory", func(w *World, _ time.Duration) { w.emptied(w.aReplica(), false) }},
	{"a replica comes back with an empty directory, and an operator cleans", func(w *World, _ time.Duration) {
		w.emptied(w.aReplica(), true)
	}},
	{"a replica comes back with an old backup", func(w *World, _ time.Duration) { w.backedUp(w.aReplica()) }},
	{"a Controller comes back with an empty directory", func(w *World, _ time.Duration) {
		w.emptiedController(w.controllers[w.Rand.IntN(controllersN)])
	}},
	{"the log of a Controller is damaged", func(w *World, _ time.Duration) { w.damagedController(w.controllers[w.Rand.IntN(controllersN)]) }},
	{"the epoch file of a replica is lost", func(w *World, _ time.Duration) { w.epochsLost(w.aReplica()) }},
	{"a bit of a replica's log flips", func(w *World, _ time.Duration) { w.rots(w.aReplica()) }},
	{"a replica is away until retention has taken what it lacks", func(w *World, _ time.Duration) {
		r, d := w.aReplica(), w.Between(lagMax+time.Second, 3*lagMax)
		w.isolate(d, r.place)
		for at := lagMax; at < d; at += 200 * time.Millisecond {
			w.After(at, "retention", func() { w.retire(r) })
		}
	}},
	{"an operator forbids unclean elections for a while", func(w *World, d time.Duration) {
		if w.Unclean {
			w.Unclean = false
			w.After(d, "allowed again", func() { w.Unclean = true })
		}
	}},
	{"an operator elects another", func(w *World, _ time.Duration) { w.electByHand(w.aReplica()) }},
}

var faultNames = func() (names []string) {
	for _, f := range faults {
		names = append(names, f.name)
	}
	return names
}()

// nemesis does one thing after the other, and sometimes two at once.
func (w *World) nemesis() {
	if w.calm {
		return
	}
	for range 1 + w.Rand.IntN(2) {
		name := w.Faults[w.Rand.IntN(len(w.Faults))]
		for _, f := range faults {
			if f.name == name {
				d := w.Between(50*time.Millisecond, w.Terms.Duration)
				if w.chance(3) {
					d = w.Between(w.Terms.Duration, 3*w.Terms.Duration)
				}
				if w.Unclean && w.chance(2) { // a clean election is tried for 5 s before an unclean one
					d = w.Between(7*time.Second, 10*time.Second)
				}
				w.seen["fault"]++
				w.seen["fault: "+name]++
				w.note("nemesis: %s (%v)", name, d)
				f.do(w, d)
			}
		}
	}
	w.After(w.Between(w.Pace/4, 2*w.Pace), "nemesis", w.nemesis)
}

func (w *World) aBroker() *broker { return w.brokers[w.Rand.IntN(brokersN)] }

// aMaster is the master, or anyone while there is none.
func (w *World) aMaster() *broker {
	if m := w.master(); m != nil {
		return m
	}
	return w.aBroker()
}

func (w *World) otherThan(m *broker) *broker {
	return w.brokers[(m.place-controllersN+1+w.Rand.IntN(brokersN-1))%brokersN]
}

func (w *World) aReplica() *broker { return w.otherThan(w.aMaster()) }

func (w *World) leader() *controller {
	for _, c := range w.controllers {
		if c.up && c.role == leading {
			return c
		}
	}
	return w.controllers[w.Rand.IntN(controllersN)]
}

// electByHand is what an operator's command does. The leading Controller decides; without one it fails.
func (w *World) electByHand(b *broker) {
	if c := w.leader(); c.lead != nil && b.id != 0 {
		c.lead.Hold(groupName)
		c.electByHand(c.lead, b.id)
	}
}

// killBroker stops a broker, with its page cache or without, and starts it again later.
func (w *World) killBroker(b *broker, power bool) {
	if !b.up {
		return
	}
	if !power { // the kernel resets the connections of a process that is gone
		if b.follow != nil {
			w.drop(b.follow)
		}
		b.closeSessions()
		w.hint(b)
	}
	b.stop()
	b.disk.restart(power)
	b.frozen = 0
	life := b.life
	w.After(w.Between(20*time.Millisecond, 2*w.Terms.Duration), "start", func() {
		if !b.up && b.life == life {
			b.start()
		}
	})
}

func (w *World) killController(c *controller) {
	if !c.up {
		return
	}
	c.stop()
	c.frozen, c.stall, c.failing = 0, 0, false
	life := c.life
	w.After(w.Between(20*time.Millisecond, 2*time.Second), "start", func() {
		if !c.up && c.life == life {
			c.start()
		}
	})
}

func (w *World) stall(b *broker, d time.Duration) {
	b.disk.Stall = w.Between(100*time.Millisecond, 3*time.Second)
	w.After(d, "disk fast again", func() { b.disk.Stall = 0 })
}

func (w *World) slow(x, y int, d time.Duration) {
	w.links[[2]int{x, y}].delay = w.Between(20*time.Millisecond, 800*time.Millisecond)
	w.links[[2]int{y, x}].delay = w.Between(20*time.Millisecond, 800*time.Millisecond)
	w.After(d, "fast again", func() { w.links[[2]int{x, y}].delay, w.links[[2]int{y, x}].delay = 0, 0 })
}

func (w *World) cut(from, to int, d time.Duration) {
	w.links[[2]int{from, to}].cut = true
	w.After(d, "heal", func() { w.heal(from, to) })
}

// isolate cuts some places off from all others.
func (w *World) isolate(d time.Duration, places ...int) {
	inside := map[int]bool{}
	for _, p := range places {
		inside[p] = true
	}
	for x := range controllersN + brokersN + w.Clients {
		for y := range controllersN + brokersN + w.Clients {
			if inside[x] != inside[y] {
				w.cut(x, y, d)
			}
		}
	}
}

// peace ends all faults.
func (w *World) peace() {
	w.calm = true
	clear(w.armed)
	places := controllersN + brokersN + w.Clients
	for x := range places {
		for y := range places {
			w.heal(x, y)
		}
	}
	for _, b := range w.brokers {
		b.disk.Stall, b.disk.Full, b.disk.FailNext = 0, false, false
	}
	for _, c := range w.controllers {
		c.stall, c.failing = 0, false
	}
}

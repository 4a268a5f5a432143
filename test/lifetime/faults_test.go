package lifetime

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorate/quorate/test/cluster"
)

// faultTime is sometimes shorter than an early election, sometimes between that and a lease, and sometimes longer.
func faultTime(r *rand.Rand) time.Duration {
	return upTo(r, pick(r, time.Second, 8*time.Second, 25*time.Second))
}

var _ = register(func(w *world) []action {
	return []action{
		{name: "kill", weight: 5, run: func(r *rand.Rand) bool { return w.end(r, w.someServer(r), (*cluster.Node).Kill) }},
		{name: "stop", weight: 2, run: func(r *rand.Rand) bool { return w.end(r, w.someServer(r), w.collect) }},
		{name: "cut the power", weight: 4, run: func(r *rand.Rand) bool {
			victims, keep := pick(r, []*cluster.Node{w.someMember(r)}, w.members), r.Float64()
			struck := false
			for _, n := range victims {
				struck = w.end(r, n, func(n *cluster.Node) { n.PowerCut(func() bool { return r.Float64() < keep }) }) || struck
			}
			return struck
		}},
		// A paused process neither sends nor reads, and finds all its input waiting when it resumes. Here its timers keep running.
		{name: "pause", weight: 3, run: func(r *rand.Rand) bool {
			return w.partition(r, w.someServer(r), append(w.hosts(), clientHost), w.Net.Cut)
		}},
		{name: "isolate from all servers", weight: 5, run: func(r *rand.Rand) bool { return w.partition(r, w.someServer(r), w.hosts(), w.Net.Cut) }},
		{name: "partition", weight: 2, run: func(r *rand.Rand) bool { return w.partition(r, w.someServer(r), someOf(r, w.hosts()), w.Net.Cut) }},
		{name: "partition one way", weight: 2, run: func(r *rand.Rand) bool {
			inbound := func(host, other string) { w.Net.CutOneWay(other, host) }
			return w.partition(r, w.someServer(r), someOf(r, w.hosts()), pick(r, w.Net.CutOneWay, inbound))
		}},
		{name: "change latencies", weight: 3, run: func(r *rand.Rand) bool {
			return w.changeLatencies(r, pick(r, 2*time.Millisecond, 10*time.Millisecond, 60*time.Millisecond))
		}},
	}
})

// someServer is usually a broker.
func (w *world) someServer(r *rand.Rand) *cluster.Node {
	if r.IntN(4) == 0 {
		return pick(r, w.servers...)
	}
	return w.someMember(r)
}

func (w *world) hosts() (hosts []string) {
	for _, n := range w.servers {
		hosts = append(hosts, n.Host())
	}
	return hosts
}

func someOf(r *rand.Rand, names []string) []string {
	return slices.DeleteFunc(names, func(string) bool { return r.IntN(2) == 0 })
}

func (w *world) end(r *rand.Rand, n *cluster.Node, how func(*cluster.Node)) bool {
	if !n.Running() {
		return false
	}
	w.notef("ending %s", n)
	how(n)
	w.restartLater(r, n)
	return true
}

func (w *world) partition(r *rand.Rand, n *cluster.Node, others []string, cut func(host, other string)) bool {
	others = slices.DeleteFunc(others, func(host string) bool { return host == n.Host() })
	w.notef("%s from %s", n, others)
	for _, other := range others {
		cut(n.Host(), other)
	}
	d := faultTime(r)
	if w.tiered && r.IntN(3) == 0 {
		w.storage.inject(&bucketFault{symptom: pick(r, stall, stall, lateness), host: n.Host(), methods: allMethods, share: 1}, d)
	}
	w.later(d, func() {
		w.notef("reconnected %s", n)
		for _, other := range others {
			w.Net.Heal(n.Host(), other)
		}
	})
	return n.Running() && len(others) > 0
}

// isolateMaster ends all faults, sends a message to topic and partitions the master from all servers. The caller's next request
// meets a master that has not noticed yet, which independent steps seldom achieve.
func (w *world) isolateMaster(r *rand.Rand, topic string) bool {
	w.awaitClients()
	if !w.settle() || w.send(w.master(), w.ledger.add(topic)) != nil || !w.partition(r, w.member(w.master()), w.hosts(), w.Net.Cut) {
		return false
	}
	// A broker that has just handed over forwards requests, and they reach its successor when the partition ends.
	state, err := w.haState(w.master())
	return err == nil && state.Epoch > 0
}

// awaitSuccessor reports whether a master was elected after old.
func (w *world) awaitSuccessor(old route) bool {
	for deadline := time.Now().Add(stuckTime); w.master() == old.master && time.Now().Before(deadline); w.findMaster() {
		time.Sleep(100 * time.Millisecond)
	}
	return w.master() != old.master
}

// changeLatencies gives each direction of each link a delay of its own. That is no fault, and stays.
func (w *world) changeLatencies(r *rand.Rand, most time.Duration) bool {
	w.notef("up to %s", most)
	hosts := append(w.hosts(), clientHost)
	for _, from := range hosts {
		for _, to := range hosts {
			w.Net.Delay(from, to, upTo(r, most))
		}
	}
	return true
}

package overload

import (
	"maps"
	"net/netip"
	"sync"
	"time"
)

// Returning remembers the hosts whose connections were closed as Swamped. Java's remoting client repeats the lost sends on its next
// connection, with their old timestamps and deadlines. A new Clock would take the oldest for fresh, and a new Sender would count as quiet.
//
// Only connections that had a storm of refusals within the last seconds are in it. The zero value is ready. Safe for concurrent use.
type Returning struct {
	mu    sync.Mutex
	hosts map[netip.Addr]departure
}

type departure struct {
	load  Sender
	clock Clock
	at    time.Time
}

// Remember records the state of a connection that is being closed.
func (r *Returning) Remember(host netip.Addr, load Sender, clock Clock, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.hosts == nil {
		r.hosts = map[netip.Addr]departure{}
	}
	maps.DeleteFunc(r.hosts, func(_ netip.Addr, d departure) bool { return now.Sub(d.at) > AssumedTimeout })
	r.hosts[host] = departure{load, clock, now}
}

// Recall returns the state with which a new connection continues, if its host may still repeat sends.
func (r *Returning) Recall(host netip.Addr, now time.Time) (Sender, Clock, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d, ok := r.hosts[host]; ok && now.Sub(d.at) <= AssumedTimeout {
		d.load.stagger = 0
		return d.load, d.clock, true
	}
	return Sender{}, Clock{}, false
}

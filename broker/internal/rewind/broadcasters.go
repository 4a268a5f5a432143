package rewind

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

// returnPeriod is how long a running client may take to refresh its route and send a heartbeat, after a failover or a lost connection.
const returnPeriod = 2 * time.Minute

// Broadcaster is a known broadcasting client of one topic.
type Broadcaster struct {
	Reader

	Online bool
	// MayReturn means that the client is not online, but may still be running.
	MayReturn bool
}

// broadcasters records, in memory, what a master has seen of broadcasting clients in its term. They commit no offsets.
type broadcasters struct {
	exist atomic.Bool // groups is not empty

	mu     sync.RWMutex
	since  time.Time
	groups map[string]bool
	heard  map[Reader]time.Time
	pulls  map[clientQueue]int64
}

func (b *broadcasters) reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.since, b.groups, b.heard, b.pulls = time.Now(), map[string]bool{}, map[Reader]time.Time{}, map[clientQueue]int64{}
	b.exist.Store(false)
}

func (b *broadcasters) hear(client Reader) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, known := b.heard[client]; known || len(b.heard) < entriesMax {
		b.groups[client.Group], b.heard[client] = true, time.Now()
		b.exist.Store(true)
	}
}

func (b *broadcasters) hasGroup(group string) bool {
	if !b.exist.Load() {
		return false
	}
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.groups[group]
}

// prune forgets the clients that are neither in the Roster nor likely to return.
func (b *broadcasters) prune(roster *Roster) {
	if !b.exist.Load() {
		return
	}
	known := roster.allClients()
	b.mu.Lock()
	defer b.mu.Unlock()
	before := len(b.heard)
	maps.DeleteFunc(b.heard, func(client Reader, at time.Time) bool { return !known[client] && time.Since(at) > returnPeriod })
	if len(b.heard) == before {
		return
	}
	maps.DeleteFunc(b.pulls, func(q clientQueue, _ int64) bool { return b.heard[q.Reader].IsZero() })
	clear(b.groups)
	for client := range b.heard {
		b.groups[client.Group] = true
	}
	b.exist.Store(len(b.groups) > 0)
}

// allClients returns the set of the known broadcasting clients.
func (r *Roster) allClients() map[Reader]bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	all := map[Reader]bool{}
	for reader := range r.entries {
		if reader.Client != "" {
			all[reader] = true
		}
	}
	return all
}

// NotePull records the offset from which a consumer continues, if it is a broadcasting client.
func (g *Guard) NotePull(c Consumer, offset int64) {
	b := &g.broadcasters
	if !b.hasGroup(c.Group) {
		return
	}
	id, _, _ := g.Client(c)
	q := clientQueue{Reader{c.Topic, c.Group, id}, c.ID}
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, known := b.pulls[q]; known || len(b.pulls) < entriesMax && !b.heard[q.Reader].IsZero() {
		b.pulls[q] = offset
	}
}

// Position returns the offset of the first message that a broadcasting client has yet to receive from a queue. It is negative if the
// client has not pulled from this master.
func (g *Guard) Position(client Reader, queueID int32) int64 {
	b := &g.broadcasters
	b.mu.RLock()
	offset, pulled := b.pulls[clientQueue{client, queueID}]
	b.mu.RUnlock()
	if !pulled {
		return -1
	}
	if end, pending := g.roster.Pending(client, queueID); pending {
		return min(offset, end)
	}
	return offset
}

// Broadcasters lists the broadcasting clients that are online or in the Roster, in no order.
func (g *Guard) Broadcasters() (all []Broadcaster) {
	absent := g.roster.allClients()
	for _, o := range g.broker.Online("") {
		if o.Client != "" {
			all = append(all, Broadcaster{Reader: o.Reader, Online: true})
			delete(absent, o.Reader)
		}
	}
	b := &g.broadcasters
	b.mu.RLock()
	defer b.mu.RUnlock()
	for client := range absent {
		all = append(all, Broadcaster{Reader: client, MayReturn: time.Since(b.since) < returnPeriod || time.Since(b.heard[client]) < returnPeriod})
	}
	return all
}

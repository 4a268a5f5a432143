package grpcapi

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// popBytesMax is a broker's bound for the messages of a POP response, unless it has only one.
	popBytesMax = 4 << 20
	// smallPopBytes is the size of a connection's ordinary read buffer. Responses that fit it need no room.
	smallPopBytes = 64 << 10
	// roomBytesMax sustains gigabytes a second.
	roomBytesMax = 32 << 20
)

// source is where a consumer group pops a topic's messages.
type source struct {
	subject
	broker string
}

// popSize estimates the size of a source's next messages from its last ones. Reserving popBytesMax for every POP would be exact, but
// would let a small proxy have only a few in flight, however small the messages are.
type popSize struct {
	// bytes is per message. It is sizeUnknown at first, and sizeIdle while the source has only been seen empty.
	bytes atomic.Int64
	// expanded is what a message needs beyond that on delivery; see expansion.
	expanded atomic.Int64
	// count is that of the last response.
	count atomic.Int32
}

// width returns how many of the wanted messages to pop. Memory is reserved for all of them, so POPs exceed the usual limit only
// while their source fills them.
func (p *popSize) width(wanted int) int {
	return min(wanted, max(2*int(p.count.Load()), receiveBatchMax))
}

const sizeUnknown, sizeIdle = 0, -1

// response returns the expected size of a response with count messages.
func (p *popSize) response(count int) int64 {
	switch size := p.bytes.Load(); size {
	case sizeUnknown:
		return popBytesMax
	case sizeIdle:
		return 0
	default:
		return min(int64(count)*size, max(size, popBytesMax))
	}
}

// delivery returns how many of count messages to pop, and the memory that they are expected to need until they are delivered.
func (p *popSize) delivery(count int) (fitting int, bytes int64) {
	expanded := p.expanded.Load()
	if expanded > 0 {
		count = int(min(int64(count), max(popBytesMax/expanded, 1)))
	}
	return count, p.response(count) + int64(count)*expanded
}

// learn notes the stored size of a response's messages.
func (p *popSize) learn(found []delivery) {
	if p.count.Store(int32(len(found))); len(found) == 0 {
		p.bytes.CompareAndSwap(sizeUnknown, sizeIdle)
		return
	}
	follow(&p.bytes, bytesOf(found)/int64(len(found)))
}

// follow moves an estimate to a larger mean at once, and toward a smaller one by an eighth.
func follow(estimate *atomic.Int64, mean int64) {
	for old := estimate.Load(); !estimate.CompareAndSwap(old, max(mean, old-old/8)); {
		old = estimate.Load()
	}
}

// expectMessages notes that an idle source has received its first messages, which may be of any size.
func (p *popSize) expectMessages() { p.bytes.CompareAndSwap(sizeIdle, sizeUnknown) }

func bytesOf(found []delivery) (bytes int64) {
	for i := range found {
		bytes += int64(found[i].record.Size)
	}
	return bytes
}

func (s *Service) sizeOf(of source) *popSize {
	if e := s.sizes.entry(of); e != nil {
		return e.value
	}
	size := new(popSize)
	s.sizes.put(of, size) // of two calls that race, one learns in vain
	return size
}

// room bounds the expected bytes of the POP responses in flight. When partly received responses exceed its budget, the remoting
// client closes connections, and the messages that they carried stay invisible although no consumer has them.
//
// A replica group may hold only as much as it leaves free, so one that does not respond cannot block the others. The POPs of one
// replica group get their room in order of arrival.
type room struct {
	bytesMax int64

	mu     sync.Mutex
	used   int64
	groups map[string]*groupRoom // those with POPs that wait or are in flight
}

type groupRoom struct {
	used      int64
	responses int64     // counts calls of give
	waiting   list.List // of *roomRequest
}

type roomRequest struct {
	size    *popSize // read when its turn comes, because the responses before it may have changed it
	count   int
	granted chan int64 // gets the bytes
}

// take waits until there is room for count messages, and returns the bytes to give back. It fails with errNoRoom after wait, or
// when stopping is closed. If the replica group has responded to none of its POPs for detourAfter, the error is that it is unavailable.
func (m *room) take(ctx context.Context, stopping <-chan struct{}, wait time.Duration, broker string, size *popSize, count int) (int64, error) {
	if size.response(count) <= smallPopBytes {
		return 0, nil
	}
	me := &roomRequest{size: size, count: count, granted: make(chan int64, 1)}
	m.mu.Lock()
	g := m.groups[broker]
	if g == nil {
		g = &groupRoom{}
		m.groups[broker] = g
	}
	place, responses, began := g.waiting.PushBack(me), g.responses, time.Now()
	m.grant(broker, g)
	m.mu.Unlock()

	timeout := time.NewTimer(wait)
	defer timeout.Stop()
	select {
	case bytes := <-me.granted:
		return bytes, nil
	case <-timeout.C:
	case <-stopping:
	case <-ctx.Done():
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(me.granted) > 0 {
		return <-me.granted, nil
	}
	g.waiting.Remove(place)
	m.grant(broker, g)
	if g.used > 0 && g.responses == responses && time.Since(began) >= detourAfter {
		return 0, cmp.Or(ctx.Err(), errSilent(broker))
	}
	return 0, cmp.Or(ctx.Err(), errNoRoom)
}

// give returns what take has granted.
func (m *room) give(broker string, bytes int64) {
	if bytes == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.used -= bytes
	m.groups[broker].used -= bytes
	m.groups[broker].responses++
	for name, g := range m.groups { // in random order, so that none is preferred
		m.grant(name, g)
	}
}

// grant admits a replica group's waiting POPs while they fit. mu is held.
func (m *room) grant(broker string, g *groupRoom) {
	for g.waiting.Len() > 0 {
		next := g.waiting.Front().Value.(*roomRequest)
		bytes := next.size.response(next.count)
		if bytes <= smallPopBytes {
			bytes = 0
		} else if !m.fits(g, bytes) {
			return
		}
		g.waiting.Remove(g.waiting.Front())
		m.used += bytes
		g.used += bytes
		next.granted <- bytes
	}
	if g.used == 0 {
		delete(m.groups, broker)
	}
}

// fits lets a replica group's first POP take any free room, and a message that is larger than the room pass alone.
func (m *room) fits(g *groupRoom, bytes int64) bool {
	left := m.bytesMax - m.used - bytes
	return m.used == 0 || g.used == 0 && left >= 0 || g.used+bytes <= left
}

// memoryDeadline is when a wait for memory that begins now must end. The POP and the delivery need time too.
func (r *receive) memoryDeadline(ctx context.Context) time.Time {
	now := time.Now()
	return now.Add(deadlineOf(ctx, now).Sub(now) / 2)
}

// makeRoom reserves memory for a POP of at most count messages, and returns how many to request. The caller gives the bytes back to
// the room when the response has arrived or cannot arrive any more. The receive keeps its charge until it has delivered them.
//
// It never waits long for one of the two while it has the other. Otherwise a silent replica group could hold all of the budget, and
// stalled consumers could make a replica group look silent.
func (r *receive) makeRoom(ctx context.Context, broker string, count int) (fitting int, bytes int64, err error) {
	s, until := r.service, r.memoryDeadline(ctx)
	for {
		wait, charged := time.Until(until), r.memory.bytes > 0
		if charged {
			wait = min(wait, detourAfter/4)
		} else if len(r.brokers) > 1 {
			wait = min(wait, detourAfter)
		}
		if bytes, err = s.room.take(ctx, s.stopping, wait, broker, r.size, count); err != nil {
			if r.memory.release(); charged {
				continue
			}
			if errors.Is(err, errNoRoom) {
				s.deps.Shed.Add(time.Now())
			}
			return 0, 0, err
		}
		fitting, needed := r.size.delivery(count)
		if r.memory.try(needed) {
			return fitting, bytes, nil
		}
		s.room.give(broker, bytes)
		r.memory.release()
		if err := r.memory.await(ctx, until, needed); err != nil {
			return 0, 0, err
		}
	}
}

package rewind

import (
	"slices"

	"github.com/quorate/quorate/internal/names"
)

// clientQueue is a broadcasting client's position in one queue.
type clientQueue struct {
	Reader

	id int32
}

// ResetClient lets a broadcasting client continue at the target of an operator's reset. A later position is still moved back to that
// target, because the client may have missed the notification. After undo, the client skips nothing because of this reset.
func (g *Guard) ResetClient(reader Reader, queueID int32, target int64) (undo func()) {
	end, pending := g.roster.Pending(reader, queueID)
	g.roster.ReplaceEnd(reader, queueID, target)
	q := clientQueue{reader, queueID}
	earlier := g.swapReset(q, target)
	return func() {
		if current, _ := g.roster.Pending(reader, queueID); pending && current > end { // a lower end may come from a new deletion
			g.roster.ReplaceEnd(reader, queueID, end)
		}
		g.swapReset(q, earlier)
	}
}

// ResetGroup keeps checking a consumer group's members after a reset has replaced its rewind.
func (g *Guard) ResetGroup(group string, q Queue, target int64) {
	c := Consumer{Queue: q, Group: group}.wholeGroup()
	if names.IsLMQ(q.Topic) { // the pull that takes a reset may be the group's first
		g.roster.see(c.groupReader())
	}
	_, lost := g.offsets.RecentLoss()
	if _, broadcasts, _ := g.Client(c); !broadcasts && (lost || g.roster.hasRewound(c.groupReader())) && g.roster.admits(c.groupReader()) {
		g.settle(c, target)
	}
}

// hasRewound reports whether a reader has been due for a move after a loss or a deletion.
func (r *Roster) hasRewound(reader Reader) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	e := r.entries[reader]
	return e != nil && len(e.Ends) > 0
}

// MoveBack makes a broadcasting client's next pull of each queue start no later than at the target of a reset. The client may be
// offline, or miss the notification.
func (g *Guard) MoveBack(reader Reader, targets map[int32]int64) {
	ends := slices.Repeat([]int64{checked}, int(max(1, g.broker.Queues(reader.Topic))))
	for id := range ends {
		if target, ok := targets[int32(id)]; ok {
			ends[id] = target
		}
	}
	g.roster.doubt(reader, g.roster.lossOf(reader), ends)
}

// Broadcasters lists the known broadcasting clients of a consumer group in a topic.
func (g *Guard) Broadcasters(topic, group string) (all []Reader) {
	g.roster.mu.RLock()
	defer g.roster.mu.RUnlock()
	for reader := range g.roster.entries {
		if reader.Client != "" && reader.Topic == topic && reader.Group == group {
			all = append(all, reader)
		}
	}
	return all
}

// lossOf returns Entry.Loss, or 0.
func (r *Roster) lossOf(reader Reader) int64 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if e := r.entries[reader]; e != nil {
		return e.Loss
	}
	return 0
}

// swapReset sets the target that endFor returns, and returns the earlier one. −1 stands for none.
func (g *Guard) swapReset(q clientQueue, target int64) int64 {
	_, recent := g.offsets.RecentLoss()
	g.mu.Lock()
	defer g.mu.Unlock()
	earlier, ok := g.resets[q]
	if !ok {
		earlier = -1
	}
	delete(g.resets, q)
	if recent && target >= 0 && len(g.resets) < entriesMax {
		g.resets[q] = target
	}
	return earlier
}

// completeReset follows a pull from the target of a reset. The client's next connection then returns no further than to the queue's
// former end. If that end is unknown, the target stays, which can only repeat messages.
func (g *Guard) completeReset(q clientQueue, loss Loss) {
	g.mu.Lock()
	target, ok := g.resets[q]
	g.mu.Unlock()
	if !ok {
		return
	}
	if end, err := g.end(Queue{q.Topic, q.id}, loss, false); err == nil && end > target {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.resets[q] == target { // otherwise there is a new reset
			delete(g.resets, q)
		}
	}
}

// endFor is Guard.end, unless an operator has reset the client.
func (g *Guard) endFor(reader Reader, queueID int32, loss Loss, mayBlock bool) (int64, error) {
	g.mu.Lock()
	target, ok := g.resets[clientQueue{reader, queueID}]
	g.mu.Unlock()
	if ok {
		return target, nil
	}
	return g.end(Queue{reader.Topic, queueID}, loss, mayBlock)
}

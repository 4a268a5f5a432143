package rewind

// clientQueue is a broadcasting client's position in one queue.
type clientQueue struct {
	Reader

	id int32
}

// ResetClient lets a broadcasting client continue at the target of an operator's reset. A later position is still moved back to that
// target, because the client may have missed the notification.
func (g *Guard) ResetClient(reader Reader, queueID int32, target int64) {
	g.roster.replaceEnd(reader, queueID, target)
	if _, ok := g.offsets.RecentLoss(); !ok {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.resets) < entriesMax {
		g.resets[clientQueue{reader, queueID}] = target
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

package transaction

import "github.com/quorate/quorate/broker/topic"

// Undecided counts the half messages without a decision. loaded is false on a replica and at the start of a term.
func (t *Transactions) Undecided() (count int64, loaded bool) {
	select {
	case <-*t.loaded.Load():
	default:
		return 0, false
	}
	low, high := t.deps.Log.QueueBounds(topic.Half, 0)
	for offset := t.nextUndecided(low); offset < high; offset = t.nextUndecided(offset + 1) {
		count++
	}
	return count, true
}

package timer

import "github.com/quorate/quorate/broker/internal/timer/dueindex"

// Undelivered estimates the pending timers; the count is 0 only if there is none. due is the next delivery in ms, if it is known.
func (t *Timers) Undelivered() (count, due int64, err error) {
	count = max(t.queueEnd()-t.index.Position().Next, 0)
	pending := false
	err = t.index.Scan(dueindex.Key{}, func(e dueindex.Entry) (more bool, err error) {
		pending, err = t.waits(e)
		due = e.Due
		return !pending, err
	})
	if err != nil || !pending {
		return count, 0, err
	}
	var indexed int64
	for _, n := range t.index.Counts() {
		indexed += n
	}
	return count + max(indexed, 1), due, nil
}

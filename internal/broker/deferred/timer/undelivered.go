package timer

import (
	"math"

	"github.com/quorate/quorate/internal/broker/deferred/dueindex"
)

// Undelivered estimates the pending timers; the count is 0 only if there is none. It leaves out those of deleted topics, which are
// dropped when they are due. Those that a purge drops count only while another timer is pending. due is the next delivery in ms, if it is known.
func (t *Timers) Undelivered() (count, due int64, err error) {
	count = max(t.queueEnd()-t.index.Position().Next, 0)
	var indexed int64
	droppedBefore := map[uint32]int64{} // by hash, which several topics may share
	for name, n := range t.index.Counts() {
		hash, before := dueindex.TopicHash([]byte(name)), int64(math.MaxInt64)
		if t.deps.Topics.Tombstones().Check(name) == nil {
			before, indexed = t.deps.Topics.DroppedBefore(name, nil), indexed+n
		}
		if other, shared := droppedBefore[hash]; !shared || before < other {
			droppedBefore[hash] = before
		}
	}
	pending := false
	err = t.index.Scan(dueindex.Key{}, func(e dueindex.Entry) (more bool, err error) {
		if e.Offset < droppedBefore[e.Topic] {
			return true, nil
		}
		pending, err = t.waits(e)
		due = e.Due
		return !pending, err
	})
	if err != nil || !pending {
		return count, 0, err
	}
	return count + max(indexed, 1), due, nil
}

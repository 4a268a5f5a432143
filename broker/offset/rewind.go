package offset

import "time"

// A running consumer keeps its position in memory. If its queue has lost its last messages, new ones get their offsets, and the
// consumer would skip those. The table therefore remembers where each queue ended when the broker resumed, until the group has
// pulled from there or earlier. A pull that continues from a later offset without having done so has its position from the lost tail.

// rewindPeriod is how long the ends are remembered. It exceeds RocketMQ's consumeTimeout of 15 minutes, after which a consumer with
// a full buffer pulls again. A group that starts later and seeks forward is not moved back.
const rewindPeriod = 30 * time.Minute

// ExpectRewinds remembers the end of every queue in which a group has an offset. end reports false for a queue that is exempt.
// It must be called before the first append.
func (t *Table) ExpectRewinds(end func(topic string, queueID int32) (int64, bool)) {
	ends := map[resetKey]int64{}
	t.Each(func(group, topic string, id int32, _ int64) {
		if at, ok := end(topic, id); ok {
			ends[resetKey{group, topic, id}] = at
		}
	})
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rewinds, t.rewindsExpire = ends, t.now().Add(rewindPeriod)
	t.rewinding.Store(len(ends) > 0)
}

// Rewind returns the offset at which a pull from offset must continue instead, if offset comes from a lost tail. That is at most the
// committed offset, because a client that is moved discards the messages that it has pulled but not consumed.
func (t *Table) Rewind(group, topic string, queueID int32, offset int64) (int64, bool) {
	if !t.rewinding.Load() {
		return 0, false
	}
	t.mu.RLock()
	end, ok := t.rewinds[resetKey{group, topic, queueID}]
	expired := t.now().After(t.rewindsExpire)
	t.mu.RUnlock()
	switch {
	case expired:
		t.expireRewinds()
	case ok && offset > end: // the entry stays, because the response may be lost
		if committed := t.Query(group, topic, queueID); committed >= 0 {
			end = min(end, committed)
		}
		return end, true
	case ok && offset >= 0:
		t.forgetRewind(group, topic, queueID)
	}
	return 0, false
}

// forgetRewind accepts every later position of the group in that queue.
func (t *Table) forgetRewind(group, topic string, queueID int32) {
	if t.rewinding.Load() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.rewinds, resetKey{group, topic, queueID})
		t.rewinding.Store(len(t.rewinds) > 0)
	}
}

func (t *Table) expireRewinds() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.now().After(t.rewindsExpire) { // unless ExpectRewinds has been called again
		t.rewinds = nil
		t.rewinding.Store(false)
	}
}

package offset

import (
	"sync"
	"time"
)

// A restore can go back hours, to before a running consumer's group, topic or first commit. Such a consumer has no offset from which
// ExpectRewinds could know it, and neither has a broadcasting one. So for rewindPeriod after a restore, the first pull of every other
// consumer is compared with the restored end of its queue too. Which ones have been compared is kept in memory, so a restart or
// failover in that time moves a consumer without an offset back again.

// pullersMax bounds the consumers that are told apart. Further ones are not moved.
const pullersMax = 1 << 20

// restored is that state.
type restored struct {
	end   func(topic string, queueID int32) (int64, bool)
	until time.Time

	mu      sync.Mutex
	checked map[puller]bool
}

// puller is a consumer group in a queue, or with a connection one of its clients.
type puller struct {
	resetKey

	connection uint64
}

// ExpectRestoredConsumers precedes a master's first append. The log was resumed at a time after its restore. end returns where a queue
// ended then, and false for one that is exempt.
func (t *Table) ExpectRestoredConsumers(resumed time.Time, end func(topic string, queueID int32) (int64, bool)) {
	r := &restored{end: end, until: resumed.Add(rewindPeriod), checked: map[puller]bool{}}
	if t.now().After(r.until) {
		return
	}
	t.Each(func(group, topic string, id int32, _ int64) {
		r.checked[puller{resetKey: resetKey{group, topic, id}}] = true
	})
	t.restored.Store(r)
}

// RewindRestored is Rewind for those consumers. A group without a committed offset may be broadcasting, so each of its connections counts.
func (t *Table) RewindRestored(group, topic string, queueID int32, offset int64, connection uint64) (int64, bool) {
	r := t.restored.Load()
	if r == nil || offset < 0 {
		return 0, false
	}
	if t.now().After(r.until) {
		t.restored.CompareAndSwap(r, nil)
		return 0, false
	}
	whole, committed := puller{resetKey: resetKey{group, topic, queueID}}, t.Query(group, topic, queueID)
	who := whole
	if committed < 0 {
		who.connection = connection + 1
	}
	r.mu.Lock()
	passes := r.checked[who] || len(r.checked) >= pullersMax
	r.mu.Unlock()
	if passes {
		return 0, false
	}
	if end, ok := r.end(topic, queueID); ok && offset > end {
		return t.rewindTo(group, topic, queueID, end), true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checked[who], r.checked[whole] = true, true
	return 0, false
}

// rememberRestored stores the restored end for a group that commits before its first pull. The next master finds its offset, and would
// otherwise take it as compared.
func (t *Table) rememberRestored(key resetKey) {
	r := t.restored.Load()
	if r == nil || t.now().After(r.until) {
		return
	}
	r.mu.Lock()
	compared := r.checked[puller{resetKey: key}]
	r.mu.Unlock()
	if compared {
		return
	}
	end, ok := r.end(key.topic, key.queueID)
	if !ok {
		return
	}
	t.expireRewinds()
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, known := t.rewinds[key]; known || len(t.rewinds) >= pullersMax {
		return
	}
	if t.rewinds == nil {
		t.rewinds = map[resetKey]int64{}
	}
	if t.rewinds[key] = end; r.until.After(t.rewindsExpire) {
		t.rewindsExpire = r.until
	}
	t.rewinding.Store(true)
}

// passRestored accepts every later position of a group in a queue.
func (t *Table) passRestored(key resetKey) {
	if r := t.restored.Load(); r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.checked[puller{resetKey: key}] = true
	}
}

// Package offset holds consumer progress, its persistence (config/consumerOffset.json) and the requests about offsets.
package offset

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/broker/internal/rewind"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/protocol"
)

// Limits of the table.
const (
	queueIDMax = 1 << 16 // queue ids beyond are refused: the table is indexed by them
	// sparseQueuesMax bounds the ids of queues that do not exist, for which clients may still commit an offset.
	sparseQueuesMax = 1024
	unset           = int64(-1)
	// movedBackMax is how many messages a commit may take a group back before it is reported and counted (CASES 94).
	movedBackMax = 1000
)

// Table is safe for concurrent use; queries and commits of known queues do not allocate.
type Table struct {
	files Files
	now   func() time.Time
	step  int64 // consumerOffsetUpdateVersionStep

	mu       sync.RWMutex
	progress map[string]map[string]*progress // topic → group
	resets   map[resetKey]int64

	rewinds   map[resetKey]int64 // see ExpectRewinds
	rewinding atomic.Bool        // false if rewinds is empty
	roster    *rewind.Roster
	copied    atomic.Bool                   // see Copied
	checked   atomic.Bool                   // see Checked
	tail      atomic.Pointer[rewind.Tail]   // see RecoveredTail
	losses    atomic.Pointer[[]rewind.Loss] // see NoteLoss

	resent resentRanges

	changes   atomic.Int64 // commits since start; every step-th one bumps the data version
	persisted atomic.Int64 // changes at the last Persist
	removals  atomic.Int64
	farBack   atomic.Int64 // commits that moved a group back by more than movedBackMax
	version   atomic.Pointer[protocol.DataVersion]
	saving    lifecycle.SlowMutex        // one Persist at a time
	missing   bool                       // written by Load alone
	foreign   map[string]map[int32]int64 // entries of the file whose key is not topic@group; kept as RocketMQ does
}

// Files is where the table persists (store.Store).
type Files interface {
	ReadConfigFile(name string) ([]byte, error)
	WriteConfigFile(name string, content []byte) error
}

type resetKey struct {
	group, topic string
	queueID      int32
}

// progress is one group's progress on one topic. Slices grow by copy under the table's lock; values are atomic.
type progress struct {
	committed atomic.Pointer[[]*queue]
}

// queue is the progress on one queue.
type queue struct{ committed, pulled atomic.Int64 }

// NewTable makes an empty table. versionStep is consumerOffsetUpdateVersionStep, at least 1.
func NewTable(files Files, versionStep int64, now func() time.Time) *Table {
	t := &Table{
		files: files, now: now, step: max(versionStep, 1),
		progress: map[string]map[string]*progress{}, resets: map[resetKey]int64{}, rewinds: map[resetKey]int64{},
		foreign: map[string]map[int32]int64{},
	}
	t.roster = rewind.NewRoster(now, func() { t.changes.Add(1) })
	t.version.Store(&protocol.DataVersion{Timestamp: now().UnixMilli()})
	return t
}

// find returns the queue's progress, or nil.
func (t *Table) find(group, topic string, queueID int32) *queue {
	t.mu.RLock()
	p := t.progress[topic][group]
	t.mu.RUnlock()
	return p.at(queueID)
}

func (p *progress) at(queueID int32) *queue {
	if p == nil || queueID < 0 {
		return nil
	}
	queues := p.committed.Load()
	if queues == nil || int(queueID) >= len(*queues) {
		return nil
	}
	return (*queues)[queueID]
}

// make returns the queue's progress, adding it if it is new; nil for a queue id out of bounds.
func (t *Table) make(group, topic string, queueID int32) *queue {
	if q := t.find(group, topic, queueID); q != nil {
		return q
	}
	if queueID < 0 || queueID >= queueIDMax {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	groups := t.progress[topic]
	if groups == nil {
		groups = map[string]*progress{}
		t.progress[topic] = groups
	}
	p := groups[group]
	if p == nil {
		p = &progress{}
		groups[group] = p
	}
	if q := p.at(queueID); q != nil {
		return q
	}
	var queues []*queue
	if old := p.committed.Load(); old != nil {
		queues = slices.Clone(*old)
	}
	for int(queueID) >= len(queues) {
		queues = append(queues, nil)
	}
	q := &queue{}
	q.committed.Store(unset)
	q.pulled.Store(unset)
	queues[queueID] = q
	p.committed.Store(&queues)
	return q
}

// Query returns the committed offset, or −1.
func (t *Table) Query(group, topic string, queueID int32) int64 {
	if q := t.find(group, topic, queueID); q != nil {
		return q.committed.Load()
	}
	return unset
}

// Pulled returns the next offset of the group's last pull, or −1.
func (t *Table) Pulled(group, topic string, queueID int32) int64 {
	if q := t.find(group, topic, queueID); q != nil {
		return q.pulled.Load()
	}
	return unset
}

// Commit stores what a client says it has consumed. An offset below 0 or a queue id out of bounds is ignored. When it takes
// the group back by more messages than a rebalance explains, that is counted, and returned for a log line; else it is 0.
func (t *Table) Commit(group, topic string, queueID int32, offset int64) (movedBack int64) {
	if movedBack = t.set(group, topic, queueID, offset); movedBack <= movedBackMax {
		return 0
	}
	t.farBack.Add(1)
	return movedBack
}

// FarBack is how many commits since the start have taken a group far back, which no reset explains (CASES 94).
func (t *Table) FarBack() int64 { return t.farBack.Load() }

// set stores an offset and returns by how much the group moved back, 0 when it did not.
func (t *Table) set(group, topic string, queueID int32, offset int64) (movedBack int64) {
	if offset < 0 {
		return 0
	}
	q := t.make(group, topic, queueID)
	if q == nil {
		return 0
	}
	old := q.committed.Swap(offset)
	if n := t.changes.Add(1); n%t.step == 0 {
		t.bumpVersion()
	}
	return max(0, old-offset)
}

// CommitPull stores the pull position (in memory only).
func (t *Table) CommitPull(group, topic string, queueID int32, offset int64) {
	if offset < 0 {
		return
	}
	if q := t.make(group, topic, queueID); q != nil {
		q.pulled.Store(offset)
	}
}

// MergeMax raises the committed offset to offset if that is greater: progress learnt from another broker never moves a
// group back, whatever the age of either side (I17, I18).
func (t *Table) MergeMax(group, topic string, queueID int32, offset int64) {
	q := t.make(group, topic, queueID)
	if q == nil {
		return
	}
	for old := q.committed.Load(); offset > old; old = q.committed.Load() {
		if q.committed.CompareAndSwap(old, offset) {
			t.changes.Add(1)
			return
		}
	}
}

// Cut takes everybody who is beyond end back to it: the queue is going to end there, and other messages may follow.
func (t *Table) Cut(topic string, queueID int32, end int64) {
	if t.resent.truncate(topic, queueID, end) {
		t.changes.Add(1)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for group, p := range t.progress[topic] {
		key := resetKey{group, topic, queueID}
		if t.resets[key] > end {
			t.resets[key] = end
		}
		if t.rewinds[key] > end {
			t.rewinds[key] = end
			t.changes.Add(1)
		}
		q := p.at(queueID)
		if q == nil {
			continue
		}
		if q.pulled.Load() > end {
			q.pulled.Store(end)
		}
		if q.committed.Load() > end {
			q.committed.Store(end)
			t.changes.Add(1)
		}
	}
}

// SetReset makes offset the target of the group's next pull of that queue and its committed offset (PROTOCOL §3.6).
func (t *Table) SetReset(group, topic string, queueID int32, offset int64) {
	t.mu.Lock()
	t.resets[resetKey{group, topic, queueID}] = offset // first: it holds off commits
	t.mu.Unlock()
	t.roster.ReplaceEnd(rewind.Reader{Topic: topic, Group: group}, queueID, offset)
	t.forgetStoredEnd(group, topic, queueID) // the pull that takes the reset starts the check of the other members
	t.set(group, topic, queueID, offset)
}

// PendingReset reports whether a server-side reset waits for the group's next pull.
func (t *Table) PendingReset(group, topic string, queueID int32) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	_, ok := t.resets[resetKey{group, topic, queueID}]
	return ok
}

// TakeReset returns and forgets a server-side reset target, or −1, false.
func (t *Table) TakeReset(group, topic string, queueID int32) (int64, bool) {
	key := resetKey{group, topic, queueID}
	t.mu.RLock()
	pending := len(t.resets) > 0
	t.mu.RUnlock()
	if !pending {
		return unset, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	offset, ok := t.resets[key]
	if !ok {
		return unset, false
	}
	delete(t.resets, key)
	t.changes.Add(1)
	return offset, true
}

// AllGroups lists the groups that have committed progress on any topic, sorted.
func (t *Table) AllGroups() []string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	seen := map[string]bool{}
	for _, groups := range t.progress {
		for g, p := range groups {
			if !seen[g] && len(p.offsets()) > 0 {
				seen[g] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(seen))
}

// Groups lists groups with committed progress on a topic, sorted.
func (t *Table) Groups(topic string) []string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	var groups []string
	for g, p := range t.progress[topic] {
		if len(p.offsets()) > 0 {
			groups = append(groups, g)
		}
	}
	slices.Sort(groups)
	return groups
}

// Topics lists the topics on which a group has committed progress, sorted.
func (t *Table) Topics(group string) []string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	var topics []string
	for topic, groups := range t.progress {
		if p := groups[group]; p != nil && len(p.offsets()) > 0 {
			topics = append(topics, topic)
		}
	}
	slices.Sort(topics)
	return topics
}

// Offsets returns a group's committed offsets on a topic by queue id.
func (t *Table) Offsets(group, topic string) map[int32]int64 {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.progress[topic][group].offsets()
}

func (p *progress) offsets() map[int32]int64 {
	found := map[int32]int64{}
	if p == nil {
		return found
	}
	if queues := p.committed.Load(); queues != nil {
		for id, q := range *queues {
			if q != nil && q.committed.Load() >= 0 {
				found[int32(id)] = q.committed.Load()
			}
		}
	}
	return found
}

// RemoveTopic forgets all progress on a topic and its lite topics, pending resets included. Their consumers start at 0 if it is created again.
func (t *Table) RemoveTopic(topic string) { t.RemoveTopics([]string{topic}) }

// RemoveTopics is RemoveTopic for several topics. It reports whether they have any known consumer.
func (t *Table) RemoveTopics(all []string) (read bool) {
	topics := rewind.TopicsOf(all...)
	for _, topic := range all {
		t.resent.removeTopic(topic)
	}
	t.removals.Add(1)
	read = t.enterReaders(topics)
	t.roster.TopicsDeleted(topics)
	t.mu.Lock()
	defer t.mu.Unlock()
	before := len(t.progress)
	maps.DeleteFunc(t.progress, func(topic string, _ map[string]*progress) bool { return topics.Has(topic) })
	if len(t.progress) < before {
		maps.DeleteFunc(t.resets, func(k resetKey, _ int64) bool { return topics.Has(k.topic) })
		maps.DeleteFunc(t.rewinds, func(k resetKey, _ int64) bool { return topics.Has(k.topic) })
		t.changes.Add(1)
	}
	return read
}

// RemoveGroup forgets all progress of a group, pending resets included.
func (t *Table) RemoveGroup(group string) {
	online := t.roster.GroupDeleted(group)
	t.removals.Add(1)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, groups := range t.progress {
		delete(groups, group)
	}
	maps.DeleteFunc(t.resets, func(k resetKey, _ int64) bool { return k.group == group })
	maps.DeleteFunc(t.rewinds, func(k resetKey, _ int64) bool { return k.group == group && !online })
	t.changes.Add(1)
}

// Removals counts the calls of RemoveTopic and RemoveGroup. Offsets fetched from the master before one of them are obsolete.
func (t *Table) Removals() int64 { return t.removals.Load() }

func (t *Table) bumpVersion() {
	old := t.version.Load()
	t.version.Store(&protocol.DataVersion{Counter: old.Counter + 1, StateVersion: old.StateVersion, Timestamp: t.now().UnixMilli()})
}

// overwrite stores an offset that supersedes a pending reset.
func (t *Table) overwrite(group, topic string, queueID int32, offset int64) {
	t.TakeReset(group, topic, queueID)
	t.redirectRewind(group, topic, queueID, offset)
	t.set(group, topic, queueID, offset)
}

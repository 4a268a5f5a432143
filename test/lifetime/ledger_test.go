package lifetime

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/message"
)

// copies is how often a message may be stored in its topic.
type copies int

const (
	once              copies = iota
	onceUnlessExpired        // the record that prevents a second copy may have been deleted
	atLeastOnce
)

// entry is what the test knows about one message. The ledger's mutex guards it.
type entry struct {
	id, topic string
	sent      time.Time // when its first send began
	acked     time.Time // zero while no group is owed it
	logOffset int64     // of the acknowledged record
	copies    copies

	due   time.Time // the earliest delivery of a scheduled message
	dueBy time.Time // when it is due at the latest
	timer bool      // retention must not take it while it is pending
	held  bool      // the same, unless deletion is forced

	skew time.Duration // the most that two clocks differed by while it was pending

	void    string // why it must never be delivered
	deleted bool   // with its topic, or by a full purge; a deposed master may still serve it
	purged  bool   // by its time, which does not hide a later retry
	excuse  string // the operation that may have removed it
	tallied bool   // an audit has counted it

	// The archive's retention may have ended for it, or for its copy in a retry topic.
	expirable, retryExpirable bool
	sentBack                  bool // its retry waits in a delay level

	rewound []string       // the groups that were reset since it was sent
	stored  map[int64]bool // the CommitLog offsets at which consumers found it
}

func (e *entry) String() string {
	return fmt.Sprintf("%s (topic %s, sent at %s, CommitLog offset %d)", e.id, e.topic, clock(e.sent), e.logOffset)
}

// hasEarlierCopy reports whether consumers have found the record of an attempt before the acknowledged one.
func (e *entry) hasEarlierCopy() bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(e.stored)), func(offset int64) bool { return offset < e.logOffset })
}

// slot is a position in a queue.
type slot struct {
	topic  string
	queue  int32
	offset int64
}

// suspicion is a violation unless retention has deleted the log from offset on.
type suspicion struct {
	offset int64
	entry  *entry // if not nil, the archive must not have this message either
	forced bool   // only forced deletion excuses it
	violation
}

// ledger records what was acknowledged and what each consumer group has consumed.
type ledger struct {
	idPrefix string
	violate  func(rule, format string, args ...any)

	mu          sync.Mutex
	entries     []*entry
	byID        map[string]*entry
	slots       map[slot]*entry
	consumed    map[string]map[*entry]bool // by consumer group; false after a rewind
	subscribed  []string                   // the groups that an audit waits for
	rewinding   []string                   // the groups with an unconfirmed rewind, which may take effect until the next audit ends
	suspicions  []suspicion
	retained    int64         // the highest CommitLog offset at which any member's log has begun
	archived    bool          // whether messages outlast the local log
	expiring    int           // how many brokers may have a default retention of 0
	forcedEnd   int64         // the highest CommitLog offset up to which a member has deleted its log while its disk was full
	fullDisks   int           // how many members may be raising forcedEnd now
	skew        time.Duration // the most that two clocks have ever differed by
	wrongClocks int           // how many clock steps are in effect
	skewEnds    time.Time     // when the timestamps of the last wrong clock have passed
	auditing    time.Time     // when the current audit began; zero between audits
}

func newLedger(idPrefix string, violate func(rule, format string, args ...any)) *ledger {
	return &ledger{idPrefix: idPrefix, violate: violate, byID: map[string]*entry{}, slots: map[slot]*entry{}, consumed: map[string]map[*entry]bool{}}
}

// update runs change under the ledger's mutex.
func (l *ledger) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

// add records a message that is about to be sent.
func (l *ledger) add(topic string) *entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := &entry{id: fmt.Sprint(l.idPrefix, len(l.entries)), topic: topic, sent: time.Now(), stored: map[int64]bool{}, rewound: slices.Clone(l.rewinding)}
	if l.wrongClocks > 0 || e.sent.Before(l.skewEnds) {
		e.skew = l.skew
	}
	l.entries, l.byID[e.id] = append(l.entries, e), e
	return e
}

// beginSkew marks the messages that are pending, and those that are sent until end is called, as exposed to clocks that differ.
func (l *ledger) beginSkew(skew time.Duration) (end func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.skew, l.wrongClocks = max(l.skew, skew), l.wrongClocks+1
	for _, e := range l.entries {
		if len(e.stored) == 0 && (e.timer || e.held || e.acked.IsZero()) || time.Since(e.dueBy) < skew {
			e.skew = l.skew
		}
	}
	return func() { l.update(func() { l.wrongClocks, l.skewEnds = l.wrongClocks-1, time.Now().Add(skew) }) }
}

// subscribe makes audits wait until a group has consumed every message.
func (l *ledger) subscribe(group string) {
	l.update(func() { l.subscribed = append(l.subscribed, group) })
}

func (l *ledger) isSubscribed(group string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Contains(l.subscribed, group)
}

func (l *ledger) acknowledge(e *entry, logOffset int64) {
	l.update(func() { e.acked, e.logOffset = time.Now(), logOffset })
}

// forbid records that a message was refused, recalled or rolled back.
func (l *ledger) forbid(e *entry, why string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e.void = why; len(e.stored) > 0 {
		l.violate("a cancelled or refused message is never delivered", "%s was %s", e, why)
	}
}

// occupy records a message's position. The queues of churnTopic restart when it is deleted.
func (l *ledger) occupy(e *entry, at slot) {
	if other := l.slots[at]; other != nil && other != e && at.topic != churnTopic {
		l.violate("a queue's offsets never restart", "%s and %s both have offset %d of queue %d", other, e, at.offset, at.queue)
	}
	l.slots[at] = e
}

// receive checks a delivery, and returns its message or nil.
func (l *ledger) receive(group string, r *message.Record) *entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	id, _, _ := bytes.Cut(r.Body, []byte(" "))
	e := l.byID[string(id)]
	switch {
	case e == nil:
		l.violate("only sent messages are delivered", "%s received %q", group, id)
		return nil
	case e.void != "":
		l.violate("a cancelled or refused message is never delivered", "%s received %s, which was %s", group, e, e.void)
	case e.deleted && !l.auditing.IsZero():
		l.violate("a deletion stays in effect", "%s received %s", group, e)
	case l.keepsTime(e) && time.Now().Add(e.skew).Before(e.due):
		l.violate("a scheduled message is never early", "%s received %s, due at %s", group, e, clock(e.due))
	}
	if string(r.Topic) != e.topic || r.ReconsumeTimes > 0 || r.Properties.Get(message.PopCheckpoint) != "" { // a retry
		return e
	}
	if e.purged && !l.auditing.IsZero() {
		l.violate("a purge stays in effect", "%s received %s", group, e)
	}
	l.occupy(e, slot{e.topic, r.QueueID, r.QueueOffset})
	if !e.stored[r.PhysicalOffset] && len(e.stored) > 0 {
		const rule = "a message is stored once"
		detail := fmt.Sprintf("%s is at %d and at %v", e, r.PhysicalOffset, e.stored)
		if e.copies == once {
			l.violate(rule, "%s", detail)
		} else if e.copies == onceUnlessExpired && e.skew == 0 {
			l.suspicions = append(l.suspicions, suspicion{offset: l.guardOffset(e), violation: violation{rule, detail}})
		}
	}
	e.stored[r.PhysicalOffset] = true
	return e
}

// consume records that a group has finished with a message.
func (l *ledger) consume(group string, e *entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.consumed[group] == nil {
		l.consumed[group] = map[*entry]bool{}
	}
	l.consumed[group][e] = true
}

func (l *ledger) hasConsumed(group string, e *entry) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.consumed[group][e]
}

// rewind records that a group may receive a topic's messages again, or, if the operation was confirmed, that it must.
func (l *ledger) rewind(group, topic string, confirmed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !confirmed {
		l.rewinding = append(l.rewinding, group)
	}
	for _, e := range l.entries {
		if e.topic != topic {
			continue
		}
		if e.rewound = append(e.rewound, group); confirmed && l.consumed[group][e] {
			l.consumed[group][e] = false
		}
	}
}

// excuseRewinds records that the confirmed rewinds may have been lost.
func (l *ledger) excuseRewinds() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, consumed := range l.consumed {
		for e := range consumed {
			consumed[e] = true
		}
	}
}

// deliveredOnce reports whether a group has no reason to receive a message again after it has finished with it.
func (l *ledger) deliveredOnce(group string, e *entry) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return e.copies == once && !slices.Contains(e.rewound, group)
}

// suspect reports a violation at the next audit, unless retention has deleted the message by then.
func (l *ledger) suspect(e *entry, rule, detail string) {
	l.update(func() {
		l.suspicions = append(l.suspicions, suspicion{offset: l.lowestOffset(e), entry: e, violation: violation{rule, detail}})
	})
}

// violateUnlessForced excuses a message that forced deletion has taken from one member, with its POP state, while another kept it.
func (l *ledger) violateUnlessForced(e *entry, rule, detail string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mayBeForced(e.logOffset) {
		l.suspicions = append(l.suspicions, suspicion{offset: e.logOffset, forced: true, violation: violation{rule, detail}})
	} else {
		l.violate(rule, "%s", detail)
	}
}

// mayBeForced reports whether forced deletion has taken the record at an offset from a member, or may have since the test last looked.
func (l *ledger) mayBeForced(offset int64) bool { return offset < l.forcedEnd || l.fullDisks > 0 }

// forcedOut reports whether forced deletion may have taken a message from a system topic before its delivery.
func (l *ledger) forcedOut(e *entry) bool {
	return e.held && e.logOffset < l.forcedEnd && len(e.stored) == 0
}

// keepsTime is false for a delay level while clocks differ: as in RocketMQ, a message that has more time left than its level's delay
// is delivered at once.
func (l *ledger) keepsTime(e *entry) bool { return e.timer || e.skew == 0 }

// endAt is a CommitLog offset that the log had reached at t.
func (l *ledger) endAt(t time.Time) (offset int64) {
	for _, e := range l.entries {
		if !e.acked.IsZero() && e.acked.Before(t) {
			offset = max(offset, e.logOffset)
		}
	}
	return offset
}

// guardOffset bounds the records whose deletion allows a second copy. For a delay level, they include the messages that waited
// before it: a successor that still has one of them resumes there.
func (l *ledger) guardOffset(e *entry) int64 {
	if e.held && !e.due.IsZero() {
		if earlier := l.endAt(e.sent.Add(-e.due.Sub(e.sent))); l.mayBeForced(earlier) {
			return earlier
		}
	}
	return l.endAt(e.sent)
}

// lowestOffset bounds the record whose deletion would lose a message. For a scheduled message or a transaction, that is its
// delivery, which comes after everything that was acknowledged before it was due or decided.
func (l *ledger) lowestOffset(e *entry) int64 {
	switch {
	case !e.timer && !e.held || l.forcedOut(e):
		return e.logOffset
	case e.due.IsZero():
		return max(e.logOffset, l.endAt(e.acked))
	case !l.keepsTime(e):
		return e.logOffset
	}
	return max(e.logOffset, l.endAt(e.due.Add(-e.skew)))
}

// inArchive reports whether a message outlasts the local log. Forced deletion may take it from a system topic, which is not archived.
func (l *ledger) inArchive(e *entry) bool {
	return l.archived && l.expiring == 0 && !e.expirable && !l.forcedOut(e)
}

// mayLoseRetry reports whether a group may lose a message that its topic still has, because it waits for a copy.
func (l *ledger) mayLoseRetry(group string, e *entry) bool {
	return group == runningGroup && e.sentBack && (e.retryExpirable || e.logOffset < l.forcedEnd) || group == popGroup && e.retryExpirable
}

// firstKept returns a selected message that must be readable, or nil. selected runs under the ledger's mutex.
func (l *ledger) firstKept(selected func(*entry) bool) *entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		if !e.acked.IsZero() && e.excuse == "" && selected(e) && (l.lowestOffset(e) >= l.retained || l.inArchive(e)) {
			return e
		}
	}
	return nil
}

// truncate records that a disaster has lost the CommitLog from an offset on, and that other messages will take those places.
func (l *ledger) truncate(end int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.slots, func(_ slot, e *entry) bool { return e.logOffset >= end })
	for _, e := range l.entries {
		if e.logOffset >= end {
			e.acked, e.logOffset, e.void = time.Time{}, 0, "lost in a disaster"
		}
	}
}

// owed describes the messages that were due when the audit began and that a group has not consumed.
func (l *ledger) owed() []string {
	return l.unconsumed(l.isDue)
}

// isDue selects the messages of the current audit. The consumer of keyedTopic stays behind until the last one, so that pauses have
// a backlog to wait for.
func (l *ledger) isDue(e *entry) bool {
	return !e.dueBy.After(l.auditing) && (e.topic != keyedTopic || slices.Contains(l.subscribed, awayGroup))
}

// groupsOwed lists the consumer groups that must receive a message, unless it is excused.
func (l *ledger) groupsOwed(e *entry) []string {
	switch {
	case e.acked.IsZero() || e.topic == fillerTopic || e.void != "" || e.excuse == ownRules:
		return nil
	case e.topic == keyedTopic:
		return []string{keyedGroup}
	}
	return l.subscribed
}

// excuseFor returns why a group may miss a message, or "".
func (l *ledger) excuseFor(group string, e *entry) string {
	switch {
	case e.excuse != "":
		return e.excuse
	case l.lowestOffset(e) >= l.retained || l.inArchive(e) && !l.mayLoseRetry(group, e):
		return ""
	case l.inArchive(e):
		return retryExpired
	case l.forcedOut(e):
		return forcedWhilePending
	case l.archived:
		return archiveExpired
	}
	return logExpired
}

// unconsumed describes the selected messages that a group has yet to consume. selected runs under the ledger's mutex.
func (l *ledger) unconsumed(selected func(*entry) bool) (owed []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		for _, group := range l.groupsOwed(e) {
			if !l.consumed[group][e] && selected(e) && l.excuseFor(group, e) == "" {
				owed = append(owed, fmt.Sprintf("%s never reached %s; the log begins at %d", e, group, l.retained))
			}
		}
	}
	return owed
}

func (l *ledger) isAcknowledged(e *entry) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !e.acked.IsZero()
}

func (l *ledger) lastDue() (last time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		if e.dueBy.After(last) {
			last = e.dueBy
		}
	}
	return last
}

func (l *ledger) beginAudit() { l.update(func() { l.auditing = time.Now() }) }

func (l *ledger) inAudit() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.auditing.IsZero()
}

func (l *ledger) endAudit() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.suspicions {
		if s.offset >= l.retained || s.forced && s.offset >= l.forcedEnd || s.entry != nil && l.inArchive(s.entry) {
			l.violate(s.rule, "%s", s.detail)
		}
	}
	l.suspicions, l.rewinding, l.auditing = nil, nil, time.Time{}
}

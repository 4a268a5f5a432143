package lifetime

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/test/cluster"
)

// The rules of a filling disk. No layout writes cleanFileForciblyEnable or a disk ratio. The filler is the trace topic, which nobody reads.

const (
	refusalRule = "sends are refused for the disk only while messages are unread"

	deletedYoung = "a file that has been read is deleted before it expires"
)

// clockStep is a period that age has skipped.
type clockStep struct {
	at time.Time
	by time.Duration
}

// mayHaveExpired is true for every message whose file has expired, and for some that are older than the rest of their file.
func (o *ordinary) mayHaveExpired(e *entry) bool {
	age := time.Since(e.sent)
	for _, step := range o.steps {
		if !step.at.Before(e.sent) {
			age += step.by
		}
	}
	return age >= retentionTime
}

// first returns an acknowledged message that nothing excuses.
func (l *ledger) first(selected func(*entry) bool) *entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		if !e.acked.IsZero() && e.excuse == "" && e.void == "" && selected(e) {
			return e
		}
	}
	return nil
}

func (o *ordinary) takeTurn() (end func()) {
	o.turn <- struct{}{}
	return func() { <-o.turn }
}

func (c *consumer) reach(topic string, queue int32, offset int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := slot{topic: topic, queue: queue}
	c.reached[at] = max(c.reached[at], offset)
}

// reachUnlessAnswered precedes a pull, whose response may be lost after the broker has recorded it.
func (c *consumer) reachUnlessAnswered(topic string, queue int32, most int64) (answered func(next int64)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := slot{topic: topic, queue: queue}
	before := c.reached[at]
	c.reached[at] = max(before, most)
	return func(next int64) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.reached[at] = max(before, next)
	}
}

// introduceConsumers makes every member know every consumer, because no broker can keep messages for one that has yet to start.
func (o *ordinary) introduceConsumers() {
	if err := o.readEverything(""); err != nil {
		o.violate(deliveryRule, "%v", err)
	}
	o.pass(saveTime)
}

// checkDeletion requires that every pull consumer has passed the unexpired messages before the start of a member's log.
// A timer's record is not its delivery, and a recreated topic reuses its offsets.
func (o *ordinary) checkDeletion(n *cluster.Node, begin int64) {
	before := o.begins[n]
	if o.begins[n] = begin; begin <= before {
		return
	}
	young := map[slot]*entry{}
	o.ledger.update(func() { young = maps.Clone(o.ledger.slots) })
	maps.DeleteFunc(young, func(at slot, e *entry) bool {
		var deleted bool
		o.ledger.update(func() {
			deleted = !e.acked.IsZero() && !e.timer && e.logOffset < begin && e.logOffset >= before && len(e.stored) <= 1
		})
		return !deleted || at.topic == churnTopic || at.topic == fillerTopic || o.mayHaveExpired(e)
	})
	for at, e := range young {
		o.count(deletedYoung)
		for _, c := range o.consumers {
			c.mu.Lock()
			reached := c.reached[slot{topic: at.topic, queue: at.queue}]
			c.mu.Unlock()
			if reached <= at.offset {
				o.violate(unreadRule, "%s has deleted %s at offset %d of its queue, and %s has read up to %d", n, e, at.offset, c.id, reached)
			}
		}
	}
}

// checkPopped follows the last delivery. It is for POP what checkDeletion is for pulls.
func (o *ordinary) checkPopped() {
	for _, p := range o.poppers {
		lost := o.ledger.first(func(e *entry) bool {
			return e.topic != fillerTopic && e.topic != churnTopic && !o.ledger.consumed[p.group][e] && !o.mayHaveExpired(e)
		})
		if lost != nil && !o.failed() {
			o.violate(unreadRule, "%s never reached %s", lost, p.group)
		}
	}
}

// readEverything lets the consumers catch up, except one if its id is given, and deletes the groups that will not return.
func (o *ordinary) readEverything(except string) (err error) {
	defer o.takeTurn()()
	o.findMaster()
	o.abandoned = slices.DeleteFunc(o.abandoned, func(group string) bool {
		_, failure := o.call(o.master(), &protocol.DeleteSubscriptionGroupRequest{GroupName: group, CleanOffset: true}, nil, nil)
		err = errors.Join(err, failure)
		return failure == nil
	})
	for _, c := range append(slices.Clip(o.consumers), o.auditor) {
		if c.id == except {
			continue
		}
		_, failure := c.catchUp()
		if err = errors.Join(err, failure); failure != nil || !c.commits {
			continue
		}
		for at := range c.queues {
			c.commit(at.topic, at.queue)
		}
	}
	for _, p := range o.poppers {
		for topic := range consumedTopics {
			if p.group != except {
				err = errors.Join(err, o.popTopic(p, topic))
			}
		}
	}
	return err
}

// freeDisks requires that deletion by size keeps every disk below its limit once the consumers have caught up, and that no send was
// refused meanwhile. Until a disk gets there, they lag as they like.
func (o *ordinary) freeDisks() bool {
	full := func(n *cluster.Node) bool { // an outdated static replica keeps its timers until the operator empties it
		return o.smallDisks && n.Running() && o.usedRatio(n) > forcedRatio && (o.controlled || !o.outdated(n))
	}
	free := func() bool { return o.failed() || !slices.ContainsFunc(o.members, full) }
	var err error
	if !o.await(2*time.Second, free) { // each kind of consumer must hold a file back by itself
		ids := []string{o.poppers[1].group}
		for _, c := range o.consumers {
			ids = append(ids, c.id)
		}
		err = o.readEverything(pick(o.setup, ids...))
	}
	for deadline := time.Now().Add(recoveryTime); !o.await(saveTime/2, free); err = o.readEverything("") {
		if time.Now().After(deadline) {
			n := o.members[slices.IndexFunc(o.members, full)]
			runtime, _ := o.admin.Runtime(o.Context(), n.Addr()) // only for the message
			rule := refusalRule
			if err != nil { // the disk is right to keep what the consumers cannot read
				rule = deliveryRule
			}
			o.violate(rule, "the disk of %s stays %.0f%% full: %s; consumers: %s", n, 100*o.usedRatio(n), runtime["retentionBlockedReason"], result(err))
		}
	}
	// A group that starts at the first offset and leaves has unread messages until readEverything deletes it.
	if refusal := o.diskRefusal.Swap(nil); refusal != nil && !strings.Contains(refusal.Remark, "consumer group "+newGroupPrefix) && !o.failed() {
		o.violate(refusalRule, "%v", refusal)
	}
	return !o.failed()
}

// fillWithBacklog stops the consumers until sends are refused. The refusal must name one, and end when they have caught up.
func (o *ordinary) fillWithBacklog(*rand.Rand) bool {
	o.mayElect = true // each master hands over to a member with more room
	// One whose disk is full is replaced like a crashed one, without a last copy of the offsets.
	o.mu.Lock()
	crash := len(o.crashes)
	o.crashes = append(o.crashes, period{time.Now(), time.Now().Add(time.Hour)})
	o.mu.Unlock()
	defer func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.crashes[crash].until = time.Now()
	}()
	named := func() bool {
		refusal := o.diskRefusal.Load()
		return refusal != nil && strings.Contains(refusal.Remark, "has not consumed")
	}
	for range diskBytes / logFileBytes {
		if o.fill(1, busyTopic, nil); o.await(3*time.Second, named) {
			break
		}
	}
	if !named() {
		o.violate(unreadRule, "a backlog of the disk's size has caused no refusal that names a consumer: %v", o.diskRefusal.Load())
	}
	o.diskRefusal.Store(nil)
	if o.freeDisks() && !o.await(serviceTime, func() bool { return o.send(o.master(), o.ledger.add(busyTopic)) == nil }) {
		o.violate("writes resume", "after the backlog: %v", o.diskRefusal.Load())
	}
	o.diskRefusal.Store(nil)
	return true
}

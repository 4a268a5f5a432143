package lifetime

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/ha/group"
	"github.com/quorate/quorate/internal/observe/condition"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/test/cluster"
)

const (
	positionRule = "no consumer is moved without a reason"
	repeatRule   = "a committed message is not repeated"
	deliveryRule = "retained messages and due timers are delivered within 15 s"
	setAsideRule = "a store is set aside only after an absence beyond the retention"
	rejoinRule   = "every member returns by itself"
	electionRule = "no election happens without an event"
	healthRule   = "health reports only what is true"

	// serviceTime is how long after the end of an event consumers may have to wait.
	serviceTime = 15 * time.Second
	// handOversMax is how many hand-overs for a full disk one event may cause: one for each other member. A member that
	// still has expired files may take over once more, because deleting them gives it room again.
	handOversMax = 2
)

// What the checks must have met.
const (
	passedExpired  = "a consumer is moved past expired messages"
	movedRecreated = "a known consumer continues at the start of a recreated topic"
	readAfterSeek  = "a seek is followed"
	keptCommit     = "a committed offset is compared"
	startedAtEnd   = "a new group starts at the end"
	firedTimer     = "a due timer is delivered"
	shortMaster    = "consumers are served by a master with a shorter log than another member's"
	rejoined       = "a member rejoins after an absence beyond the retention"
	trueDiskFault  = "health reports a full disk"
)

// declareEffects lists what the checks can meet in this layout.
func (o *ordinary) declareEffects() {
	for _, kind := range []string{passedExpired, movedRecreated, readAfterSeek, keptCommit, startedAtEnd, firedTimer} {
		o.effect(kind)
	}
	if o.smallDisks {
		o.effect(trueDiskFault)
		o.effect(deletedYoung)
	}
	if o.smallDisks && o.size > 1 {
		o.effect(shortMaster)
	}
	if o.controlled && o.survivesCrash() {
		o.effect(rejoined)
	}
}

// checkEvent follows the end of an event.
func (o *ordinary) checkEvent(r *rand.Rand) {
	o.checkDelivery(pick(r, o.consumers...))
	if o.freeDisks() && o.awaitMembers() && o.freeDisks() { // a member that returns fills its disk only while it catches up
		o.checkHealth()
		o.checkElections()
	}
}

// checkEnd lets every timer become due, and every consumer catch up.
func (o *ordinary) checkEnd() {
	if o.failed() {
		return
	}
	o.notef("step after the last: all consumers catch up")
	o.ledger.subscribe(o.poppers[1].group)
	o.checkDelivery(o.consumers...)
	o.age(max(time.Until(o.ledger.lastDue()), 0))
	o.checkDelivery()
	o.checkElections()
	o.checkPopped()
}

// checkDelivery requires that a reader from offset 0 receives all that the master retains, that POP has delivered it, and that some
// other consumers reach the ends of their queues.
func (o *ordinary) checkDelivery(others ...*consumer) {
	if o.failed() {
		return
	}
	o.ledger.beginAudit()
	var err error
	served := o.await(serviceTime, func() bool {
		err = errors.Join(o.readAll(), o.popAll())
		for _, c := range others {
			_, failure := c.catchUp()
			err = errors.Join(err, failure)
		}
		return err == nil || o.failed()
	})
	if !served {
		o.violate(deliveryRule, "%v", err)
	}
	if slices.ContainsFunc(o.members, func(n *cluster.Node) bool { return logBegin(n) < logBegin(o.lastMaster) }) {
		o.count(shortMaster)
	}
	o.tallyAudit()
	o.ledger.endAudit()
}

func (o *ordinary) readAll() (err error) {
	for _, p := range o.auditor.queues {
		p.next, p.stale = 0, false
	}
	begin := logBegin(o.lastMaster)
	received, err := o.auditor.catchUp()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(received, func(e *entry) bool { return e != nil && e.timer }) {
		o.count(firedTimer)
	}
	begin = max(begin, logBegin(o.lastMaster))
	l := o.ledger
	l.update(func() {
		for _, e := range l.entries {
			if len(l.groupsOwed(e)) > 0 && e.excuse == "" && l.isDue(e) && !slices.Contains(received, e) && l.lowestOffset(e) >= begin {
				err = fmt.Errorf("no pull returns %s; the master's log begins at %d", e, begin)
			}
		}
	})
	return err
}

func (o *ordinary) popAll() error {
	for _, p := range o.poppers {
		for topic := range consumedTopics {
			if !o.ledger.isSubscribed(p.group) {
				continue
			}
			if err := o.popTopic(p, topic); err != nil {
				return err
			}
		}
	}
	o.observe()
	if owed := o.ledger.owed(); len(owed) > 0 {
		return errors.New(owed[0])
	}
	return nil
}

func (o *ordinary) popTopic(p *popper, topic string) error {
	for more := true; more && !o.failed(); {
		popped, err := p.pop(o.master(), topic, 32, 5*time.Second)
		if err != nil {
			return fmt.Errorf("%s pops %s: %w", p.group, topic, err)
		}
		p.finish(o.master, func() bool { return true })
		more = len(popped) > 0
	}
	return nil
}

// awaitMembers waits until every member is in sync, and checks that none has needlessly replaced its store.
func (o *ordinary) awaitMembers() bool {
	var err error
	if !o.await(recoveryTime, func() bool { err = o.inSync(); return err == nil }) {
		o.violate(rejoinRule, "%v", err)
		return false
	}
	for _, n := range o.members {
		s, err := o.haState(n.Addr())
		require.NoError(o, err)
		if id, known := o.ids[n]; known && id != s.BrokerID {
			if o.setAside = true; !o.outlived[n] {
				o.violate(setAsideRule, "%s has changed its id from %d to %d, although its log had reached %d", n, id, s.BrokerID, o.left[n])
			}
			o.count(rejoined)
		}
		o.ids[n] = s.BrokerID
	}
	clear(o.left)
	clear(o.outlived)
	return !o.failed()
}

// inSync returns an error unless the master accepts sends and every replica follows it. It follows the manual for a static replica
// that was away beyond the retention, and empties its store.
func (o *ordinary) inSync() error {
	if o.controlled {
		_, err := o.wholeGroup()
		return err
	}
	for _, n := range o.members[1:] {
		if s, err := o.haState(n.Addr()); err == nil && o.outlived[n] && s.Follows != nil && strings.Contains(s.Follows.Why, group.ErrBelow.Error()) {
			o.notef("emptying %s: %s", n, s.Follows.Why)
			o.collect(n)
			n.Disk = o.newDisk()
			diskOf(n).FillTo(0.4, diskBytes)
			o.bringUp([]*cluster.Node{n})
		}
	}
	s, err := o.haState(o.members[0].Addr())
	inSync := slices.DeleteFunc(slices.Clone(s.Replicas), func(r protocol.HAReplica) bool { return !r.InSync || !r.Connected })
	if err != nil || s.Lacks != "" || len(inSync) != o.size-1 {
		return fmt.Errorf("master: %s, %q, %+v", result(err), s.Refused, s.Replicas)
	}
	return nil
}

// checkElections judges the elections since its last call. An event at a replica, a Controller or a NameServer justifies none.
func (o *ordinary) checkElections() {
	if !o.controlled || o.failed() {
		return
	}
	var state protocol.ControllerState
	if !o.await(recoveryTime, func() bool { _, state = o.leadingController(); return len(state.Groups) > 0 }) {
		o.violate("the Controllers recover", "%+v", state)
		return
	}
	g, handOvers := state.Groups[0], 0
	for epoch := o.epoch + 1; epoch <= g.Epoch; epoch++ {
		i := slices.IndexFunc(g.Elections, func(e protocol.Election) bool { return e.Epoch == epoch })
		switch {
		case i >= 0 && o.smallDisks && isDiskHandOver(g.Elections[i].Reason):
			if handOvers++; handOvers > handOversMax+o.overdue && !o.mayElect {
				o.violate(electionRule, "one event has caused %d hand-overs: %+v", handOvers, g.Elections)
			}
		case !o.mayElect && (i >= 0 || epoch == g.Epoch): // a ballot that fails uses up an epoch too
			o.violate(electionRule, "epoch %d has begun: %+v", epoch, g.Elections)
		}
	}
	o.epoch, o.mayElect, o.overdue = g.Epoch, false, 0
	for _, n := range o.members {
		if o.hasExpiredFile(n) {
			o.overdue++
		}
	}
}

// hasExpiredFile reports whether a member's first CommitLog file is full and has expired. Unacknowledged POP messages keep such a
// file until the disk is nearly full.
func (o *ordinary) hasExpiredFile(n *cluster.Node) bool {
	s, err := o.haState(n.Addr())
	require.NoError(o, err)
	files, err := n.Disk.ReadDir(storeDir + "/commitlog")
	require.NoError(o, err)
	return logBegin(n)+logFileBytes < s.Durable && time.Since(files[0].ModTime)+time.Duration(o.skew.Load()) >= retentionTime
}

func isDiskHandOver(reason string) bool {
	return mentions(reason, condition.ForcedDeletion) || mentions(reason, condition.LogIncomplete)
}

func mentions(text string, kind condition.Kind) bool {
	return strings.Contains(text, kind.Traits().Summary)
}

func (o *ordinary) health() ([]admin.Problem, error) {
	report, err := o.admin.CheckHealth(o.Context())
	return append(report.Problems, report.Notices...), err
}

// noteAdvice records what health says about the configuration, such as that one copy is not enough for a failover.
func (o *ordinary) noteAdvice() {
	o.pass(time.Second)
	problems, err := o.health()
	require.NoError(o, err)
	for _, p := range problems {
		o.notef("health advises: %s", p.What)
		o.advice = append(o.advice, p.What)
	}
}

func (o *ordinary) checkHealth() {
	var problems []admin.Problem
	var err error
	if !poll(recoveryTime, func() bool {
		o.observe()
		problems, err = o.health()
		problems = slices.DeleteFunc(problems, o.isTrue)
		return err == nil && len(problems) == 0
	}) {
		o.violate(healthRule, "%s: %+v", result(err), problems)
	}
}

// isTrue compares a problem with the disks.
func (o *ordinary) isTrue(p admin.Problem) bool {
	if slices.Contains(o.advice, p.What) || strings.HasPrefix(p.What, "a message has waited") { // some groups do lag
		return true
	}
	n := o.member(strings.TrimPrefix(p.Where, o.name+" "))
	switch {
	case n == nil:
		return false
	case strings.Contains(p.What, "% full"):
		o.count(trueDiskFault)
		return o.usedRatio(n) >= 0.75
	case mentions(p.What, condition.ForcedDeletion):
		return o.usedRatio(n) >= 0.8 // it lasts while the next few files would cause a deletion again
	case mentions(p.What, condition.UnreadBacklog): // some groups do lag
		return o.smallDisks
	case mentions(p.What, condition.LogIncomplete):
		return o.smallDisks && slices.ContainsFunc(o.members, func(other *cluster.Node) bool { return logBegin(other) < logBegin(n) })
	case mentions(p.What, condition.StoreSetAside):
		_, err := n.Disk.Stat(setAsideDir)
		return err == nil && o.setAside
	}
	return false
}

package lifetime

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorate/quorate/test/cluster"
)

// defaultHours is tieredStoreFileReservedTime. No message is that old.
const defaultHours = "72"

// historyAges are those of the messages that a run begins with. Retentions count in hours, which no run has the time for.
var historyAges = []time.Duration{30 * time.Hour, 20 * time.Hour, 10 * time.Hour}

// retentions is the operator who decides how long the archive keeps messages.
type retentions struct {
	*world
	hours map[string]*setting[int] // reserve.time by topic; 0 is the default
	ages  map[*entry]time.Duration
}

var _ = register(func(w *world) []action {
	if !w.tiered {
		return nil
	}
	a := &retentions{world: w, hours: map[string]*setting[int]{}, ages: map[*entry]time.Duration{}}
	readCold, deleted := w.effect("read of an archived message"), w.effect("deletion of an archive object")
	w.onAudit = append(w.onAudit, func() {
		if w.ledger.isSubscribed(awayGroup) && a.readAll() {
			readCold()
		}
		w.storage.locked(func() {
			if w.storage.deletions > 0 {
				deleted()
			}
		})
	})
	actions := []action{
		{name: "read the archive", weight: 6, client: "archive reader", run: a.readQueue},
		{name: "archive nothing by default", weight: 1, run: a.suspend},
		{name: "expire the archive at a deposed master", weight: 2, run: a.expireAtDeposedMaster},
	}
	if w.name != firstGroup { // commands copy its topics
		return actions
	}
	for _, topic := range []string{busyTopic, idleTopic} {
		a.hours[topic] = newSetting[int]()
		w.onUnclean = append(w.onUnclean, a.hours[topic].excuse)
	}
	w.onMember = append(w.onMember, func(n *cluster.Node) {
		if len(a.ages) == 0 {
			n.SetSkew(-historyAges[0])
		}
	})
	w.onStart = append(w.onStart, a.writeHistory)
	return append(actions, action{name: "change a retention", weight: 4, run: func(r *rand.Rand) bool {
		topic := pick(r, busyTopic, busyTopic, idleTopic, churnTopic)
		return w.amidFault(r, func() error { return a.set(topic, pick(r, 0, 5, 15, 25, 720, 720)) }) == nil
	}})
})

// writeHistory fills one CommitLog file at each age, and then sets the clocks right.
func (a *retentions) writeHistory() {
	for i, age := range historyAges {
		for _, topic := range []string{busyTopic, idleTopic} {
			e := a.ledger.add(topic)
			a.ages[e] = age
			_ = a.attempt(a.master(), &request{entries: []*entry{e}, queue: int32(i % 2)}) // the ledger has the result
		}
		a.fill(1, fillerTopic, nil)
		for _, n := range a.members {
			n.SetSkew(-append(historyAges[i+1:], 0)[0])
		}
		time.Sleep(11 * time.Second) // a broker keeps the majority's former time until it has compared clocks again
	}
	if a.setup.IntN(3) > 0 {
		_ = a.set(busyTopic, 720) // noted
	}
}

// set is `quorate topic update --retention`.
func (a *retentions) set(topic string, hours int) error {
	attribute := "-reserve.time"
	if hours > 0 {
		attribute = fmt.Sprint("+reserve.time=", hours)
	}
	a.ledger.update(func() {
		for e, age := range a.ages {
			e.expirable = e.expirable || e.topic == topic && hours > 0 && age > time.Duration(hours)*time.Hour
		}
	})
	s := a.hours[topic]
	if s == nil { // a deletion may reset it at any time
		s = newSetting[int]()
	}
	s.attempt(hours)
	err := a.operate(topic+" gets "+attribute, func(ctx context.Context) error {
		config, err := a.admin.TopicConfig(ctx, a.master(), topic)
		if err != nil {
			return err
		}
		return a.admin.PutTopic(ctx, a.master(), config, attribute)
	})
	if err == nil {
		s.confirm(hours)
	}
	return err
}

func (a *retentions) setDefault(n *cluster.Node, hours string) error {
	return a.operate("tieredStoreFileReservedTime="+hours+" at "+n.Addr(), func(ctx context.Context) error {
		_, err := a.admin.SetBrokerConfig(ctx, n.Addr(), "tieredStoreFileReservedTime", hours)
		return err
	})
}

// dropDefault sets a broker's default retention to 0. restore ends that, and says whether the broker could act on it.
func (a *retentions) dropDefault(n *cluster.Node) (dropped bool, restore func(effective bool)) {
	from := map[string]int{}
	for topic, s := range a.hours {
		from[topic] = s.from
	}
	a.ledger.update(func() { a.ledger.expiring++ })
	return a.setDefault(n, "0") == nil, func(effective bool) {
		_ = a.setDefault(n, defaultHours) // a broker that cannot be reached is down, and its restart does the same
		a.ledger.update(func() {
			a.ledger.expiring--
			for _, e := range a.ledger.entries {
				s := a.hours[e.topic]
				e.expirable = e.expirable || effective && (s == nil || slices.Contains(s.history[min(from[e.topic], s.from):], 0))
				e.retryExpirable = e.retryExpirable || effective
			}
		})
	}
}

// suspend expires the topics without a retention of their own, while the next steps run.
func (a *retentions) suspend(r *rand.Rand) bool {
	n := a.member(a.master())
	if n == nil {
		return false
	}
	dropped, restore := a.dropDefault(n)
	a.later(faultTime(r), func() { restore(true) })
	a.meanwhile(r, "expire files")
	return dropped
}

// expireAtDeposedMaster has a master that reaches only the bucket try to empty it. No replica receives its records, so every
// message stays owed.
func (a *retentions) expireAtDeposedMaster(r *rand.Rand) bool {
	if !a.settle() {
		return false
	}
	a.expire(r)
	if !a.fill(1, fillerTopic, nil) || !a.isolateMaster(r, busyTopic) {
		return false
	}
	old := a.currentRoute()
	dropped, restore := a.dropDefault(a.member(old.master))
	_ = a.clean(a.member(old.master)) // noted
	deposed := a.awaitSuccessor(old)
	time.Sleep(upTo(r, 8*time.Second))
	restore(!deposed)
	return a.audit() && a.checkAll() && dropped && deposed
}

// read pulls a queue from its start without committing, as a new consumer group would.
func (a *retentions) read(addr, topic string, queue int32, found map[*entry]bool) (cold bool) {
	p := &puller{world: a.world, group: awayGroup}
	for next := int64(0); ; {
		records, after := p.pull(addr, topic, queue, next)
		for i := range records {
			found[a.ledger.receive(p.group, &records[i])] = true
			a.ledger.update(func() { cold = cold || records[i].PhysicalOffset < a.ledger.retained })
		}
		if after == next {
			return cold
		}
		next = after
	}
}

func (a *retentions) readQueue(r *rand.Rand) bool {
	topic, queue := someQueue(r)
	return a.read(a.someBroker(r), topic, queue, map[*entry]bool{})
}

func (a *retentions) checkAll() bool {
	a.readAll()
	return !a.failed()
}

// readAll follows an audit. It requires every message that a consumer has received to be there still, unless it may have expired,
// and reports whether one was archived.
func (a *retentions) readAll() (cold bool) {
	found := map[*entry]bool{}
	var lost *entry
	if !poll(recoveryTime, func() bool {
		a.findMaster()
		for topic, queues := range consumedTopics {
			for queue := range queues {
				cold = a.read(a.master(), topic, queue, found) || cold
			}
		}
		lost = a.ledger.firstKept(func(e *entry) bool { return consumedTopics[e.topic] > 0 && len(e.stored) > 0 && !found[e] })
		return lost == nil || a.failed()
	}) {
		a.violate("the archive keeps a message for its retention", "%s cannot be read at %s", lost, a.master())
	}
	return cold
}

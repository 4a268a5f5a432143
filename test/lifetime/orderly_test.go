package lifetime

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	orderlyGroup = "fifo"
	// orderlyBatch is constant, so a repeated batch is never smaller than the first.
	orderlyBatch = 3
)

// orderlyPopper checks the order and the repeat counts of orderly POP.
type orderlyPopper struct {
	*popper
	seen    map[slot]int // how often each message was delivered
	entries map[slot]*entry
	// unseen counts the pops of a topic whose response was lost. refusedIn has the epoch of each refused one, which counts as a
	// delivery only if its master was replaced before it could undo it.
	unseen    map[string]int
	refusedIn map[string][]int32
}

var _ = register(func(w *world) []action {
	p := &orderlyPopper{
		popper: newPopper(w, orderlyGroup, true), seen: map[slot]int{}, entries: map[slot]*entry{},
		unseen: map[string]int{}, refusedIn: map[string][]int32{},
	}
	w.onDrain = append(w.onDrain, func() {
		for topic := range consumedTopics {
			for more := true; more && !w.failed(); {
				more = p.popInOrder(w.master(), topic, 10*time.Second)
				p.finish(w.master, func() bool { return true })
			}
		}
	})
	return []action{
		{name: "pop in order", weight: 10, client: orderlyGroup, run: func(r *rand.Rand) bool {
			topic, _ := someQueue(r)
			popped := p.popInOrder(w.someBroker(r), topic, time.Second+upTo(r, pick(r, time.Second, 15*time.Second)))
			p.finish(func() string { return w.someBroker(r) }, func() bool { return r.IntN(3) > 0 })
			return popped
		}},
		{name: "pop in order without replicas", weight: 1, run: p.popWithoutReplicas},
	}
})

func (p *orderlyPopper) popInOrder(addr, topic string, invisible time.Duration) bool {
	epoch := p.currentRoute().epoch
	popped, err := p.pop(addr, topic, orderlyBatch, invisible)
	switch {
	case answered(err):
		p.refusedIn[topic] = append(p.refusedIn[topic], epoch)
	case err != nil:
		p.unseen[topic]++
	}
	if topic == churnTopic { // its offsets restart
		return len(popped) > 0
	}
	for _, d := range popped {
		at := slot{topic, d.QueueID, d.QueueOffset}
		if p.seen[at] == 0 {
			p.checkOrder(at, d, popped)
		}
		p.checkCount(at, d)
	}
	for _, d := range popped {
		at := slot{topic, d.QueueID, d.QueueOffset}
		p.seen[at]++
		p.entries[at] = d.entry
	}
	return len(popped) > 0
}

// popWithoutReplicas has the master refuse a pop that it has begun. It stays master, because it can reach the Controllers.
func (p *orderlyPopper) popWithoutReplicas(*rand.Rand) bool {
	if !p.audit() || p.send(p.master(), p.ledger.add(idleTopic)) != nil {
		return false
	}
	master, refused := p.member(p.master()), len(p.refusedIn[idleTopic])
	for _, n := range p.members {
		if n != master {
			p.Net.Cut(master.Host(), n.Host())
			defer p.Net.Heal(master.Host(), n.Host())
		}
	}
	p.popInOrder(master.Addr(), idleTopic, 5*time.Second)
	return len(p.refusedIn[idleTopic]) > refused
}

// checkOrder checks a message's first delivery. A pop that failed may have opened a larger batch than the consumer has seen, and
// that batch may come again as a whole.
func (p *orderlyPopper) checkOrder(at slot, d delivery, batch []delivery) {
	const rule = "orderly POP never passes an open message"
	failures := p.unseen[at.topic] + len(p.refusedIn[at.topic])
	for other := range p.seen {
		if other.topic != at.topic || other.queue != at.queue {
			continue
		}
		if other.offset > at.offset {
			p.violate("orderly POP keeps the order", "%s at offset %d came after offset %d", d.entry, at.offset, other.offset)
		}
		e := p.entries[other]
		together := slices.ContainsFunc(batch, func(d delivery) bool { return d.entry == e })
		if p.ledger.hasConsumed(p.group, e) || together && failures > 0 {
			continue
		}
		if detail := fmt.Sprintf("%s was delivered while %s was open", d.entry, e); together && p.tiered {
			p.ledger.violateUnlessForced(e, rule, detail) // the archive has the message, but not the record of its batch
		} else {
			p.ledger.suspect(e, rule, detail)
		}
	}
}

func (p *orderlyPopper) checkCount(at slot, d delivery) {
	_, text, _ := strings.Cut(d.OrderCounts, fmt.Sprintf(" qo%d%%%d ", at.queue, at.offset))
	text, _, _ = strings.Cut(text, ";")
	repeats, _ := strconv.Atoi(text) // absent for a first delivery
	p.findMaster()
	epoch := p.currentRoute().epoch
	orphaned := slices.DeleteFunc(slices.Clone(p.refusedIn[at.topic]), func(in int32) bool { return in == epoch })
	if most := p.seen[at] + p.unseen[at.topic] + len(orphaned); repeats > most {
		p.violate("a refused pop is no delivery", "%s has repeat count %d after at most %d deliveries", d.entry, repeats, most)
	}
}

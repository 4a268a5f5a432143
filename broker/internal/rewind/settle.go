package rewind

import "time"

// One member's pull ends the rewind of its whole group, but a queue's former owner may still pull or commit its old position.
// So for settlePeriod, the group cannot jump beyond what it has pulled.

const settlePeriod = 5 * time.Minute

func (c Consumer) groupReader() Reader { return Reader{Topic: c.Topic, Group: c.Group} }

// settle starts the period.
func (r *Roster) settle(reader Reader) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.enter(reader).Moved = r.now().UnixMilli()
	r.doubting.Store(true)
	r.changed()
}

func (r *Roster) settling(reader Reader) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	e := r.entries[reader]
	return e != nil && e.settling(r.now())
}

func (e *Entry) settling(now time.Time) bool {
	return now.Sub(time.UnixMilli(e.Moved)).Abs() < settlePeriod
}

// settle makes every connection of a group pass checkMember again in that queue.
func (g *Guard) settle(c Consumer) {
	g.roster.settle(c.groupReader())
	g.mu.Lock()
	defer g.mu.Unlock()
	g.rewinds++
	g.settled[c.wholeGroup()] = g.rewinds
}

// checkMember is Pull for a member of a settling group. first means that the pull has ended the rewind. A connection that has passed
// once may seek.
func (g *Guard) checkMember(c Consumer, offset int64, first bool) (next int64, moved bool) {
	committed, pulled := g.offsets.Query(c.Group, c.Topic, c.ID), g.offsets.Pulled(c.Group, c.Topic, c.ID)
	g.mu.Lock()
	defer g.mu.Unlock()
	switch reached := max(committed, pulled); {
	case g.settled[c] > g.settled[c.wholeGroup()] || len(g.settled) >= entriesMax:
		return 0, false
	case first || reached < 0 || offset <= reached:
		g.settled[c] = g.rewinds + 1
		return 0, false
	case committed >= 0:
		return committed, true
	}
	return pulled, true
}

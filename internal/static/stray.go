package static

import (
	"maps"
	"slices"
)

// Stray is an earlier item of a queue whose group still accepts sends for it. Consumers that have moved on would not read them.
type Stray struct {
	Item

	Queue int
	// Since is the epoch of the copy of the queue's owner. It is about the time in ms after which the sends were accepted.
	Since int64
}

// Strays lists the items that are served although another group has opened their queue.
func (l *Layout) Strays() (strays []Stray) {
	for _, group := range slices.Sorted(maps.Keys(l.Copies)) {
		for _, id := range l.Copies[group].OwnedIDs() {
			q := l.Queues[id]
			if !slices.Contains(l.Reinstated, int(id)) {
				q = q.Readable()
			}
			i := slices.IndexFunc(q[:len(q)-1], l.Copies[group].Queues[id].Last().samePhysicalQueue)
			if i < 0 {
				continue
			}
			s := Stray{Item: q[i], Queue: int(id), Since: l.Epoch}
			if owner := l.Copies[q.Last().Broker]; owner != nil {
				s.Since = owner.Epoch
			}
			strays = append(strays, s)
		}
	}
	return strays
}

// After returns the items that follow a stray one. They alias the layout.
func (l *Layout) After(s Stray) Queue {
	q := l.Queues[s.Queue]
	if i := slices.IndexFunc(q, s.samePhysicalQueue); i >= 0 {
		return q[i+1:]
	}
	return nil
}

// MakeRoom raises the offsets of the items after a stray one, which may have grown into their range.
func (l *Layout) MakeRoom(s Stray) {
	later := l.After(s)
	step := later.Last().Generation - s.Generation
	for i := range later {
		if later[i].Generation += step; later[i].Decided() {
			later[i].LogicOffset += lostOffsets
		}
	}
}

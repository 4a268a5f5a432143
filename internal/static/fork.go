package static

import (
	"fmt"
	"maps"
	"slices"
)

// A queue forks when a former owner forgets a move whose receiver had opened the queue, and then withdraws that move or makes another
// while the receiver is down. Each version then has its own writer.

// reinstateMoves merges the versions of forked queues. The writer of the older version wins: the queue moves again into its physical
// queue, so the messages of both keep an item.
func (l *Layout) reinstateMoves() error {
	for _, group := range slices.Sorted(maps.Keys(l.Copies)) {
		for _, id := range l.Copies[group].OwnedIDs() {
			served, q := l.Copies[group].Queues[id].estimateEnds(l.Copies[group].Epoch), l.Queues[id]
			if !q.forked(served) || l.Shares(int(id), served.Last()) {
				continue
			}
			if !q.Last().Decided() {
				return fmt.Errorf("%s still serves queue %d of static topic %s, which is in another move; stop %[1]s, end that move, and start it again",
					group, id, l.Topic)
			}
			l.merge(int(id), served)
			l.Reinstated = append(l.Reinstated, int(id))
		}
	}
	return nil
}

// conflicting reports whether two versions of a queue have different items of one generation.
func conflicting(a, b Queue) bool {
	_, changed := changedItem(a.Readable(), b.Readable())
	return changed
}

// lastShared returns the index of the last item of another version that q has too, or -1.
func (q Queue) lastShared(other Queue) int {
	i := len(other) - 1
	for i >= 0 && q.index(other[i]) < 0 {
		i--
	}
	return i
}

// forked reports whether q has continued without the last item of another version, although that is decided.
func (q Queue) forked(other Queue) bool {
	i := q.lastShared(other)
	unrelated := i < 0 && q[0].Generation == 0 && other[0].Generation == 0 // two creations, so one version belongs to a deleted topic
	if !other.Last().Decided() || i == len(other)-1 || unrelated {
		return false
	}
	withdrawn := i >= 0 && q[q.index(other[i])].Generation > other[i+1].Generation
	return withdrawn || conflicting(q, other)
}

// merge appends the items that follow the fork in another version. The last becomes a pending move. All items from the fork on get the
// earlier of its two end times, because the consumers of one version have missed the later messages of the other.
func (l *Layout) merge(id int, other Queue) {
	q := l.Queues[id]
	fork, first, since := q.lastShared(other), 0, int64(1)
	if fork >= 0 {
		if first, since = q.index(other[fork]), other[fork].TimeOfEnd; q[first].TimeOfEnd > 0 {
			since = min(since, q[first].TimeOfEnd)
		}
	}
	for _, it := range other[fork+1:] {
		if !l.Shares(id, it) {
			it.Generation, it.LogicOffset = max(q.Last().Generation, other.Last().Generation)+1, q.Last().LogicOffset+lostOffsets
			q = append(q, it)
		}
	}
	for i := first; i < len(q); i++ {
		q[i].TimeOfEnd = since
	}
	last := &q[len(q)-1]
	last.LogicOffset, last.TimeOfStart, last.TimeOfEnd = Undecided, max(l.Epoch, 1), -1
	l.Queues[id] = q
}

// checkConflicts fails if a copy has a version of a queue that was not merged. source names the groups whose versions count.
func (l *Layout) checkConflicts(source map[int32]string) error {
	for _, group := range slices.Sorted(maps.Keys(l.Copies)) {
		for _, id := range slices.Sorted(maps.Keys(l.Copies[group].Queues)) {
			q, other := l.Queues[id], l.Copies[group].Queues[id]
			if conflicting(q, other) && (!slices.Contains(l.Reinstated, int(id)) || q.index(other.Readable().Last()) < 0) {
				return fmt.Errorf("replica groups %s and %s have conflicting mappings for queue %d of static topic %s; "+
					"start every replica group that has the topic; if %[1]s missed the deletion of an earlier topic of that name, "+
					"let the consumers finish, delete the topic, and create it again", group, source[id], id, l.Topic)
			}
		}
	}
	return nil
}

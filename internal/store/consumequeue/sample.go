package consumequeue

import (
	"cmp"
	"slices"
)

// sampleSize is about how many queues a start reads after a clean stop. With an empty page cache, each costs three reads from the disk.
const sampleSize = 1000

// loadAll loads the queues. After a clean stop it reads only a sample, and believes Bounds.Known about the others if the sample agrees
// with it. The sample shows what concerns many queues, such as a deleted directory or another file size. Damage to a single queue is
// found and repaired like damage that occurs later: by a read of its entries, or by the scrub.
func (l *loader) loadAll(keys []Key) error {
	if !l.bounds.Complete || len(keys) <= sampleSize {
		return l.run(keys)
	}
	known := l.bounds.Known
	longest := slices.MaxFunc(keys, func(a, b Key) int { return cmp.Compare(known[a].End, known[b].End) })
	var sample, others []Key
	for i, k := range keys {
		if i%(len(keys)/sampleSize) == 0 || k == longest || known[k].Last == 0 || !l.inOneFile(known[k]) {
			sample = append(sample, k)
		} else {
			others = append(others, k)
		}
	}
	if err := l.run(sample); err != nil {
		return err
	}
	differs := func(k Key) bool {
		found := l.t.Queue(k.Topic, k.ID).Known()
		return found.First != known[k].First || found.End != known[k].End
	}
	if len(l.damage) > 0 || slices.ContainsFunc(sample, differs) {
		return l.run(others)
	}
	for _, k := range others {
		l.t.Queue(k.Topic, k.ID).adopt(known[k])
	}
	return nil
}

// adopt gives a new queue the state that it had at a clean stop.
func (q *Queue) adopt(known Known) {
	q.first, q.min, q.end = known.First, min(max(known.Min, known.First), known.End), known.End
	q.written, q.tailBegin, q.maxPhysical = q.end, q.end, known.Last
	if known.Oldest > 0 {
		q.boundary = boundary{offset: q.min, earliest: known.Oldest, physical: known.Oldest, trust: unverified}
	}
}

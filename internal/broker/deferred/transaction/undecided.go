package transaction

import (
	"errors"

	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/tombstone"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/store"
)

// examinedMax is the count from which Undecided reads no more records: it can no longer be 0.
const examinedMax = 100

// Undecided counts the half messages without a decision. It leaves out those of deleted and purged topics, which are never delivered, until the
// count reaches examinedMax. loaded is false on a replica and at the start of a term.
func (t *Transactions) Undecided() (count int64, loaded bool) {
	select {
	case <-*t.loaded.Load():
	default:
		return 0, false
	}
	low, high := t.deps.Log.QueueBounds(topic.Half, 0)
	for offset := t.nextUndecided(low); offset < high; offset = t.nextUndecided(offset + 1) {
		if count >= examinedMax || !t.ofDeletedTopic(offset) {
			count++
		}
	}
	return count, true
}

// ofDeletedTopic is false for a half message that cannot be read. The next check round reports that.
func (t *Transactions) ofDeletedTopic(offset int64) bool {
	var entry [1]store.QueueEntry
	if n, err := t.entries(topic.Half, offset, entry[:]); err != nil || n == 0 {
		return false
	}
	record, release, err := logread.Read(t.deps.Log, halfAt(offset), entry[0])
	if err != nil {
		return false
	}
	defer release()
	name, _, ok := realPlace(record.Properties)
	return ok && (t.deps.Tombstones.Check(name) != nil || errors.Is(t.checkDestination(&record), tombstone.ErrDeleted))
}

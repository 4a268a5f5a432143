package timer

import (
	"errors"

	"github.com/quorate/quorate/internal/broker/deferred/dueindex"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/store"
)

// This file handles timers in CommitLog files that this broker lacks, and that a refill may bring back.

const givenUp = "timers may be lost: their CommitLog file is missing, and this broker cannot fetch it"

var errAwaited = errors.New("pending timers may be in CommitLog files that only another member has; see quorate cluster health")

// passMissing fails unless the index may go on from seq. It must not pass timers that may come back, because later marks would cover
// them. A replica also goes on once its master says that they are finished. The caller holds following.
func (t *Timers) passMissing(seq int64) error {
	log := t.deps.Log
	low, _ := log.QueueBounds(topic.WheelTimer, 0)
	if seq >= low {
		return nil
	}
	unsettled := low - max(seq, t.settled.Load())
	if unsettled > 0 && log.AwaitsFiles() {
		return errAwaited
	}
	if _, lacks := log.LacksUnexpired(); unsettled > 0 && lacks && !t.deps.Replica() {
		t.deps.Logger.Warn(givenUp, "timers_max", unsettled)
		t.settled.Store(low)
	}
	t.passed = max(t.passed, low)
	return nil
}

// checkRefilled rebuilds the index once a refill has brought back records that this broker has passed. It reads the marks again too,
// because it has skipped those before its first timer. An index that is in use waits for the end of the refill. The caller holds
// following.
func (t *Timers) checkRefilled() error {
	low, _ := t.deps.Log.QueueBounds(topic.WheelTimer, 0)
	if low >= t.passed || t.index.Position().Next >= t.passed && t.deps.Log.AwaitsFiles() {
		return nil
	}
	t.passed = 0
	t.finished.Store(0)
	adopted := t.index.Adopted()
	err := t.index.Reset(false)
	for _, mark := range adopted {
		t.index.Adopt(mark)
	}
	return err
}

// checkMissing fails while timers are pending in files that a refill may bring back, because the mark of a later timer's copy would
// finish them on every member. A master reports those that cannot come back. The caller holds following.
func (t *Timers) checkMissing() error {
	low, _ := t.deps.Log.QueueBounds(topic.WheelTimer, 0)
	if t.oldest() >= low {
		return nil
	}
	t.passed = max(t.passed, low)
	awaited := t.deps.Log.AwaitsFiles()
	if _, lacks := t.deps.Log.LacksUnexpired(); !lacks && !awaited {
		return nil
	}
	var missing int64
	err := t.index.Scan(dueindex.Key{}, func(e dueindex.Entry) (bool, error) {
		if e.Seq < low && e.Flags&dueindex.Recall == 0 {
			missing++
		}
		return true, nil
	})
	switch {
	case err != nil || missing == 0:
		return err
	case awaited:
		return errAwaited
	case t.delivering.Load():
		t.deps.Parked.Report(missing, givenUp, store.ErrRecordExpired)
	}
	return nil
}

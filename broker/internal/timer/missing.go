package timer

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/broker/internal/timer/dueindex"
	"github.com/quorate/quorate/broker/topic"
	"github.com/quorate/quorate/store"
)

// This file handles timers in CommitLog files that this broker lacks, and that a refill may bring back.

const givenUp = "timers may be lost: their CommitLog file is missing, and the disk is too full to wait for it"

var errAwaited = errors.New("pending timers may be in CommitLog files that only another member has; see quorate cluster health")

// passMissing fails unless the index may go on from seq. It must not pass timers that may come back, because later marks would cover
// them. A replica waits until its master says that they are finished, which the master brings about when retention asks for it. A
// master gives them up only if its disk refuses sends and retention depends on the index. The caller holds following.
func (t *Timers) passMissing(seq int64) error {
	log := t.deps.Log
	low, _ := log.QueueBounds(topic.WheelTimer, 0)
	if seq = max(seq, t.settled.Load()); seq >= low {
		return nil
	}
	if log.AwaitsFiles() {
		if t.deps.Replica() || !t.delivering.Load() || log.DiskFull() == nil || t.relocateBefore.Load() <= log.Begin() {
			return errAwaited
		}
		t.deps.Parked.Report(0, fmt.Sprintf("up to %d %s", low-seq, givenUp), store.ErrRecordExpired)
		t.settled.Store(low)
	}
	t.passed = max(t.passed, low)
	return nil
}

// checkRefilled indexes the timer queue again once a refill has brought back records that this broker has passed. The marks say which
// of them are still pending. The caller holds following.
func (t *Timers) checkRefilled() error {
	if low, _ := t.deps.Log.QueueBounds(topic.WheelTimer, 0); low >= t.passed || t.deps.Log.AwaitsFiles() {
		return nil
	}
	t.passed = 0
	t.finished.Store(0)
	return t.index.Reset(true)
}

// checkMissing fails while timers are pending in files that only another member has, because the mark of a later timer's copy would
// finish them on every member. Only a full disk does not wait for them. The caller holds following.
func (t *Timers) checkMissing() error {
	low, _ := t.deps.Log.QueueBounds(topic.WheelTimer, 0)
	if t.oldest() >= low {
		return nil
	}
	if t.passed = max(t.passed, low); !t.deps.Log.AwaitsFiles() {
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
	case t.deps.Log.DiskFull() == nil:
		return errAwaited
	case t.delivering.Load():
		t.deps.Parked.Report(missing, givenUp, store.ErrRecordExpired)
	}
	return nil
}

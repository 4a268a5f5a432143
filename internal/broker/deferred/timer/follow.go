package timer

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/broker/core/limit"
	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/deferred/dueindex"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/store"
)

const (
	scanBytes    = 128 << 10 // of the CommitLog in one step
	indexRecords = 1024      // in one step
	saveEntries  = 16 << 10  // unsaved entries that start a save
	unsavedMax   = 64 << 10  // and that make indexing wait for it
)

// catchUp brings the index up to what is dispatched now. A master that has read all its own marks passes noMarks, which saves
// it from scanning other messages.
func (t *Timers) catchUp(ctx context.Context, noMarks bool) error {
	logEnd := t.deps.Log.Dispatched().Load()
	queueEnd := t.queueEnd()
	for ctx.Err() == nil {
		if unsaved, _ := t.index.Unsaved(); unsaved >= unsavedMax {
			if err := t.saveIndex(ctx); err != nil {
				return err
			}
		} else if unsaved >= saveEntries {
			t.save.Raise()
		}
		if done, err := t.step(logEnd, queueEnd, noMarks); done || err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// step applies marks before it indexes, so that a rebuild skips the timers that were delivered.
func (t *Timers) step(logEnd, queueEnd int64, noMarks bool) (done bool, err error) {
	t.following.Lock()
	defer t.following.Unlock()
	defer t.reader.shrink()
	logEnd, queueEnd = min(logEnd, t.deps.Log.Dispatched().Load()), min(queueEnd, t.queueEnd()) // in case of a truncation
	if err := errors.Join(t.checkNumbering(), t.checkRefilled()); err != nil {
		return false, err
	}
	_, pending, err := t.index.Head()
	if err != nil {
		return false, err
	}
	p := t.index.Position()
	if err := t.passMissing(p.Next); err != nil {
		return false, err
	}
	if !pending && len(t.index.Adopted()) == 0 { // a mark matters only after the record of a pending timer
		if p.Next >= queueEnd {
			return true, nil
		}
		next, err := t.offsetOf(p.Next)
		if err != nil {
			return false, err
		}
		p.Scanned = max(p.Scanned, next)
	}
	if low, _ := t.deps.Log.QueueBounds(topic.WheelTimer, 0); p.Scanned == 0 && low < queueEnd { // earlier marks may predate a renumbering
		if p.Scanned, err = t.offsetOf(low); err != nil {
			return false, err
		}
	}
	if p.Scanned = max(p.Scanned, t.deps.Log.Begin()); noMarks && p.Next > 0 { // a rebuild reads every mark
		p.Scanned = max(p.Scanned, logEnd)
	}
	if p.Scanned < logEnd {
		return false, t.scan(p, logEnd)
	}
	if t.index.Advance(p); p.Next >= queueEnd {
		return true, nil
	}
	next, err := t.reader.walk(p.Next, min(p.Next+indexRecords, queueEnd), t.add)
	p = t.index.Position()
	p.Next = next
	t.index.Advance(p)
	return false, err
}

// checkNumbering resets the index when the offsets of the timer queue start again. They do under a master whose copy of the
// CommitLog starts after the last timer record. The old marks would hide the new timers.
func (t *Timers) checkNumbering() error {
	p := t.index.Position()
	if low, end := t.deps.Log.QueueBounds(topic.WheelTimer, 0); low < min(p.Next, end) {
		var first [1]store.QueueEntry
		if _, err := t.deps.Log.QueueEntries(topic.WheelTimer, 0, low, first[:]); err != nil || first[0].PhysicalOffset <= p.LastOffset {
			return err
		}
		t.finished.Store(0)
		t.settled.Store(0)
		return t.index.Reset(false)
	}
	return nil
}

func (t *Timers) add(q queued) (bool, error) {
	if q.destination == nil {
		t.deps.Logger.Error("timer record is damaged, so this broker cannot deliver it", "physical_offset", q.Offset)
	} else if q.Flags == 0 {
		t.stats.enqueued(q.destination, q.Due-q.stored)
	}
	return true, t.index.Add(q.Entry, q.destination, q.stored)
}

// offsetOf returns a CommitLog offset that no retained timer record from seq on precedes.
func (t *Timers) offsetOf(seq int64) (int64, error) {
	logEnd := t.deps.Log.Dispatched().Load()
	low, end := t.deps.Log.QueueBounds(topic.WheelTimer, 0)
	if seq = max(seq, low); seq >= end {
		return logEnd, nil
	}
	var unit [1]store.QueueEntry
	_, err := t.deps.Log.QueueEntries(topic.WheelTimer, 0, seq, unit[:])
	return min(unit[0].PhysicalOffset, logEnd), err
}

// scan applies the marks in one piece of the CommitLog. A delivery that is damaged for good is repeated, unless a later mark implies it.
func (t *Timers) scan(p dueindex.Position, logEnd int64) error {
	s := logread.Scanner{
		Log: logread.Verified(t.deps.Log), Policy: logread.SearchToEnd, Offset: p.Scanned, End: logEnd, Limit: p.Scanned + scanBytes, Buffer: t.reader.sized(scanBytes),
	}
	var r message.Record
	for {
		found, err := s.Next(&r)
		if !found {
			p.Scanned = s.Offset
			t.index.Advance(p)
			return err
		}
		p.Scanned = r.PhysicalOffset
		t.applyMark(&r, &p)
	}
}

func (t *Timers) applyMark(r *message.Record, p *dueindex.Position) {
	if r.PreparedTransactionOffset != stamped {
		return
	}
	text, _ := r.Properties.Lookup(markProperty)
	if mark, ok := parseMark(text); ok {
		if r.PhysicalOffset > p.LastOffset {
			p.LastOffset, p.LastStored = r.PhysicalOffset, r.StoreTimestamp
		}
		t.index.Advance(*p) // a saved mark must be covered by LastOffset
		t.index.Finish(mark)
	}
}

// Truncate makes the index forget the CommitLog from offset at on, durably, and then calls truncate.
func (t *Timers) Truncate(at int64, truncate func(int64) error) error {
	t.following.Lock()
	defer t.following.Unlock()
	t.truncations.Add(1)
	t.written.Store(0)
	t.finished.Store(0)
	t.needed.Store(0)
	t.settled.Store(0)
	t.relocateBefore.Store(0)
	t.recalling.Lock()
	t.recallEnd = 0
	t.recalling.Unlock()
	if err := t.rewind(at); err != nil {
		return fmt.Errorf("rewind timer index: %w", err)
	}
	return truncate(at)
}

func (t *Timers) rewind(at int64) error {
	p := t.index.Position()
	if p.Next > 0 && at <= p.LastOffset || at < p.Scanned && (at <= p.LastOffset || len(t.index.Adopted()) > 0) {
		t.deps.Logger.Warn("confirmed timer records are being truncated; rebuilding the timer index", "offset", at)
		if err := errors.Join(t.removeExport(), t.index.Reset(false)); err != nil {
			return err
		}
	} else {
		p.Scanned = min(p.Scanned, at)
		t.index.Advance(p)
	}
	return t.saveIndex(context.Background())
}

// verify detects a CommitLog that recovery, RocketMQ or an older release has truncated since the index was saved.
func (t *Timers) verify() error {
	p := t.index.Position()
	stale := fmt.Errorf("%w: it does not match the CommitLog", dueindex.ErrCorrupt)
	if end := t.deps.Log.Appended().Load(); p.Scanned > end || p.LastOffset > end {
		return stale
	}
	if p.LastStored == 0 || p.LastOffset < t.deps.Log.Begin() {
		return nil
	}
	b, err := t.reader.bytes(p.LastOffset, message.RecordSizeMin)
	if size, _ := message.RecordHead(b); err == nil && size > 0 && size <= 2*limit.RecordBytes {
		b, err = t.reader.bytes(p.LastOffset, int(size))
	}
	if err != nil {
		return err
	}
	if r, err := message.DecodeRecord(b, false); err != nil || r.StoreTimestamp != p.LastStored {
		return stale
	}
	return nil
}

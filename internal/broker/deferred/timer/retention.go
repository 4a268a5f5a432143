package timer

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/base/watermark"
	"github.com/quorate/quorate/internal/broker/deferred/dueindex"
	"github.com/quorate/quorate/internal/message"
)

// releaseWait bounds the wait of retention for the relocation of one file's timers.
const releaseWait = 2 * time.Second

var errNotRelocated = errors.New("the master has not copied its pending timers forward yet; that needs a master that can write, and room for the copies")

// Release fails while the CommitLog below end has pending timers. It has the master copy them to the end of the log, and waits
// briefly for that. The caller makes the log durable before it deletes anything.
func (t *Timers) Release(ctx context.Context, end int64) error {
	if t.queueEnd() == 0 {
		return nil
	}
	limited, cancel := context.WithTimeoutCause(ctx, releaseWait, errNotRelocated)
	defer cancel()
	t.requestRelocation(end)
	if err := t.awaitRelocation(limited, end); err != nil {
		if ctx.Err() == nil {
			t.deps.Logger.Warn("retention keeps a CommitLog file until the master has relocated its pending timers", "end_offset", end, "error", err)
		}
		return err
	}
	if err := t.saveIndex(ctx); err != nil { // on a full disk, only the deletion helps
		t.failed(ctx, "cannot save the timer index; retrying", err)
	}
	return nil
}

func (t *Timers) requestRelocation(end int64) {
	watermark.Raise(&t.relocateBefore, end)
	t.wake.Raise()
}

func (t *Timers) awaitRelocation(ctx context.Context, end int64) error {
	for ctx.Err() == nil {
		t.following.Lock()
		pending, done, err := t.pendingBefore(end, 1)
		behind := t.finished.Load() >= t.index.Position().Next
		t.following.Unlock()
		switch {
		case err != nil:
			return err
		case done:
			return nil
		case len(pending) > 0 || behind:
			lifecycle.Sleep(ctx, tick)
		}
	}
	return context.Cause(ctx)
}

// pendingBefore returns the first pending entries below a CommitLog offset, in queue order. It reads a bounded number of records;
// done means that there is no such entry. The caller holds following.
func (t *Timers) pendingBefore(end int64, limit int) (batch []dueindex.Entry, done bool, err error) {
	if err := errors.Join(t.checkNumbering(), t.checkRefilled()); err != nil {
		return nil, false, err
	}
	if err := t.checkMissing(); err != nil {
		return nil, false, err
	}
	from, size := t.oldest(), 0
	next, err := t.reader.walk(from, min(from+batchEntries, t.index.Position().Next), func(q queued) (bool, error) {
		if q.Offset >= end || len(batch) == limit || size >= batchBytes {
			return false, nil
		}
		pending, err := t.index.Pending(q.Entry)
		if size += int(q.Size); pending {
			batch = append(batch, q.Entry)
		}
		return true, err
	})
	if len(batch) > 0 {
		next = batch[0].Seq
	}
	t.finished.Store(next)
	offset, failed := t.offsetOf(next)
	return batch, offset >= end, errors.Join(err, failed)
}

// relocate copies one batch of the timers that retention is waiting for. On a full disk it copies all: nothing can be
// delivered, and each failed attempt would pause the copying.
func (d *deliverer) relocate(ctx context.Context) (more bool, err error) {
	for {
		more, err = d.relocateBatch(ctx)
		if !more || err != nil || ctx.Err() != nil || d.deps.Log.DiskFull() == nil {
			return more, err
		}
	}
}

func (d *deliverer) relocateBatch(ctx context.Context) (more bool, err error) {
	end := d.relocateBefore.Load()
	if end == 0 {
		return false, nil
	}
	_, indexed, err := d.settle(ctx)
	if err != nil {
		return false, err
	}
	d.following.Lock()
	defer d.following.Unlock()
	if d.index.Position().Next < indexed { // a rebuild has begun
		return true, nil
	}
	batch, done, err := d.pendingBefore(end, batchEntries)
	if err != nil {
		return false, err
	}
	if done {
		d.relocateBefore.CompareAndSwap(end, 0)
	}
	_, err = d.finish(ctx, batch, func(e dueindex.Entry) dueindex.Mark { return dueindex.AllBefore(e.Seq + 1) }, d.copyRecord)
	return !done, err
}

// copyRecord drops the timers of a deleted or purged topic instead of copying them, because a copy would lie after the deletion.
func (d *deliverer) copyRecord(ctx context.Context, e dueindex.Entry, mark dueindex.Mark) (marked bool, err error) {
	r, err := d.records.record(e, true)
	if err != nil {
		return false, err
	}
	if e.Flags&dueindex.Recall == 0 {
		d.waitsFor = r.Properties.Get(message.RealTopic)
		defer func() { d.waitsFor = "" }()
		if d.dropsDeleted(d.waitsFor, r.Properties, e) {
			return false, nil
		}
	}
	m := r.Message()
	m.Properties, m.Relocation = append(d.properties[:0], m.Properties...).Without(markProperty), true
	if err = d.append(ctx, &m, mark); d.deps.Parked.Dropped(d.waitsFor, err) {
		return false, nil
	}
	return err == nil, err
}

// Needed returns a CommitLog offset that no pending timer precedes. An empty replica must not start after it. It does not block.
func (t *Timers) Needed() int64 {
	dispatched := t.deps.Log.Dispatched().Load()
	if t.queueEnd() == 0 {
		return dispatched
	}
	return t.needed.Load()
}

// oldest returns a timer queue offset below which no timer is pending.
func (t *Timers) oldest() int64 { return max(t.finished.Load(), t.index.OldestSeq()) }

func (t *Timers) updateNeeded() error {
	t.following.Lock()
	defer t.following.Unlock()
	offset, err := t.offsetOf(t.oldest())
	if err == nil {
		t.needed.Store(offset)
	}
	return err
}

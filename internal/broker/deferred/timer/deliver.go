package timer

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/base/watermark"
	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/parked"
	"github.com/quorate/quorate/internal/broker/core/tombstone"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/broker/deferred/dueindex"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/store"
)

// Bounds of the records written before the master waits for their confirmation.
const (
	batchEntries = 2048
	batchBytes   = 1 << 20
)

// Lead delivers timers on a master until ctx ends.
func (t *Timers) Lead(ctx context.Context) error { return t.deliver(ctx, false) }

// Act delivers timers on an acting master, to other replica groups and at least once.
func (t *Timers) Act(ctx context.Context) error { return t.deliver(ctx, true) }

// deliverer is the state of one period as master or acting master. A master never updates the index directly: it appends marks
// and reads them back once they are confirmed. A write with an unknown outcome therefore needs no special handling.
type deliverer struct {
	*Timers
	acting     bool
	inherited  int64 // the end of the CommitLog at the start
	unread     bool  // the CommitLog may have marks that the index lacks
	records    reader
	batch      []dueindex.Entry
	properties message.Properties
	waitsFor   string // the destination of the timer that is being relocated
}

func (t *Timers) deliver(ctx context.Context, acting bool) error {
	d := &deliverer{Timers: t, acting: acting, unread: true, records: reader{log: t.deps.Log}}
	if !acting {
		d.inherited = t.deps.Log.Appended().Load()
	}
	t.delivering.Store(true)
	defer t.delivering.Store(false)
	t.awaitFirst(ctx)
	d.batch = make([]dueindex.Entry, 0, batchEntries)
	for ctx.Err() == nil {
		more, err := d.round(ctx)
		if err == nil && !more {
			err = d.idle(ctx)
		}
		if err != nil {
			t.failed(ctx, "cannot deliver timer messages; retrying", err)
		}
	}
	return nil
}

// round writes at most one batch of each kind, and reports whether work remains.
func (d *deliverer) round(ctx context.Context) (more bool, err error) {
	defer d.records.shrink()
	if !d.acting {
		if more, err = d.relocate(ctx); err == nil {
			err = d.publish(ctx)
		}
	}
	backlog, failed := d.deliverDue(ctx)
	return more || backlog, errors.Join(err, failed)
}

func (d *deliverer) idle(ctx context.Context) error {
	lifecycle.Sleep(ctx, tick)
	defer d.deps.Log.QueueArrived(topic.WheelTimer, 0).Subscribe(func(int64) { d.wake.Raise() })()
	head, pending, err := d.index.Head()
	if err != nil || d.unread || d.index.Position().Next < d.queueEnd() {
		return err
	}
	if !pending {
		await(ctx, d.wake, savePeriod)
	} else if left := min(head.Due-d.now(), pollPeriod.Milliseconds()); left > 0 {
		await(ctx, d.wake, time.Duration(left)*time.Millisecond)
	}
	return nil
}

// settle waits until the index reflects every mark, and every recall that was accepted before the time it returns.
func (d *deliverer) settle(ctx context.Context) (now, indexed int64, err error) {
	d.recalling.Lock()
	now, end := d.now(), max(d.recallEnd, d.inherited, d.written.Load())
	d.recalling.Unlock()
	if err := d.deps.Log.Dispatched().Wait(ctx, end); err != nil {
		return 0, 0, err
	}
	indexed = d.queueEnd()
	if err := d.catchUp(ctx, !d.unread && !d.acting); err != nil {
		return 0, 0, err
	}
	d.unread = false
	return now, indexed, nil
}

// publish writes the marks of RocketMQ or of an acting master to the CommitLog, where replicas find them.
func (d *deliverer) publish(ctx context.Context) error {
	if len(d.index.Adopted()) == 0 {
		return nil
	}
	if _, _, err := d.settle(ctx); err != nil {
		return err
	}
	defer d.deps.Pipeline.Kick()
	for _, mark := range d.index.Adopted() {
		if err := d.writeMark(ctx, mark); err != nil {
			return err
		}
	}
	return nil
}

func (d *deliverer) deliverDue(ctx context.Context) (more bool, err error) {
	now, indexed, err := d.settle(ctx)
	if err != nil || d.deps.Clock.Doubt() != nil {
		return false, err
	}
	d.following.Lock() // the batch and seen must describe the same state
	defer d.following.Unlock()
	seen := d.index.Position().Next
	if seen < indexed { // a rebuild has begun
		return true, nil
	}
	if d.batch, err = d.index.Due(now, d.batch); err != nil {
		return false, err
	}
	n, err := d.finish(ctx, d.batch, func(e dueindex.Entry) dueindex.Mark { return dueindex.Mark{Through: e.Key, Seen: seen} }, d.put)
	if err != nil && d.acting && n < len(d.batch) {
		err = errors.Join(err, d.bypass(ctx, d.batch[n], now, seen))
	}
	return n < len(d.batch) || n == batchEntries, err
}

// finish passes the pending entries of a batch to put, and returns how many entries it has finished. It stops at the first
// failure, because each mark covers all earlier entries.
func (d *deliverer) finish(ctx context.Context, batch []dueindex.Entry, markOf func(dueindex.Entry) dueindex.Mark,
	put func(context.Context, dueindex.Entry, dueindex.Mark) (marked bool, err error),
) (n int, err error) {
	if len(batch) > 0 && !d.acting {
		defer d.deps.Pipeline.Kick()
	}
	lastMarked := true
	for size := 0; n < len(batch) && size < batchBytes && ctx.Err() == nil; n++ {
		e := batch[n]
		var pending, marked bool
		if pending, err = d.index.Pending(e); pending {
			marked, err = put(ctx, e, markOf(e))
		}
		if err = d.setAside(ctx, e, err); err != nil {
			break
		}
		size, lastMarked = size+int(e.Size), marked
	}
	if !lastMarked {
		err = errors.Join(err, d.writeMark(ctx, markOf(batch[n-1])))
	}
	return n, err
}

// setAside resolves an entry that can never be written. It returns every other error.
func (d *deliverer) setAside(ctx context.Context, e dueindex.Entry, err error) error {
	switch {
	case errors.Is(err, store.ErrRecordExpired) && (d.deps.Log.AwaitsFiles() || e.Offset >= d.deps.Log.Begin()): // a refill may just have ended
		return errAwaited
	case errors.Is(err, store.ErrRecordExpired):
		d.deps.Parked.Report(1, "timer lost: its CommitLog file was deleted by hand, by RocketMQ or by an older release", err)
		return nil
	case parked.Permanent(err):
		_, err = d.deps.Parked.Park(ctx, logread.Source{Topic: topic.WheelTimer, Offset: e.Seq}, store.QueueEntry{PhysicalOffset: e.Offset, Size: e.Size}, err)
	}
	return err
}

// put writes a due timer to its destination.
func (d *deliverer) put(ctx context.Context, e dueindex.Entry, mark dueindex.Mark) (marked bool, err error) {
	if e.Flags&dueindex.Recall != 0 {
		return false, nil
	}
	r, err := d.records.record(e, true)
	if err != nil {
		return false, err
	}
	m, ok := revive(&r)
	if !ok {
		return false, parked.ErrNoDestination
	}
	if d.dropsDeleted(m.Topic, r.Properties, e) {
		return false, nil
	}
	m.Properties = append(d.properties[:0], m.Properties...).Without(markProperty, enqueuedProperty, dequeuedProperty).
		Append(enqueuedProperty, strconv.FormatInt(r.StoreTimestamp, 10)).Append(dequeuedProperty, strconv.FormatInt(d.now(), 10))
	if err := d.append(ctx, &m, mark); d.deps.Parked.Dropped(m.Topic, err) {
		return false, nil
	} else if err != nil {
		return false, fmt.Errorf("deliver to topic %q: %w", m.Topic, err)
	}
	d.stats.dequeued(m.Topic)
	return true, nil
}

// dropsDeleted reports, and counts, a timer whose topic was deleted or purged after its record was stored. It is dropped even if the topic
// exists again.
func (d *deliverer) dropsDeleted(destination string, p message.Properties, e dueindex.Entry) bool {
	return e.Offset < d.deps.Topics.DroppedBefore(destination, p) && d.deps.Parked.Dropped(destination, tombstone.ErrDeleted)
}

// writeMark records progress that no delivery carries.
func (d *deliverer) writeMark(ctx context.Context, mark dueindex.Mark) error {
	if d.acting {
		d.index.Adopt(mark)
		return nil
	}
	return d.append(ctx, &message.Message{
		Topic: ProgressTopic, Body: []byte("0"), BornTimestamp: d.now(), BornHost: d.deps.Host, StoreHost: d.deps.Host, Relocation: true,
	}, mark)
}

// append writes a message together with its mark. It keeps the buffer of the properties for reuse.
func (d *deliverer) append(ctx context.Context, m *message.Message, mark dueindex.Mark) (err error) {
	if !d.acting {
		stamp(m, mark)
		_, err = parked.Append(ctx, d, m)
	} else if _, err = parked.Append(ctx, d.deps.Escape, m); err == nil {
		d.index.Adopt(mark)
	}
	d.properties = m.Properties
	return err
}

// Write stages a record without waiting for its acknowledgement.
func (d *deliverer) Write(_ context.Context, r write.Request) write.Result {
	r.Destination = d.waitsFor
	result := d.deps.Pipeline.Stage(r)
	if result.Stored() {
		d.unread = true
		watermark.Raise(&d.written, result.Appended.End)
	}
	return result
}

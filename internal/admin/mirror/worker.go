package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/cluster/mirrored"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol"
)

const (
	// pollWait is the length of a long poll. A queue without a message in that time is idle.
	pollWait = 10 * time.Second
	// shortWait is how long a queue may be shorter than its copy. It is counted only while the source hides no messages.
	shortWait = 30 * time.Second
	// A record above overlapBytes is pulled again for a comparison only after a pause of overlapPause, in which the source may have restarted.
	overlapBytes = 16 << 10
	overlapPause = 200 * time.Millisecond
	// gatherBytes is the size from which the target's cost per append no longer matters.
	gatherBytes = 256 << 10
)

const divergedText = "diverged: "

// divergedError means that the source has other messages at offsets that were copied.
type divergedError struct{ topic, cause string }

func (e *divergedError) Error() string {
	remedy := "delete the topic at the target"
	if !mirrored.Ordinary(e.topic) { // a system topic cannot be deleted
		remedy = "restart this replica group of the target with empty stores"
	}
	return divergedText + e.cause + "; to copy the source's messages instead, " + remedy
}

// worker copies one queue. Each pull begins with the last copied record, which must not have changed.
type worker struct {
	*queues

	q       *queue
	last    protocol.MirrorEnd
	suspect bool
	short   time.Time

	pulledAt time.Time // of the last pull that continued the copy
	skipNext bool      // the next pull need not repeat the last record
}

// batch is the records that move a queue's end from one offset to another.
type batch struct {
	from int64
	to   protocol.MirrorEnd
	body []byte
}

// run copies up to end, and then follows the queue while it is active.
func (w *worker) run(ctx context.Context, end int64) error {
	before := w.last.End
	if err := w.catchUp(ctx, end); err != nil || w.last.End == before {
		return err
	}
	select {
	case w.polling <- struct{}{}:
		defer func() { <-w.polling }()
	default:
		return nil
	}
	for {
		p, err := w.from.pull(ctx, w.q.key, w.last.End, 1, pollWait)
		if err != nil || p.code == protocol.PullNotFound {
			return err
		}
		before, w.skipNext = w.last.End, false
		if err := w.catchUp(ctx, p.MaxOffset); err != nil || w.last.End == before {
			return err
		}
	}
}

// catchUp pulls each batch while the one before it is stored.
func (w *worker) catchUp(ctx context.Context, end int64) error {
	select {
	case w.copying <- struct{}{}:
		defer func() { <-w.copying }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	b, err := w.next(ctx, w.last)
	for err == nil && b.to.End > b.from {
		stored := make(chan error, 1)
		go func(b batch) { stored <- w.store(ctx, b) }(b)
		var next batch
		if b.to.End < end {
			next, err = w.gather(ctx, b.to, end)
		}
		switch failed := <-stored; {
		case admin.Is(failed, protocol.PullOffsetMoved): // another mirror was faster, or a failover has shortened the queue
			if err := w.reload(ctx); err != nil || w.last.End == b.from {
				return cmp.Or(err, failed)
			}
			// A small batch would be ready first, and make the other mirror discard its large one.
			if next, err = w.gather(ctx, w.last, end); w.last.End >= end {
				next = batch{}
			}
		case failed != nil:
			return failed
		default:
			w.last = b.to
		}
		if b = next; err == nil {
			w.publish()
		}
	}
	if err == nil {
		w.publish()
	}
	return err
}

func (w *worker) publish() {
	w.edit(func() { w.q.last, w.q.verified, w.q.suspect, w.q.problem = w.last, true, false, nil })
}

func (w *worker) reload(ctx context.Context) error {
	last, err := w.to.end(ctx, w.q.key)
	if err == nil {
		w.last, w.skipNext = last, false
	}
	return err
}

func (w *worker) store(ctx context.Context, b batch) error {
	req := &protocol.MirrorAppendRequest{Topic: w.q.key.topic, QueueID: w.q.key.id, From: b.from, To: b.to.End}
	return w.to.call(ctx, w.to.master(), req, b.body, nil, nil)
}

// gather joins the batches of a backlog, because most sources return only 32 records for a pull.
func (w *worker) gather(ctx context.Context, last protocol.MirrorEnd, end int64) (batch, error) {
	b, err := w.next(ctx, last)
	for err == nil && b.from < b.to.End && b.to.End < end && len(b.body) < gatherBytes {
		more, err := w.next(ctx, b.to)
		if err != nil || more.to.End == more.from || len(more.body) > gatherBytes { // the next batch begins with the same pull
			break
		}
		b.body, b.to = append(slices.Grow(b.body, gatherBytes+len(more.body)-len(b.body)), more.body...), more.to
	}
	return b, err
}

// next returns the batch after last. It is empty at the end of the source's queue.
func (w *worker) next(ctx context.Context, last protocol.MirrorEnd) (batch, error) {
	compare := (last.StoredAt > 0 || last.End > 0 && mirrored.Ordinary(w.q.key.topic)) && (!w.skipNext || time.Since(w.pulledAt) > overlapPause)
	for {
		offset := last.End
		if compare {
			offset--
		}
		p, err := w.from.pull(ctx, w.q.key, offset, pullCount, 0)
		if err == nil {
			err = w.verify(ctx, p, last, compare)
		}
		if err != nil {
			return batch{}, err
		}
		if len(p.records) > 0 && p.records[0].QueueOffset < last.End {
			p.body, p.records = p.body[p.records[0].Size:], p.records[1:]
		}
		b := batch{from: last.End, to: last, body: p.body}
		w.pulledAt = time.Now()
		switch n := len(p.records); {
		case n > 0:
			b.to, w.skipNext = mirrored.EndAfter(&p.records[n-1]), p.records[n-1].Size > overlapBytes
		case p.MinOffset > last.End: // expired
			b.to = protocol.MirrorEnd{End: p.MinOffset}
		case p.MaxOffset <= last.End:
		case compare: // the next record did not fit into the response
			compare = false
			continue
		case p.code == protocol.PullRetryImmediately && p.NextBeginOffset > last.End: // a gap, as in a promoted mirror
			b.to = protocol.MirrorEnd{End: p.NextBeginOffset}
		default:
			return b, fmt.Errorf("the source returns no message at offset %d, although its queue ends at %d", last.End, p.MaxOffset)
		}
		return b, nil
	}
}

// verify checks that a pull continues the copy that ends with last.
func (w *worker) verify(ctx context.Context, p pulled, last protocol.MirrorEnd, compare bool) error {
	if p.MaxOffset < last.End {
		hidden, err := w.from.hidesTail(ctx)
		if err != nil {
			return err
		}
		if w.short.IsZero() || hidden {
			w.short = time.Now()
		}
		cause := fmt.Sprintf("the source's queue ends at offset %d, but %d were copied", p.MaxOffset, last.End)
		if time.Since(w.short) < shortWait {
			return fmt.Errorf("%s; waiting for it", cause)
		}
		return &divergedError{w.q.key.topic, cause}
	}
	compared := compare && len(p.records) > 0 && p.records[0].QueueOffset < last.End
	copiedBy := w.q.roundTime
	if compared && last.StoredAt == 0 && p.records[0].StoreTimestamp > copiedBy { // messages are also copied while no round completes
		oldest, err := w.to.oldestTime(ctx)
		if err != nil {
			return err
		}
		copiedBy = oldest
	}
	switch {
	case compared && !wasCopied(&p.records[0], last, copiedBy):
		return &divergedError{w.q.key.topic, fmt.Sprintf("the source has another message at offset %d", last.End-1)}
	case !compared && (w.suspect && last.StoredAt > 0 || !w.short.IsZero()), compared && last.StoredAt == 0 && (w.suspect || !w.short.IsZero()):
		return &divergedError{w.q.key.topic, fmt.Sprintf("the message at offset %d has expired, so the queues cannot be compared", last.End-1)}
	}
	w.suspect, w.short = false, time.Time{}
	return nil
}

// wasCopied reports whether r is the source's record with which a copy ends. If that has expired at the target, r must not be newer
// than the time by which it was copied.
func wasCopied(r *message.Record, last protocol.MirrorEnd, copiedBy int64) bool {
	if last.StoredAt == 0 {
		return r.StoreTimestamp <= copiedBy
	}
	return mirrored.EndAfter(r) == last
}

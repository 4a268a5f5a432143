package light

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/broker/internal/staged"
	"github.com/quorate/quorate/broker/write"
	"github.com/quorate/quorate/internal/lightqueue"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/remoting"
	"github.com/quorate/quorate/replication"
	"github.com/quorate/quorate/store"
)

// recordBytes ends a record of changes. A store with small CommitLog files uses a quarter of a file.
const recordBytes = 64 << 10

// term is one period as master.
type term struct {
	*Engine

	roster  roster
	commits commits
	ended   chan struct{}
	logEnd  atomic.Int64  // CommitLog offset after the last record that responses may reflect
	copyDue chan struct{} // retention waits for the entries before copyEnd
	copyEnd atomic.Int64

	// writing is held from reading a position or a subscription to appending its change. It is taken before roster.mu.
	writing sync.Mutex
}

func newTerm(e *Engine) *term {
	t := &term{Engine: e, roster: newRoster(), ended: make(chan struct{}), copyDue: make(chan struct{}, 1)}
	t.logEnd.Store(e.Store.Appended().Load())
	return t
}

func (t *term) close() {
	t.writing.Lock()
	defer t.writing.Unlock()
	close(t.ended)
	t.roster.stopTimers()
}

func (t *term) closed() bool {
	select {
	case <-t.ended:
		return true
	default:
		return false
	}
}

// locked runs f under writing.
func (t *term) locked(f func() error) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	if t.closed() {
		return errEnded
	}
	return f()
}

// stage appends changes, in several records if they are many, and returns how many of them it has appended.
func (t *term) stage(changes []lightqueue.Change, relocation bool) (done int, err error) {
	limit := min(recordBytes, int(t.Store.FileSize()/4))
	for first := true; first || done < len(changes); first = false {
		end := done
		for size := 0; end < len(changes) && size < limit; end++ {
			size += changes[end].SizeMax()
		}
		at, err := staged.Append(t.Writer, &message.Message{
			Topic: lightqueue.Topic, Body: lightqueue.EncodeChanges(changes[done:end]),
			BornTimestamp: nowMillis(), BornHost: t.Host, StoreHost: t.Host, Rewrite: true, Relocation: relocation,
		})
		if err != nil {
			return done, err
		}
		done = end
		raise(&t.logEnd, at.End)
	}
	return done, nil
}

// write appends changes, and brings the roster up to date with them. The caller holds writing, and later calls await or flush.
func (t *term) write(changes []lightqueue.Change) error {
	if len(changes) == 0 {
		return nil
	}
	done, err := t.stage(changes, false)
	for i := range changes[:done] {
		c := &changes[i]
		if c.Kind != lightqueue.SetPosition {
			t.roster.apply(c)
			continue
		}
		if until := blockedUntil(&c.Position); len(c.Position.InFlight) > 0 {
			t.roster.block(c.Group, c.Queue, until)
			continue
		}
		// After the append: a message that arrived before it may have found the queue blocked.
		q, unknown := t.index.Queue(c.Queue)
		t.roster.unblock(c.Group, c.Queue, unknown != nil || q.End > c.Position.Next)
	}
	return err
}

func setPosition(queue, group string, p lightqueue.Position) lightqueue.Change {
	return lightqueue.Change{Kind: lightqueue.SetPosition, Queue: queue, Group: group, Position: p}
}

// blockedUntil is the last millisecond in which a message in flight blocks its queue.
func blockedUntil(p *lightqueue.Position) (until int64) {
	for i := range p.InFlight {
		until = max(until, p.InFlight[i].VisibleAt)
	}
	return until
}

func raise(v *atomic.Int64, to int64) {
	for old := v.Load(); old < to && !v.CompareAndSwap(old, to); {
		old = v.Load()
	}
}

// barrier is a write without a record. It is acknowledged when all changes so far are.
type barrier struct {
	term *term
	done func(remoting.Claim, error)
}

func (b *barrier) Find() (store.Appended, bool, error) {
	if b.term.closed() { // a later term may have other records at this position
		return store.Appended{}, false, errEnded
	}
	end := b.term.logEnd.Load()
	return store.Appended{Begin: max(end-1, 0), End: end, Count: 1}, true, nil
}

func (*barrier) Appended(store.Appended) {}

func (b *barrier) Written(r *write.Result, _ *replication.Group) {
	switch {
	case r.Err == nil:
		b.done(r.Claim(), nil)
	case b.term.closed():
		b.done(remoting.Claim{}, errEnded)
	default:
		b.done(remoting.Claim{}, r.Err)
	}
}

// arrival returns the end of the CommitLog, which stands for the time at which a request arrived.
func (t *term) arrival() int64 { return t.Store.Appended().Load() }

// whenAcknowledged calls done when all changes so far are as safe as a message, and this broker has proved that it still led at
// since. done must not block or take a lock.
func (t *term) whenAcknowledged(since int64, done func(remoting.Claim, error)) {
	b := &barrier{t, done}
	t.Writer.Submit(write.Request{Guard: b, Own: t.logEnd.Load() > since}, b)
	t.Writer.Kick()
}

// await is whenAcknowledged for callers that may block.
func (t *term) await(ctx context.Context, since int64) (remoting.Claim, error) {
	var claim remoting.Claim
	done := make(chan error, 1)
	t.whenAcknowledged(since, func(c remoting.Claim, err error) {
		claim = c
		done <- err
	})
	select {
	case err := <-done:
		return claim, err
	case <-ctx.Done():
		return remoting.Claim{}, context.Cause(ctx)
	}
}

// update makes a client's change under writing, and waits until it is acknowledged.
func (t *term) update(ctx context.Context, change func() error) (remoting.Claim, error) {
	if err := t.Writer.Writable(); err != nil {
		return remoting.Claim{}, err
	}
	since := t.arrival()
	if err := t.locked(change); err != nil {
		t.flush()
		return remoting.Claim{}, err
	}
	return t.await(ctx, since)
}

// flush has staged records written out.
func (t *term) flush() {
	if t.Store.Confirmed().Load() < t.logEnd.Load() {
		t.Store.Kick(false)
	}
}

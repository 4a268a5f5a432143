package staged

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/watermark"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/replication"
	"github.com/quorate/quorate/internal/store"
)

// ErrEnded is the error of a Journal that is closed.
var ErrEnded error = &write.Error{Stage: write.Authority, Err: errors.New("this broker is no longer master")}

// Journal is the records of one state in one term as master. Safe for concurrent use.
type Journal struct {
	store        *store.Store
	writer       *write.Pipeline
	lock         sync.Locker
	acknowledged func(end int64)

	end   atomic.Int64
	ended chan struct{}
}

// NewJournal begins at the end of the CommitLog. lock guards the state. acknowledged receives the CommitLog offset up to which its
// changes are safe, before any response; it must not block or take lock.
func NewJournal(s *store.Store, w *write.Pipeline, lock sync.Locker, acknowledged func(end int64)) *Journal {
	j := &Journal{store: s, writer: w, lock: lock, acknowledged: acknowledged, ended: make(chan struct{})}
	j.end.Store(j.Arrival())
	return j
}

// LogEnd is the CommitLog offset after the last record that the state reflects.
func (j *Journal) LogEnd() int64 { return j.end.Load() }

// Arrival returns the end of the CommitLog, which stands for the time at which a request arrived.
func (j *Journal) Arrival() int64 { return j.store.Appended().Load() }

// Stage appends m without waiting for anything. The caller later calls Await or Flush.
func (j *Journal) Stage(m *message.Message) (store.Appended, error) {
	result := j.writer.Stage(write.Request{Message: m})
	if result.Err != nil {
		return store.Appended{}, result.Err
	}
	watermark.Raise(&j.end, result.Appended.End)
	return result.Appended, nil
}

// Flush has staged records written out, and flushed if the policy requires that.
func (j *Journal) Flush() {
	if j.store.Confirmed().Load() < j.LogEnd() {
		j.store.Kick(false)
	}
}

// End closes the journal, after the change that is in flight.
func (j *Journal) End() {
	j.lock.Lock()
	defer j.lock.Unlock()
	close(j.ended)
}

// Ended is closed by End.
func (j *Journal) Ended() <-chan struct{} { return j.ended }

// Closed reports whether End was called.
func (j *Journal) Closed() bool {
	select {
	case <-j.ended:
		return true
	default:
		return false
	}
}

// Locked runs f under the state's lock.
func (j *Journal) Locked(f func() error) error {
	j.lock.Lock()
	defer j.lock.Unlock()
	if j.Closed() {
		return ErrEnded
	}
	return f()
}

// WhenAcknowledged calls done when all changes so far are as safe as a message, and this broker has proved that it still led at
// since. A later record is that proof. done must not block or take a lock.
func (j *Journal) WhenAcknowledged(since int64, done func(remoting.Claim, error)) {
	b := &barrier{j, done}
	j.writer.Submit(write.Request{Guard: b, Own: j.LogEnd() > since}, b)
	j.writer.Kick()
}

// Await is WhenAcknowledged for callers that may block.
func (j *Journal) Await(ctx context.Context, since int64) (remoting.Claim, error) {
	var claim remoting.Claim
	done := make(chan error, 1)
	j.WhenAcknowledged(since, func(c remoting.Claim, err error) {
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

// Update makes a client's change under the state's lock, and waits until it is acknowledged.
func (j *Journal) Update(ctx context.Context, change func() error) (remoting.Claim, error) {
	if err := j.writer.Writable(); err != nil {
		return remoting.Claim{}, err
	}
	since := j.Arrival()
	if err := j.Locked(change); err != nil {
		j.Flush()
		return remoting.Claim{}, err
	}
	return j.Await(ctx, since)
}

// barrier is a write without a record. It is acknowledged when everything that the state reflects is, so it also covers a
// request that only repeats an earlier one.
type barrier struct {
	journal *Journal
	done    func(remoting.Claim, error)
}

func (b *barrier) Find() (store.Appended, bool, error) {
	if b.journal.Closed() { // a later term may have other records at this position
		return store.Appended{}, false, ErrEnded
	}
	end := b.journal.LogEnd()
	return store.Appended{Begin: max(end-1, 0), End: end, Count: 1}, true, nil
}

func (*barrier) Appended(store.Appended) {}

func (b *barrier) Written(r *write.Result, _ *replication.Group) {
	switch {
	case r.Err == nil:
		b.journal.acknowledged(r.Appended.End)
		b.done(r.Claim(), nil)
	case b.journal.Closed():
		b.done(remoting.Claim{}, ErrEnded)
	default:
		b.done(remoting.Claim{}, r.Err)
	}
}

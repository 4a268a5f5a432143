package pop

import (
	"context"
	"encoding/json"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/broker/internal/staged"
	"github.com/quorate/quorate/broker/write"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/remoting"
	"github.com/quorate/quorate/replication"
	"github.com/quorate/quorate/store"
)

// state is the POP state of one term as master.
type state struct {
	*shared

	reviveTopic  string
	loadedAt     int64
	hasOrderFile bool // it lists batches, which close must replace
	offsetWrong  bool // the revive group's offset hides checkpoints until the next snapshot replaces it; guarded by mu
	polls        polls
	publisher    publisher
	sooner       chan struct{} // a checkpoint is due before wakeAt
	closed       atomic.Bool
	logEnd       atomic.Int64 // CommitLog offset after the last record that the table reflects

	mu sync.Mutex // held from an append to its apply, so that journal and table have the same order
	table
	owed       []*record // applied but not appended yet; nothing else is appended before them
	journalEnd int64     // queue offset after the last record
	ownFrom    int64     // the journal has none of RocketMQ's records from here to journalEnd
	replayFrom int64     // start of the last complete snapshot
	records    int       // appended since then, without the snapshot itself
	snapshotAt int64
	// No checkpoint needs repeating in the CommitLog file at renewedFile. renewFrom keeps snapshots from filling files by themselves.
	renewedFile, renewFrom int64
	wakeAt                 int64
	horizon                int64 // every RocketMQ ack that was due by then is imported
	counts                 map[subscription]*Counts
}

// locked runs f under mu.
func (s *state) locked(f func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed.Load() {
		return errEnded
	}
	return f()
}

// commit appends r and applies it. After an error, neither has happened. The caller holds mu, and later calls await or Kick.
func (s *state) commit(r *record) error {
	if err := s.payOwed(); err != nil {
		return err
	}
	s.applyingAt = s.Store.Appended().Load()
	if err := s.appendRecord(r); err != nil {
		return err
	}
	s.apply(r)
	if r.tag == tagCursor || r.Next > 0 {
		s.publisher.enqueue(s.queues[r.queueKey], s.logEnd.Load())
	}
	if len(r.Deltas) > 0 && r.PopTime+r.Invisible < s.wakeAt {
		signal(s.sooner)
	}
	return nil
}

// owe applies a change that cannot be refused, because its cause has already happened.
func (s *state) owe(r *record) {
	s.applyingAt = s.Store.Appended().Load()
	s.apply(r)
	s.owed = append(s.owed, r)
}

func (s *state) payOwed() error {
	for ; len(s.owed) > 0; s.owed = s.owed[1:] {
		if err := s.appendRecord(s.owed[0]); err != nil {
			return err
		}
	}
	s.owed = nil
	return nil
}

func (s *state) appendRecord(r *record) error {
	// RocketMQ takes the delivery times in a revive queue as its clock.
	m, err := s.encode(r, nowMillis())
	if err != nil {
		return err
	}
	m.Flag = journalFlag
	at, err := s.stage(m)
	if err != nil {
		return err
	}
	if at.QueueOffset != s.journalEnd {
		s.ownFrom = at.QueueOffset
	}
	s.journalEnd = at.QueueOffset + 1
	s.records++
	return nil
}

func (s *state) encode(r *record, deliverAt int64) (*message.Message, error) {
	r.Broker = s.Broker
	body, err := json.Marshal(r)
	properties := make(message.Properties, 0, 48).Append(message.Tags, r.tag).Append(propertyDeliverAt, strconv.FormatInt(deliverAt, 10))
	return &message.Message{
		Topic: s.reviveTopic, QueueID: journalQueue, Body: body, Properties: properties,
		BornTimestamp: nowMillis(), BornHost: s.Host, StoreHost: s.Host, Rewrite: true,
	}, err
}

// stage appends m without waiting for anything.
func (s *state) stage(m *message.Message) (store.Appended, error) {
	at, err := staged.Append(s.Writer, m)
	if err == nil {
		s.logEnd.Store(at.End)
	}
	return at, err
}

// barrier is a write without a record. It is acknowledged when everything that the table reflects is, so it also covers a
// request that only repeats an earlier one.
type barrier struct {
	state *state
	done  func(remoting.Claim, error)
}

func (b *barrier) Find() (store.Appended, bool, error) {
	if b.state.closed.Load() { // a later term may have other records at this position
		return store.Appended{}, false, errEnded
	}
	end := b.state.logEnd.Load()
	return store.Appended{Begin: max(end-1, 0), End: end, Count: 1}, true, nil
}

func (*barrier) Appended(store.Appended) {}

func (b *barrier) Written(r *write.Result, _ *replication.Group) {
	switch {
	case r.Err == nil:
		b.state.publisher.publish(r.Appended.End)
		b.done(r.Claim(), nil)
	case b.state.closed.Load():
		b.done(remoting.Claim{}, errEnded)
	default:
		b.done(remoting.Claim{}, r.Err)
	}
}

// arrived returns the end of the CommitLog, which stands for the time at which a request arrived.
func (s *shared) arrived() int64 { return s.Store.Appended().Load() }

// whenAcknowledged calls done when all changes so far are as safe as a message, and this broker has proved that it still led at
// since. A later record is that proof. done must not block or take mu.
func (s *state) whenAcknowledged(since int64, done func(remoting.Claim, error)) {
	b := &barrier{s, done}
	s.Writer.Submit(write.Request{Guard: b, Own: s.logEnd.Load() > since}, b)
	s.Writer.Kick()
}

// await is whenAcknowledged for callers that may block.
func (s *state) await(ctx context.Context, since int64) (remoting.Claim, error) {
	var claim remoting.Claim
	done := make(chan error, 1)
	s.whenAcknowledged(since, func(c remoting.Claim, err error) {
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

// update makes a client's change under mu and waits until it is acknowledged.
func (s *state) update(ctx context.Context, change func() error) (remoting.Claim, error) {
	if err := s.Writer.Writable(); err != nil {
		return remoting.Claim{}, err
	}
	since := s.arrived()
	if err := s.locked(change); err != nil {
		s.flush()
		return remoting.Claim{}, err
	}
	return s.await(ctx, since)
}

// flush has staged records written out, and flushed if the policy requires that.
func (s *state) flush() {
	if s.Store.Confirmed().Load() < s.logEnd.Load() {
		s.Store.Kick(false)
	}
}

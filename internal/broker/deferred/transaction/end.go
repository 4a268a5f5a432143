package transaction

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/broker/core/parked"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/replication"
	"github.com/quorate/quorate/internal/store"
)

// Routes are the requests about transactions.
func (t *Transactions) Routes() []remoting.Route {
	return []remoting.Route{
		remoting.Handle(remoting.Data, t.end),
		remoting.Handle(remoting.Admin, t.resume),
	}
}

// end is END_TRANSACTION. An unknown state gets no answer at all, as in RocketMQ: clients do not wait for one. A replica that
// stands in for its master decides while it does, if another group takes what it may not write (ADR 0015); any other refuses
// as RocketMQ's do.
func (t *Transactions) end(ctx context.Context, call remoting.Call[protocol.EndTransactionRequest]) (*remoting.Reply, error) {
	if !t.deps.Replica() {
		reply, err := t.decide(ctx, call, nil)
		if err == nil {
			err = t.confirmCommit(ctx, call)
		}
		if err == nil {
			err = t.proveOutcome(ctx, call, reply)
		}
		if err != nil {
			return nil, err
		}
		return reply, nil
	}
	if s := t.standing.Load(); s != nil && s.enter() {
		defer s.deciding.Done()
		return s.tx.decide(ctx, call, s.out)
	}
	return nil, protocol.Errorf(protocol.SlaveNotAvailable, "this broker is a replica; commit or roll back on the master")
}

// decide carries a decision out. With out nothing is written here: the message goes to another group, and the progress of
// the check is all that says so to the master that comes back.
func (t *Transactions) decide(ctx context.Context, call remoting.Call[protocol.EndTransactionRequest], out Escape) (*remoting.Reply, error) {
	h := call.Header
	want := decision(h.CommitOrRollback)
	if want != commit && want != rollback {
		return remoting.NoReply, nil
	}
	select {
	case <-*t.loaded.Load():
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := t.verifyHalf(ctx, call); err != nil {
		return nil, err
	}
	record, release, err := t.readNamed(ctx, h.CommitLogOffset)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := checkHalf(&record, h); err != nil {
		return nil, err
	}
	age, err := t.checkDeadline(&record, h, call.Received)
	if err == nil {
		err = t.recoverCommit(ctx, &record)
	}
	if err != nil {
		return nil, err
	}
	first := firstOffset(&record)
	prior, at, err := t.claim(first, place{record.QueueOffset, record.PhysicalOffset}, want)
	switch {
	case err != nil:
		t.deps.Logger.Warn("commit or rollback rejected: transaction already ended", "half_offset", first, "wanted", want.String())
		return nil, protocol.Errorf(protocol.IllegalOperation, "the transaction was already committed, rolled back or abandoned")
	case prior == want:
		return &remoting.Reply{}, nil
	case prior != undecided:
		t.deps.Logger.Warn("commit or rollback rejected: conflicts with an earlier outcome", "half_offset", first, "wanted", want.String(), "was", prior.String())
		return nil, protocol.Errorf(protocol.IllegalOperation, "the transaction is already %s", prior)
	case want == rollback && !t.admitRollback(first, call.Received):
		t.settle(first, at, undecided)
		return &remoting.Reply{}, nil
	}
	var claim remoting.Claim
	switch {
	case want == commit && out != nil:
		err = t.give(ctx, &record, out)
	case want == commit:
		claim, err = t.release(ctx, &record, at, call.Received)
	}
	if err != nil {
		t.settle(first, at, undecided)
		return nil, err
	}
	t.count(&record, want, age)
	for _, o := range t.settle(first, at, want) {
		if out != nil {
			break
		}
		if err := t.announce(ctx, o); err != nil {
			return nil, err
		}
	}
	return &remoting.Reply{Claim: claim}, nil
}

// count adds a decided transaction to the metrics.
func (t *Transactions) count(half *message.Record, outcome decision, age time.Duration) {
	if name, _, ok := realPlace(half.Properties); ok && outcome == commit {
		t.deps.Meter.Committed(name, min(max(age, 0), time.Duration(t.reserved.Load())))
	} else if ok {
		t.deps.Meter.RolledBack(name)
	}
}

// announce queues the op record of a decided offset.
func (t *Transactions) announce(ctx context.Context, queueOffset int64) error {
	select {
	case t.ops <- queueOffset:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// readNamed reads the record at a CommitLog offset that a request names. Its error is a response.
func (t *Transactions) readNamed(ctx context.Context, offset int64) (r message.Record, release func(), err error) {
	stored, release, err := t.deps.Log.HoldRecord(ctx, offset)
	if errors.Is(err, store.ErrRecordNotFound) {
		return r, nil, protocol.Errorf(protocol.SystemError, "find prepared transaction message failed")
	}
	if err == nil {
		if r, err = message.DecodeRecord(stored, true); err == nil {
			return r, release, nil
		}
		release()
	}
	// END_TRANSACTION is one-way, so the response alone would go unseen.
	t.deps.Logger.Error("cannot read half message; the transaction is unchanged", "physical_offset", offset, "error", err)
	return r, nil, protocol.Errorf(protocol.SystemError, "cannot read the half message at offset %d: %v", offset, err)
}

// checkDeadline returns the age of a half message, and refuses the producer's own decision after the message's immunity time.
// As in RocketMQ, that deadline is never shorter than transactionTimeOut.
func (t *Transactions) checkDeadline(r *message.Record, h *protocol.EndTransactionRequest, now time.Time) (time.Duration, error) {
	age, err := t.age(r, now)
	if err != nil {
		return 0, protocol.Errorf(protocol.SystemError, "cannot read the first record of the transaction: %v", err)
	}
	fromCheck := h.FromTransactionCheck != nil && *h.FromTransactionCheck
	if limit, ok := immunity(r.Properties); ok && !fromCheck && age > max(limit, t.live.Load().Timeout) {
		return 0, protocol.Errorf(protocol.IllegalOperation, "message has expired; its transaction state can only be checked")
	}
	return age, nil
}

// checkHalf tells why a request does not fit the record it names.
func checkHalf(r *message.Record, h *protocol.EndTransactionRequest) error {
	if string(r.Topic) != topic.Half {
		return protocol.Errorf(protocol.SystemError, "the message at that offset is not a prepared transaction message")
	}
	if r.Properties.Get(message.ProducerGroup) != h.ProducerGroup {
		return protocol.Errorf(protocol.SystemError, "the producer group wrong")
	}
	if r.QueueOffset != h.TranStateTableOffset {
		return protocol.Errorf(protocol.SystemError, "the transaction state table offset wrong")
	}
	if r.PhysicalOffset != h.CommitLogOffset {
		return protocol.Errorf(protocol.SystemError, "the commit log offset wrong")
	}
	return nil
}

// release stores the message itself. Its property bytes stay as those of the half message. A flush or replica that did not
// answer in time leaves it appended, which is committed: RocketMQ answers success then (but see confirmCommit). A mastership that ended
// meanwhile proves nothing.
func (t *Transactions) release(ctx context.Context, half *message.Record, at place, received time.Time) (remoting.Claim, error) {
	name, queue, ok := realPlace(half.Properties)
	if !ok {
		return remoting.Claim{}, protocol.Errorf(protocol.SystemError, "the half message has no valid REAL_TOPIC and REAL_QID")
	}
	t.deps.Tombstones.AwaitPurge(ctx, name, nil)
	if err := t.checkDestination(half); t.deps.Parked.Dropped(name, err) {
		return remoting.Claim{}, nil
	} else if err != nil {
		return remoting.Claim{}, err
	}
	m := message.Message{
		Topic: name, QueueID: queue, Flag: half.Flag, SysFlag: half.SysFlag&^message.TransactionRollback | message.TransactionCommit,
		Properties: slices.Clone(half.Properties), Body: half.Body, BornTimestamp: half.BornTimestamp, BornHost: half.BornHost,
		StoreHost: half.StoreHost, ReconsumeTimes: half.ReconsumeTimes, PreparedTransactionOffset: at.physical,
	}
	if !t.deps.Levels.Park(&m, time.Now()) {
		t.deps.Timers.Divert(&m)
	}
	request := write.Request{Message: &m, Received: received, Destination: name, Guard: t.deps.CommitGuard(&m, firstOffset(half))}
	r := parked.Rewrite(ctx, t.deps.Writer, request)
	if r.Err != nil && t.deps.Parked.Dropped(name, r.Err) {
		return remoting.Claim{}, nil
	}
	if r.Err != nil && (r.Appended.End == 0 || errors.Is(r.Err, replication.ErrFenced)) {
		return remoting.Claim{}, r.Err
	}
	return r.Claim(), nil
}

// realPlace is where the message of a half record goes.
func realPlace(p message.Properties) (name string, queue int32, ok bool) {
	name = p.Get(message.RealTopic)
	n, err := strconv.ParseInt(p.Get(message.RealQueueID), 10, 32)
	return name, int32(n), err == nil && name != "" && n >= 0 && name != topic.Half && name != topic.OpHalf
}

// firstOffset identifies a half message: the queue offset at which it first lay.
func firstOffset(r *message.Record) int64 {
	if text, ok := r.Properties.Lookup(message.PreparedQueueOffset); ok {
		if n, err := strconv.ParseInt(string(text), 10, 64); err == nil && n >= 0 {
			return n
		}
	}
	return r.QueueOffset
}

// immunity is how long a half message must not be checked, if it says so itself.
func immunity(p message.Properties) (time.Duration, bool) {
	text, ok := p.Lookup(message.CheckImmunityTime)
	if !ok {
		return 0, false
	}
	n, err := strconv.ParseInt(string(text), 10, 32)
	if err != nil || n < 0 {
		return 0, false
	}
	return time.Duration(n) * time.Second, true
}

// resume is RESUME_CHECK_HALF_MESSAGE: a message that was given up goes back to the half topic with its checks at zero.
func (t *Transactions) resume(ctx context.Context, call remoting.Call[protocol.ResumeCheckHalfMessageRequest]) (*remoting.Reply, error) {
	_, offset, err := message.ParseOffsetID(call.Header.MsgID)
	if err != nil {
		return nil, protocol.Errorf(protocol.InvalidParameter, "msgId: %v", err)
	}
	record, release, err := t.readNamed(ctx, offset)
	if err != nil {
		return nil, err
	}
	defer release()
	if name := string(record.Topic); name != topic.CheckMaxTime && name != topic.Half {
		return nil, protocol.Errorf(protocol.SystemError, "the message at offset %d is not a half message: its topic is %s", offset, name)
	}
	m := again(&record, 0)
	if string(record.Topic) == topic.CheckMaxTime {
		m, _ = restart(&record) // the next round parks one without a destination
	}
	r := parked.Rewrite(ctx, t.deps.Writer, write.Request{Message: &m, Received: call.Received})
	if r.Err != nil {
		return nil, protocol.Errorf(protocol.SystemError, "cannot resume the transaction check: %v", r.Err)
	}
	t.deps.Durability.RequestFlush()
	if err := t.deps.Durability.Durable().Wait(ctx, r.Appended.End); err != nil {
		return nil, protocol.Errorf(protocol.SystemError, "transaction check resumed but not flushed to disk: %v", err)
	}
	return &remoting.Reply{Claim: r.Claim()}, nil
}

// restart turns an abandoned half message into a new one, with its own age and check count.
func restart(r *message.Record) (message.Message, bool) {
	m := r.Message()
	m.Topic, m.QueueID = topic.Half, 0
	m.Properties = slices.Clone(r.Properties).Without(message.PreparedQueueOffset, message.TransactionCheckTime)
	_, _, ok := realPlace(m.Properties)
	return m, ok
}

// again is a half record as the message that appends it once more, counted as checked the given number of times.
func again(r *message.Record, checks int) message.Message {
	properties := append(message.Properties(nil), r.Properties...)
	properties = properties.Set(message.TransactionCheckTime, strconv.Itoa(checks))
	if string(r.Topic) == topic.Half && !properties.Has(message.PreparedQueueOffset) {
		properties = properties.Set(message.PreparedQueueOffset, strconv.FormatInt(r.QueueOffset, 10))
	}
	return message.Message{
		Topic: topic.Half, Flag: r.Flag, SysFlag: r.SysFlag, Properties: properties, Body: r.Body, BornTimestamp: r.BornTimestamp,
		BornHost: r.BornHost, StoreHost: r.StoreHost, ReconsumeTimes: r.ReconsumeTimes,
	}
}

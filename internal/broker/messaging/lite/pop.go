package lite

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/broker/access/quota"
	"github.com/quorate/quorate/internal/broker/backup/archive"
	"github.com/quorate/quorate/internal/broker/core/staged"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/store"
	"github.com/quorate/quorate/internal/store/lmq"
)

const (
	// responseBytesMax bounds the messages of a response, unless it has only one.
	responseBytesMax = 4 << 20
	// orderlyQueue is the revive queue in the handles of orderly pops (KeyBuilder.POP_ORDER_REVIVE_QUEUE).
	orderlyQueue = 999
	// termPoll is how soon a pop that waits for a quota notices the end of the term.
	termPoll = 100 * time.Millisecond
	// retryPause is how long a lite topic that cannot be read is left alone.
	retryPause = time.Second
	// fetchPause is how soon one is read again whose messages are being fetched from the archive.
	fetchPause = 20 * time.Millisecond
)

// popping is one POP_LITE_MESSAGE request.
type popping struct {
	*protocol.PopLiteMessageRequest

	header       protocol.PopLiteMessageResponse
	batches      []*batch
	wanted       int
	count, bytes int
}

// batch is consecutive messages of one lite topic.
type batch struct {
	store.GetResult

	before   lmq.Progress // as it was when they were read
	from     int64
	most     int  // messages that may be delivered
	repeated bool // by the attempt that received them before
	repeats  []int32
}

func (t *term) pop(ctx context.Context, c remoting.Call[protocol.PopLiteMessageRequest]) (*remoting.Reply, error) {
	h := c.Header
	if h.MaxMsgNum < 1 || h.MaxMsgNum > lmq.DeliveriesMax || len(h.AttemptID) > idBytesMax {
		return nil, protocol.Errorf(protocol.InvalidParameter, "maxMsgNum must be from 1 to %d, and attemptId at most %d bytes", lmq.DeliveriesMax, idBytesMax)
	}
	if err := t.checkInvisible(h.InvisibleTime); err != nil {
		return nil, err
	}
	p := &popping{PopLiteMessageRequest: h, wanted: int(h.MaxMsgNum)}
	p.header = protocol.PopLiteMessageResponse{PopTime: nowMillis(), InvisibleTime: h.InvisibleTime, ReviveQueueID: orderlyQueue}
	since := t.Arrival()
	err := t.pollWithinQuota(ctx, c, p)
	if err == nil && p.count == 0 {
		t.Meter.Missed()
		return &remoting.Reply{Code: protocol.PollingTimeout, Remark: "NO_MESSAGE_IN_QUEUE", Header: &p.header}, nil
	}
	var claim remoting.Claim
	if err == nil {
		claim, err = t.Await(ctx, since)
	}
	if err != nil {
		staged.Warn(ctx, t.Logger, "cannot record that a failed pop delivered nothing; its messages return after their invisible time", t.withdraw(p))
		return nil, err
	}
	t.Meter.Pulled([]byte(h.ConsumerGroup), []byte(h.Topic), int64(p.count), int64(p.bytes), time.Since(time.UnixMilli(p.header.PopTime)))
	return p.reply(claim), nil
}

func (p *popping) reply(claim remoting.Claim) *remoting.Reply {
	reply := &remoting.Reply{Remark: "FOUND", Header: &p.header, Claim: claim, Done: p.release}
	repeats := make([]byte, 0, 2*p.count)
	for _, b := range p.batches {
		for _, v := range b.Views {
			reply.Parts = append(reply.Parts, v.Bytes)
		}
		for _, n := range b.repeats {
			repeats = append(strconv.AppendInt(repeats, int64(n), 10), ';')
		}
	}
	p.header.OrderCountInfo = string(repeats[:len(repeats)-1])
	return reply
}

func (p *popping) release() {
	for _, b := range p.batches {
		b.Release()
	}
}

// pollWithinQuota has a throttled pop wait outside the line of long polls, where it would hold up other users.
func (t *term) pollWithinQuota(ctx context.Context, c remoting.Call[protocol.PopLiteMessageRequest], p *popping) error {
	key, deadline := readerKey{p.Topic, p.ConsumerGroup, p.ClientID}, pollDeadline(c.Received, p.PollTime)
	var account *quota.Receive
	if t.Quotas.LimitsReceives() {
		caller, until := quota.Caller{Topic: []byte(p.Topic), Group: []byte(p.ConsumerGroup), User: quota.User(c.Command)}, deadline
		if p.PollTime <= 0 {
			until = c.Received.Add(t.Quotas.DelayMax())
		}
		account = t.Quotas.Receive(caller, until)
	}
	if account == nil {
		return t.poll(ctx, c, key, deadline, func(r *reader) (bool, error) { return t.tryPop(ctx, p, r) })
	}
	defer account.Close()
	try := func(r *reader) (bool, error) {
		p.wanted = account.Allow(int(p.MaxMsgNum))
		found, err := t.tryPop(ctx, p, r) // wanting nothing, it only passes its turn on
		var pending bool
		if t.roster.with(func() { pending = r.pending() }); account.Throttled() && pending {
			return true, err
		}
		account.Settle(p.count, p.bytes)
		return found, err
	}
	for {
		if err := t.poll(ctx, c, key, deadline, try); err != nil || !account.Throttled() {
			return err
		}
		if !c.Yield() {
			return account.Refuse()
		}
		waited := account.Wait(ctx, termPoll)
		c.Resume()
		switch {
		case !waited && p.PollTime <= 0:
			return account.Refuse()
		case !waited || t.Closed():
			return nil
		}
	}
}

// tryPop reads the ready lite topics without a lock, and then delivers those that have not changed.
func (t *term) tryPop(ctx context.Context, p *popping, r *reader) (bool, error) {
	defer t.roster.with(func() {
		if r.pending() {
			r.wake()
		}
	})
	if err := t.Writer.Writable(); err != nil {
		return false, err
	}
	var full bool
	t.roster.with(func() {
		full = len(t.roster.blocked[r.group]) >= blockedMax
		r.repeat(p.AttemptID)
	})
	if full {
		return false, errBlocked
	}
	for {
		failed := t.gather(ctx, p, r)
		if len(p.batches) == 0 {
			return false, failed
		}
		if err := t.Locked(func() error { return t.deliver(p, r) }); err != nil || p.count > 0 {
			return true, err
		}
	}
}

// gather fills the response. A lite topic that fails does not hold up the others.
func (t *term) gather(ctx context.Context, p *popping, r *reader) (failed error) {
	for p.count < p.wanted && p.bytes < responseBytesMax {
		queue, ok, err := t.nextReady(ctx, r, p.count == 0)
		if !ok {
			return cmp.Or(failed, err)
		}
		if slices.ContainsFunc(p.batches, func(b *batch) bool { return b.before.Queue.Name == queue }) {
			continue
		}
		b, err := t.look(queue, r.group, p.AttemptID, p.wanted-p.count)
		if b != nil {
			err = t.read(b)
		}
		switch miss, missed := errors.AsType[*archive.Miss](err); {
		case missed:
			miss.Start()
			t.roster.block(r.group, queue, time.Now().Add(fetchPause).UnixMilli())
		case errors.Is(err, store.ErrBusy):
			t.roster.with(func() { r.add(queue) })
			return protocol.Errorf(protocol.SystemBusy, "[OVERLOAD]system busy, not enough memory for reads; retry later")
		case err != nil:
			t.roster.block(r.group, queue, time.Now().Add(retryPause).UnixMilli())
			failed = cmp.Or(failed, err)
		case b == nil:
		case b.Count == 0 && b.NextBegin > b.from && (b.Status == store.NoMatchedMessage || b.Status == store.OffsetTooSmall && t.Archive.Keeps(queue)):
			b.Release()
			err := t.Locked(func() error { return t.passLost(b, r) })
			if t.Flush(); err != nil {
				t.roster.block(r.group, queue, time.Now().Add(retryPause).UnixMilli())
				failed = cmp.Or(failed, err)
			} else if b.Aged > 0 {
				t.Aged(r.group, queue, b.Aged)
			}
		case b.Count == 0 || b.NextBegin != b.from+int64(b.Count): // retention or a deletion came between
			b.Release()
			t.roster.block(r.group, queue, nowMillis())
		case p.count > 0 && p.bytes+b.Bytes > responseBytesMax:
			b.Release()
			t.roster.with(func() { r.addFirst(queue) })
			return failed
		default:
			p.batches, p.count, p.bytes = append(p.batches, b), p.count+b.Count, p.bytes+b.Bytes
		}
	}
	return failed
}

// read fills a batch with consecutive messages. It stays empty if the first offsets are those of lost messages.
func (t *term) read(b *batch) error {
	queue := b.before.Queue.Name
	err := t.Archive.Get(queue, 0, b.from, b.most, responseBytesMax, nil, &b.GetResult)
	if err == nil && b.Count > 0 && b.NextBegin != b.from+int64(b.Count) {
		b.Release()
		b.GetResult = store.GetResult{}
		err = t.Archive.Get(queue, 0, b.from, 1, responseBytesMax, nil, &b.GetResult)
	}
	return err
}

// passLost moves the reader's group past the offsets of an empty batch, which are hidden, have expired in the archive or whose loss an operator has
// accepted. The caller holds writing.
func (t *term) passLost(b *batch, r *reader) error {
	queue := b.before.Queue.Name
	now, err := t.index.Progress(queue, r.group)
	if err == nil && b.current(&now) {
		p := now.Position
		p.Next = max(p.Next, b.NextBegin)
		if p.InFlight = slices.DeleteFunc(p.InFlight, func(d lmq.Delivery) bool { return d.Offset < b.NextBegin }); len(p.InFlight) == 0 {
			p.Attempt = ""
		}
		err = t.write([]lmq.Change{setPosition(queue, r.group, p)})
	}
	if err == nil {
		t.roster.with(func() { r.add(queue) })
	}
	return err
}

// current reports whether the position and the queue are still those from which the batch was read.
func (b *batch) current(now *lmq.Progress) bool {
	return now.Mention == b.before.Mention && now.Queue.DeletedAt == b.before.Queue.DeletedAt && now.Queue.End >= b.NextBegin
}

// look returns the messages that a lite topic may deliver now, without reading them, or nil. Unacknowledged ones come first, and alone.
func (t *term) look(queue, group, attempt string, wanted int) (*batch, error) {
	awaited := t.Store.AwaitsRefill() // also before the read, during which a refill may end
	before, err := t.index.Progress(queue, group)
	if err != nil {
		return nil, err
	}
	q, position := &before.Queue, &before.Position
	first := q.First
	if position.Committed() < first {
		first = t.first(q)
	}
	if position.Committed() < first && (awaited || t.Store.AwaitsRefill()) {
		return nil, archive.ErrAwaited
	}
	repeated := attempt != "" && attempt == position.Attempt
	if until := blockedUntil(position); !repeated && len(position.InFlight) > 0 && until >= nowMillis() {
		t.roster.block(group, queue, until)
		return nil, nil
	}
	position.InFlight = slices.DeleteFunc(position.InFlight, func(d lmq.Delivery) bool { return d.Offset < first })
	from, most := max(position.Committed(), first), wanted
	if open := position.InFlight; len(open) > 0 {
		for most = 1; most < min(len(open), wanted) && open[most].Offset == from+int64(most) && open[most].PopTime == open[0].PopTime; {
			most++
		}
	}
	if from >= q.End {
		return nil, nil
	}
	return &batch{before: before, from: from, most: most, repeated: repeated}, nil
}

// deliver records that the batches are in flight, and drops those that are no longer the reader's to deliver. The caller holds writing.
func (t *term) deliver(p *popping, r *reader) error {
	p.header.PopTime = nowMillis() // a slow read must not shorten the invisible time
	changes := make([]lmq.Change, 0, len(p.batches))
	var queues []string
	p.batches = slices.DeleteFunc(p.batches, func(b *batch) bool {
		queue, valid := b.before.Queue.Name, false
		now, err := t.index.Progress(queue, r.group) // the next look reports an error
		t.roster.with(func() {
			if valid = err == nil && b.current(&now) && r.reads(queue); !valid {
				r.add(queue)
			}
		})
		if !valid {
			p.count, p.bytes = p.count-b.Count, p.bytes-b.Bytes
			b.Release()
			return true
		}
		changes, queues = append(changes, setPosition(queue, r.group, b.delivered(p))), append(queues, queue)
		return false
	})
	err := t.write(changes)
	t.roster.with(func() {
		if err != nil {
			for _, queue := range queues {
				r.add(queue)
			}
		} else if r.consumed = time.Now(); p.AttemptID != "" {
			r.remember(attempt{p.AttemptID, queues})
		}
	})
	return err
}

// delivered returns the position with the batch in flight, and sets its repeat counts.
func (b *batch) delivered(p *popping) lmq.Position {
	old := b.before.Position
	next := lmq.Position{Next: max(old.Next, b.NextBegin), Attempt: p.AttemptID, InFlight: make([]lmq.Delivery, max(b.Count, len(old.InFlight)))}
	copy(next.InFlight, old.InFlight)
	b.repeats = make([]int32, b.Count)
	for i := range b.repeats {
		if i < len(old.InFlight) {
			if b.repeats[i] = old.InFlight[i].Repeats; !b.repeated && !old.InFlight[i].Suspended {
				b.repeats[i]++
			}
		}
		next.InFlight[i] = lmq.Delivery{
			Offset: b.from + int64(i), PopTime: p.header.PopTime, VisibleAt: p.header.PopTime + p.InvisibleTime, Repeats: b.repeats[i],
		}
	}
	return next
}

// withdraw handles a pop that no consumer received: its messages return at once, and not as repeats. That is recorded too, because the
// pop's own record may still be replicated.
func (t *term) withdraw(p *popping) error {
	if p.release(); len(p.batches) == 0 {
		return nil
	}
	defer t.Flush()
	return t.Locked(func() error {
		var changes []lmq.Change
		for _, b := range p.batches {
			now, err := t.index.Progress(b.before.Queue.Name, p.ConsumerGroup)
			if err != nil {
				return err
			}
			changed := false
			for i := range now.Position.InFlight {
				if d := &now.Position.InFlight[i]; d.PopTime == p.header.PopTime && now.Position.Attempt == p.AttemptID {
					d.VisibleAt, d.Suspended, changed = d.PopTime, true, true
				}
			}
			if changed {
				changes = append(changes, setPosition(now.Queue.Name, p.ConsumerGroup, now.Position))
			}
		}
		return t.write(changes)
	})
}

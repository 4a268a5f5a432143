package pop

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/broker/backup/archive"
	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/staged"
	"github.com/quorate/quorate/internal/cluster/membership"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// initFromStart is the initMode of a new group that starts at the oldest message.
const initFromStart = 0

var errInflightFull = protocol.Errorf(protocol.PollingFull,
	"too many popped messages are unacknowledged; acknowledge them, or raise popInflightMessagesMax")

// popping is one POP_MESSAGE request.
type popping struct {
	request
	response

	fromEnd bool
	// awaitsLevel means that the last attempt stopped at a priority level whose messages must be fetched from the archive.
	// With skipsArchive, that fetch has failed, and attempts go on to the lower levels.
	awaitsLevel, skipsArchive bool
}

func (s *state) pop(ctx context.Context, c remoting.Call[protocol.PopMessageRequest]) (*remoting.Reply, error) {
	h := c.Header
	p := &popping{
		request: request{
			subscription: subscription{h.Topic, h.ConsumerGroup}, attempt: h.AttemptID,
			pollKind: pollKind{queueID: h.QueueID, orderly: isTrue(h.Order), expression: h.Exp},
		},
		response: response{wanted: int(h.MaxMsgNums), header: protocol.PopMessageResponse{InvisibleTime: h.InvisibleTime}},
		fromEnd:  h.InitMode != initFromStart,
	}
	if p.orderly {
		p.header.ReviveQueueID = orderlyQueue
	}
	if err := cmp.Or(checkCount(h.MaxMsgNums), s.checkInvisible(h.InvisibleTime), s.Refusal()); err != nil {
		return nil, err
	}
	if err := s.prepare(&p.request, h.ExpType); err != nil {
		return nil, err
	}
	if text := c.Command.Ext.Get(protocol.FieldWidePop); text != "" && !p.orderly && !p.byPriority {
		if wide, err := strconv.Atoi(text); err == nil {
			p.wanted = min(max(wide, p.wanted), protocol.WidePopMax)
		}
	}
	s.Clients.Note(c.Conn.ID(), p.group, membership.Usage{Popped: nowMillis()})
	since := s.Arrival()
	if err := s.pollByPriority(ctx, c, p); err != nil {
		return nil, err
	}
	if p.count == 0 {
		s.Meter.Missed()
		return &remoting.Reply{Code: protocol.PollingTimeout, Remark: "NO_MESSAGE_IN_QUEUE", Header: &p.header}, nil
	}
	claim, err := s.Await(ctx, since)
	if err != nil {
		staged.Warn(ctx, s.Logger, "cannot record that a failed pop delivered nothing; retrying", s.abandon(p))
		return nil, err
	}
	for _, b := range p.batches {
		b.conclude(p)
	}
	s.Meter.Pulled([]byte(p.group), []byte(p.topic), int64(p.count), int64(p.bytes), time.Since(time.UnixMilli(p.header.PopTime)))
	p.describe()
	reply := p.reply(func(b *batch) []byte {
		if b.key.Topic == p.topic || s.config.Load().ReturnRetryTopic {
			return nil
		}
		return b.recode(p.topic, s.Broker, handle{batchID{b.start, p.header.PopTime}, h.InvisibleTime, journalQueue})
	})
	reply.Claim = claim
	return reply, nil
}

func checkCount(count int32) error {
	if count < 1 || count > batchMax {
		return protocol.Errorf(protocol.InvalidParameter, "maxMsgNums %d is outside the range 1 to %d", count, batchMax)
	}
	return nil
}

func (s *shared) checkInvisible(millis int64) error {
	if most := s.InvisibleMax.Milliseconds(); millis < 0 || millis > most {
		return protocol.Errorf(protocol.InvalidParameter, "invisibleTime %d ms is outside the range 0 to %d ms (timerMaxDelaySec)", millis, most)
	}
	return nil
}

// tryPop visits every queue once. A queue that fails does not hold up the others.
func (s *state) tryPop(p *popping) (bool, error) {
	if err := s.Writer.Writable(); err != nil {
		return false, err
	}
	p.header.PopTime, p.header.RestNum = nowMillis(), 0
	lists := [2][]queueKey{s.queuesOfAttempt(&p.request), p.retries}
	if s.retriesFirst(&p.request) {
		slices.Reverse(lists[:])
	}
	var failed error
	for _, keys := range lists {
		for _, key := range keys {
			err := s.take(p, key)
			for errors.Is(err, errChanged) {
				err = s.take(p, key)
			}
			if miss, ok := errors.AsType[*archive.Miss](err); ok && !archive.Missed(failed) {
				miss.Start() // only one, because a pop may need no more; even if other queues have messages, so that this one gets its turn
				failed = err
			}
			failed = cmp.Or(failed, err)
			if p.keepPriority(err); p.awaitsLevel {
				s.Flush()
				return false, err
			}
		}
	}
	if p.count > 0 {
		return true, nil
	}
	s.Flush()
	return false, failed
}

var errChanged = errors.New("the queue's cursor changed during the read")

// take adds messages of one queue to the response. It reads them without holding mu.
func (s *state) take(p *popping, key queueKey) error {
	_, high, err := logread.QueueBounds(s.Store, key.Topic, key.ID)
	if err != nil {
		return err
	}
	q, backlog, err := s.openForPop(key, p.fromEnd, high)
	if err != nil || backlog == 0 || p.full() {
		p.header.RestNum += backlog
		return err
	}
	q.reading.Lock()
	defer q.reading.Unlock()
	s.mu.Lock()
	v, version := p.view(key, q.next, q.ordered), q.version
	count, err := s.allowance(&p.request, q, min(p.wanted-p.count, batchMax))
	s.mu.Unlock()
	if count == 0 {
		return err
	}
	var b *batch
	if p.orderly {
		b, err = s.readInOrder(key, v, count)
	} else {
		b, err = s.read(key, v, firstOffset(v.ordered, v.next), count)
	}
	if err != nil {
		if p.waitsFor(err) {
			p.header.RestNum += backlog
		}
		return err
	}
	// The batches share one popTime, which must not precede the end of a retry's last invisible time.
	tooNew := p.count > 0 && b.Count > 0 && key.Topic != p.topic && b.records[b.Count-1].StoreTimestamp > p.header.PopTime
	if tooNew || !p.fits(b) {
		p.header.RestNum += backlog
		b.Release()
		return nil
	}
	err = s.Locked(func() error {
		if q.version != version || s.queues[key] != q {
			return errChanged
		}
		return s.deliver(p, q, b)
	})
	if err != nil {
		b.Release()
		return err
	}
	if b.Aged > 0 {
		s.Aged(key.Group, key.Topic, b.Aged)
	}
	if p.byPriority && b.Count == 0 && b.missed { // the cursor has passed expired or filtered messages, and the next read reports the miss
		return errChanged
	}
	if p.add(b); b.NextBegin < b.MaxOffset {
		p.retryAt = 0
	}
	return nil
}

// allowance is how many of the wanted messages a queue may deliver now. The caller holds mu.
func (s *state) allowance(r *request, q *queue, wanted int) (int, error) {
	now, cfg := nowMillis(), s.config.Load()
	if n := q.heldBy(r); n > 0 {
		return min(wanted, n), nil
	}
	if until := q.blockedUntil(); until >= now {
		r.retryAt = min(r.retryAt, until+1)
		return 0, nil
	}
	if q.unconfirmed.Load() != nil {
		r.retryAt = min(r.retryAt, now+importPoll.Milliseconds())
		return 0, nil
	}
	if r.orderly {
		return wanted, nil
	}
	if cfg.LimitQueues && q.inflight > cfg.QueueInflightMax {
		r.retryAt = min(r.retryAt, now+importPoll.Milliseconds())
		return 0, nil
	}
	// A group stops when it holds as much as is free, so one that never acknowledges cannot starve the others.
	room := (cfg.InflightMax - s.inflight - s.byGroup[q.Group] + 1) / 2
	if room <= 0 {
		return 0, errInflightFull
	}
	return min(wanted, room), nil
}

// deliver records that a batch is in flight. The caller holds mu.
func (s *state) deliver(p *popping, q *queue, b *batch) error {
	if p.count == 0 { // a slow read must not shorten the invisible time
		p.header.PopTime = nowMillis()
	}
	s.Offsets.TakeReset(q.Group, q.Topic, q.ID) // the cursor has followed it already
	switch {
	case b.Count == 0:
		if b.NextBegin > q.committed() {
			q.next, q.ordered, q.skipped = max(q.next, b.NextBegin), orderedFrom(q.ordered, b.NextBegin), true
		}
		return nil
	case p.orderly:
		if err := s.commit(q.deliverInOrder(p, b)); err != nil {
			return err
		}
		b.blocks = q
		q.unconfirmed.Store(p)
		return nil
	}
	r := &record{
		tag: tagCheckpoint, queueKey: q.queueKey, batchID: batchID{b.start, p.header.PopTime},
		Invisible: p.header.InvisibleTime, Count: b.Count, Deltas: make([]int32, b.Count), Next: b.NextBegin,
	}
	for i := range b.records {
		r.Deltas[i] = int32(b.records[i].QueueOffset - b.start)
	}
	if err := s.commit(r); err != nil {
		return err
	}
	q.checkpoints[r.batchID].logEnd = s.LogEnd()
	s.countsOf(q.queueKey).Checkpoints++
	return nil
}

// conclude ends the wait of an orderly batch for the outcome of p. It reports whether the queue's latest pop is still p, and
// not a repeat of its attempt.
func (b *batch) conclude(p *popping) bool {
	return b.blocks != nil && b.blocks.unconfirmed.CompareAndSwap(p, nil)
}

// abandon handles a pop that no consumer received: its messages return soon, and not as a reconsumption. That is recorded too,
// because the pop's own record may still be replicated.
func (s *state) abandon(p *popping) error {
	p.release()
	defer s.Flush()
	return s.Locked(func() error {
		for _, b := range p.batches {
			if b.conclude(p) && s.queues[b.key] == b.blocks {
				s.owe(b.blocks.withdrawn(p.header.PopTime))
				s.polls.wakeQueue(b.key)
			} else if c := s.find(b.key, batchID{b.start, p.header.PopTime}); c != nil {
				r := c.record()
				r.Suspend, r.Invisible = true, min(r.Invisible, max(nowMillis()-r.PopTime, 0)+upkeepPeriod.Milliseconds())
				s.owe(r)
			}
		}
		return s.payOwed()
	})
}

package transaction

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/parked"
	"github.com/quorate/quorate/internal/broker/core/staged"
	"github.com/quorate/quorate/internal/broker/core/tombstone"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/store"
)

// Load reads what the log knows of undecided messages; decisions wait for it.
func (t *Transactions) Load(ctx context.Context) error {
	low, high := t.deps.Log.QueueBounds(topic.Half, 0)
	opLow, opHigh := t.deps.Log.QueueBounds(topic.OpHalf, 0)
	inherited := t.inheritedEnd()
	t.mu.Lock()
	t.halfNext = min(max(t.deps.Progress.Query(group, topic.Half, 0), low), high)
	t.opNext = min(max(t.deps.Progress.Query(group, topic.OpHalf, 0), opLow), opHigh)
	from := t.halfNext
	t.inherited = inherited
	t.mu.Unlock()
	if err := t.metrics.load(t.deps.Files); err != nil {
		// They are counts for tools, which the next round makes anew.
		t.deps.Logger.Warn("cannot read transaction metrics; they will be recounted", "error", err)
	}
	if err := t.readOps(); err != nil {
		return err
	}
	err := t.scan(ctx, from, high, func(e store.QueueEntry, offset int64) error {
		record, release, err := logread.Read(t.deps.Log, halfAt(offset), e)
		if unreadable(err) {
			return nil // the first round reports it
		}
		if err != nil {
			return err
		}
		defer release()
		t.locate(firstOffset(&record), place{offset, record.PhysicalOffset})
		return nil
	})
	if err == nil {
		t.mu.Lock()
		t.loadedAt = time.Now()
		t.mu.Unlock()
		close(*t.loaded.Load())
	}
	return err
}

// locate learns a place of a half message. Of several places the latest counts, and a decision about any is one about all.
func (t *Transactions) locate(first int64, at place) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if first == at.queueOffset {
		return
	}
	before, known := t.moved[first]
	if known && before.queueOffset >= at.queueOffset {
		return
	}
	if !known {
		before = place{queueOffset: first}
	}
	d, decided := t.resolved[before.queueOffset]
	if _, done := t.resolved[at.queueOffset]; decided && d != elsewhere && !done {
		t.resolved[at.queueOffset] = d
	}
	if before.queueOffset >= t.halfNext && !decided {
		t.resolved[before.queueOffset] = elsewhere
	}
	delete(t.firstOf, before.queueOffset)
	t.moved[first], t.firstOf[at.queueOffset] = at, first
}

// round looks at every half message that may be undecided, asks about those that are due, and stores how far all is done.
// What was done counts even if the round ends early.
func (t *Transactions) round(ctx context.Context) {
	_, high := t.deps.Log.QueueBounds(topic.Half, 0)
	err := t.readOps()
	waiting := map[string]int64{}
	if err == nil {
		var failed error
		t.mu.Lock()
		from := t.halfNext
		t.mu.Unlock()
		err = t.scan(ctx, from, high, func(e store.QueueEntry, offset int64) error {
			t.mu.Lock()
			_, done := t.resolved[offset]
			t.mu.Unlock()
			if done {
				return nil
			}
			// A message that fails stays undecided for the next round, and does not delay the others.
			failed = cmp.Or(failed, t.consider(ctx, e, offset, waiting))
			return ctx.Err()
		})
		err = errors.Join(err, failed, t.askAll(ctx))
	}
	staged.Warn(ctx, t.deps.Logger, "some transactions could not be checked; retrying in the next round", err)
	if err == nil { // otherwise the counts are incomplete
		t.waiting.Store(&waiting)
		t.metrics.set(waiting, time.Now())
	}
	if err := t.save(ctx); err != nil && ctx.Err() == nil {
		t.deps.Logger.Error("cannot persist transaction check offsets", "error", err)
	}
}

// scan calls fn for each half queue entry from from up to end.
func (t *Transactions) scan(ctx context.Context, from, end int64, fn func(e store.QueueEntry, offset int64) error) error {
	entries := make([]store.QueueEntry, 256)
	for from < end && ctx.Err() == nil {
		n, err := t.entries(topic.Half, from, entries)
		if err != nil || n == 0 {
			low, _ := t.deps.Log.QueueBounds(topic.Half, 0)
			if low <= from {
				return err
			}
			t.forget(from, low)
			from = low
			continue
		}
		for _, e := range entries[:n] {
			if err := fn(e, from); err != nil {
				return err
			}
			if from++; from >= end {
				break
			}
		}
	}
	return ctx.Err()
}

// forget marks messages that the retention of the log has deleted.
func (t *Transactions) forget(from, end int64) {
	var lost int64
	t.mu.Lock()
	for o := max(from, t.halfNext); o < end; o++ {
		if _, done := t.resolved[o]; !done {
			t.resolved[o] = givenUp
			lost++
		}
	}
	t.mu.Unlock()
	if lost > 0 {
		t.deps.Parked.Report(lost, "undecided transaction lost (check fileReservedTime and disk space)", store.ErrRecordExpired)
	}
}

// consider decides what to do about one undecided half message.
func (t *Transactions) consider(ctx context.Context, e store.QueueEntry, offset int64, waiting map[string]int64) error {
	record, release, err := logread.Read(t.deps.Log, halfAt(offset), e)
	if err != nil {
		return t.setAside(ctx, e, offset, err)
	}
	defer release()
	if err := t.recoverCommit(ctx, &record); err != nil {
		return err
	}
	if !t.open(firstOffset(&record), place{offset, record.PhysicalOffset}) {
		return nil
	}
	name, _, ok := realPlace(record.Properties)
	if !ok {
		return t.setAside(ctx, e, offset, parked.ErrNoDestination)
	}
	if err := t.checkDestination(&record); errors.Is(err, tombstone.ErrDeleted) {
		return t.drop(ctx, &record)
	} else if err != nil {
		return err
	}
	age, err := t.age(&record, time.Now())
	if err != nil {
		return err
	}
	waiting[name]++
	if t.deps.Clock.Doubt() != nil {
		return nil //nolint:nilerr // the message stays undecided, and the clock is reported as a condition
	}
	return t.check(ctx, &record, name, age)
}

// check asks a producer about an open transaction if that is due, and otherwise keeps or abandons it.
func (t *Transactions) check(ctx context.Context, r *message.Record, destination string, age time.Duration) error {
	live, first, offset := t.live.Load(), firstOffset(r), r.QueueOffset
	checks, _ := strconv.Atoi(r.Properties.Get(message.TransactionCheckTime)) // absent or broken: not checked yet
	checks += t.checkDelta[offset]
	silent, _ := immunity(r.Properties)
	switch { // Abs: a clock that was set back far must not suspend checks
	case age.Abs() < silent && age <= t.ageMax():
		_, _, err := t.move(ctx, r, first, checks)
		return err
	case age.Abs() < live.Timeout:
		return nil
	case live.CheckMax != NoCheckMax && checks >= int(live.CheckMax):
		return t.giveUp(ctx, r, first, checks)
	case len(t.checkers(r.Properties.Get(message.ProducerGroup), destination)) == 0:
		return t.awaitProducer(ctx, r, checks, age)
	case live.CheckMax == NoCheckMax && checks >= steadyChecks:
		if skip, err := t.backOff(ctx, r, checks, age); skip || err != nil {
			return err
		}
	}
	at, open, err := t.move(ctx, r, first, checks+1)
	if err != nil || !open {
		return err
	}
	if at.QueueOffset == offset {
		t.checkDelta[offset]++
	}
	return t.ask(ctx, r, at, checks+1)
}

// move is appendAgain, except that a record with no room for the check's properties stays where it is and is checked there.
func (t *Transactions) move(ctx context.Context, r *message.Record, first int64, checks int) (at store.Appended, open bool, err error) {
	at, open, err = t.appendAgain(ctx, r, first, checks)
	if !parked.Permanent(err) {
		return at, open, err
	}
	t.deps.Logger.Warn("half message is too large to record its check count; counting in memory", "half_offset", r.QueueOffset, "error", err)
	return store.Appended{
		Begin: r.PhysicalOffset, End: r.PhysicalOffset + int64(r.Size), QueueOffset: r.QueueOffset, StoreTimestamp: r.StoreTimestamp,
	}, true, nil
}

// setAside resolves a half message that cause makes impossible to check. An I/O error is returned instead.
func (t *Transactions) setAside(ctx context.Context, e store.QueueEntry, offset int64, cause error) error {
	if errors.Is(cause, store.ErrRecordExpired) {
		t.quarantined.Add(1)
		t.forget(offset, offset+1)
		return nil
	}
	if !parked.Permanent(cause) {
		return cause
	}
	if _, err := t.deps.Parked.Park(ctx, halfAt(offset), e, cause); err != nil {
		return err
	}
	t.quarantined.Add(1)
	t.resolve(offset)
	return t.announce(ctx, offset)
}

// open reports whether a message may be checked: it is undecided at this place, and no decision is being carried out.
func (t *Transactions) open(first int64, at place) bool {
	t.locate(first, at)
	t.mu.Lock()
	defer t.mu.Unlock()
	_, done := t.resolved[at.queueOffset]
	_, deciding := t.busy[first]
	return !done && !deciding
}

// appendAgain moves a half message to the end of its queue, so that no undecided one keeps the queue's progress back. open
// says that it is still undecided there.
func (t *Transactions) appendAgain(ctx context.Context, r *message.Record, first int64, checks int) (at store.Appended, open bool, err error) {
	m := again(r, checks)
	if at, err = parked.Stage(ctx, t.deps.Writer, &m); err != nil {
		return at, false, err
	}
	if at.End == 0 {
		return at, false, errors.New("transaction: half message neither appended nor refused")
	}
	t.mu.Lock()
	d, decided := t.resolved[r.QueueOffset]
	delete(t.firstOf, r.QueueOffset)
	t.moved[first], t.firstOf[at.QueueOffset] = place{at.QueueOffset, at.Begin}, first
	if decided { // while it was appended
		t.resolved[at.QueueOffset] = d
	} else {
		t.resolved[r.QueueOffset] = elsewhere
	}
	_, deciding := t.busy[first]
	t.mu.Unlock()
	if decided {
		err = t.announce(ctx, at.QueueOffset)
	}
	return at, !decided && !deciding, err
}

// giveUp parks a message that nobody decided where an operator finds it. That too is a decision: an end that comes
// meanwhile is refused.
func (t *Transactions) giveUp(ctx context.Context, r *message.Record, first int64, checks int) error {
	at := place{r.QueueOffset, r.PhysicalOffset}
	if prior, _, err := t.claim(first, at, givenUp); err != nil || prior != undecided {
		return nil //nolint:nilerr // decided meanwhile: nothing is left to do
	}
	err := t.park(ctx, r, checks)
	if err != nil {
		t.settle(first, at, undecided)
		return err
	}
	t.settle(first, at, givenUp)
	return t.announce(ctx, r.QueueOffset)
}

// park moves a half message to RocketMQ's topic for abandoned transactions, or to the parked messages if it does not fit.
func (t *Transactions) park(ctx context.Context, r *message.Record, checks int) error {
	abandoned := topic.Config{Name: topic.CheckMaxTime, ReadQueues: 1, WriteQueues: 1, Perm: topic.PermRead | topic.PermWrite}
	if _, err := t.deps.Topics.Ensure(abandoned); err != nil {
		return err
	}
	m := again(r, checks)
	m.Topic = topic.CheckMaxTime
	_, err := parked.Stage(ctx, t.deps.Writer, &m)
	if parked.Permanent(err) {
		_, err = t.deps.Parked.Park(ctx, halfAt(r.QueueOffset), store.QueueEntry{PhysicalOffset: r.PhysicalOffset, Size: r.Size}, err)
	} else if err == nil {
		t.deps.Logger.Warn("transaction abandoned: no producer committed it or rolled it back", "half_offset", r.QueueOffset,
			"topic", r.Properties.Get(message.RealTopic), "checks", checks, "moved_to", topic.CheckMaxTime)
	}
	return err
}

// resolve gives a half message up, unless it was decided meanwhile.
func (t *Transactions) resolve(offset int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, done := t.resolved[offset]; !done {
		t.resolved[offset] = givenUp
	}
}

// save advances over all that is decided and stores how far. The log is made durable first: nothing that a crash could
// still undo counts as done.
func (t *Transactions) save(ctx context.Context) error {
	t.mu.Lock()
	for {
		if _, done := t.resolved[t.halfNext]; !done {
			break
		}
		delete(t.resolved, t.halfNext)
		delete(t.checkDelta, t.halfNext)
		if first, ok := t.firstOf[t.halfNext]; ok {
			delete(t.firstOf, t.halfNext)
			delete(t.moved, first)
		}
		t.halfNext++
	}
	half, op := t.halfNext, t.opNext
	for len(t.opsRead) > 0 && t.opsRead[0].highest < half {
		t.opsRead = t.opsRead[1:]
	}
	if len(t.opsRead) > 0 {
		op = t.opsRead[0].offset
	}
	t.mu.Unlock()

	end := t.deps.Durability.Appended().Load()
	t.deps.Durability.RequestFlush()
	if err := t.deps.Durability.Durable().Wait(ctx, end); err != nil {
		return err
	}
	if t.deps.Confirmed != nil {
		if err := t.deps.Confirmed.Wait(ctx, end); err != nil {
			return err
		}
	}
	t.deps.Progress.Commit(group, topic.Half, 0, half)
	t.deps.Progress.Commit(group, topic.OpHalf, 0, op)
	return t.metrics.save(t.deps.Files)
}

// unreadable reports whether a record is deleted or damaged, as opposed to an I/O error.
func unreadable(err error) bool {
	return errors.Is(err, store.ErrRecordExpired) || errors.Is(err, logread.ErrDamaged)
}

func (t *Transactions) quarantine(why string, e store.QueueEntry) {
	t.quarantined.Add(1)
	t.deps.Logger.Error("skipping an unreadable transaction op record; its transactions may be checked again", "reason", why, "physical_offset", e.PhysicalOffset)
}

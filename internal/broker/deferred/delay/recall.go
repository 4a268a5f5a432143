package delay

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/parked"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/store"
)

// searchBytesMax bounds what the search for the last deliveries of one level reads: some hundred thousand messages, where those
// of seconds are looked for.
const searchBytesMax = 1 << 30

// Lead is Run for a broker into whose log the messages go. The written progress is some seconds old after a crash, and so is
// a replica's that became master: what was delivered since is found in the log first, once the queues show all of it.
func (s *Schedule) Lead(ctx context.Context) error {
	var unrecalled map[int]bool
	if err := s.deps.Durability.Dispatched().Wait(ctx, s.deps.Durability.Appended().Load()); err == nil {
		unrecalled = s.recallAll(ctx)
	}
	return s.run(ctx, unrecalled)
}

// recallAll writes down what it finds before anything is delivered: what comes twice, since a search was given up, must not be
// taken for another message like it by the search after a further crash.
// It returns the levels whose search met a read error.
func (s *Schedule) recallAll(ctx context.Context) (unrecalled map[int]bool) {
	var wg sync.WaitGroup
	last := s.LastLevel()
	moved, errs := make([]bool, last), make([]error, last)
	for i := range last {
		wg.Go(func() { moved[i], errs[i] = s.recallLevel(ctx, i+1) })
	}
	wg.Wait()
	if slices.Contains(moved, true) {
		s.persistRecalled(ctx)
	}
	unrecalled = map[int]bool{}
	for i, err := range errs {
		unrecalled[i+1] = err != nil
	}
	return unrecalled
}

// retryRecall repeats the search of one level until it succeeds. Treating a read error as "not delivered" would duplicate messages.
func (s *Schedule) retryRecall(ctx context.Context, level int) {
	for failures := 0; ctx.Err() == nil; failures++ {
		_, err := s.recallLevel(ctx, level)
		if err == nil {
			s.persistRecalled(ctx)
			return
		}
		if failures%600 == 0 && ctx.Err() == nil {
			s.deps.Logger.Error("cannot determine which delayed messages were already delivered; retrying", "delay_level", level, "error", err)
		}
		pause(ctx, retryPauseMax)
	}
}

func (s *Schedule) persistRecalled(ctx context.Context) {
	if err := s.persist(ctx); err != nil && ctx.Err() == nil {
		s.deps.Logger.Error("cannot persist delay offsets", "error", err)
	}
}

// recallLevel moves the progress of a level behind its last delivery in the log. Only what is due can have been delivered.
func (s *Schedule) recallLevel(ctx context.Context, level int) (moved bool, err error) {
	next, from, ok := s.progress.marked(level)
	low, high := s.deps.Log.QueueBounds(Topic, int32(level-1))
	if next = max(next, low); !ok || next >= high {
		return false, nil
	}
	due := s.dueBefore(level, next, high)
	if due == next {
		return false, nil
	}
	end := s.deps.Durability.Appended().Load() // nothing is delivered meanwhile
	r := recall{log: s.deps.Log, lot: s.deps.Parked, topics: s.deps.Topics, after: from.LogEnd, left: s.searchBytes, places: map[place]int64{}}
	last := r.last(ctx, int32(level-1), max(from.Offset, low), next, due)
	if err := cmp.Or(r.err, ctx.Err()); err != nil {
		return false, err
	}
	if r.left <= 0 {
		s.deps.Logger.Warn("search for recent deliveries reached its limit; delayed messages may be duplicated", "delay_level", level, "offset", last)
	}
	if last > next {
		s.deps.Logger.Info("recovered delay offset from the CommitLog", "delay_level", level, "count", last-next)
	}
	s.progress.delivered(level, max(next, last), end)
	return true, nil
}

// recall looks for the deliveries of one level. They are in the log in the order of the level's queue, so that each is looked for
// behind the one before: of two messages that are alike, each needs a delivery of its own.
type recall struct {
	log     Log
	lot     *parked.Lot
	topics  Topics
	err     error           // a read failed: the result is void
	after   int64           // the next delivery is not before it in the log
	places  map[place]int64 // where to go on in the queues that were looked at
	left    int64           // bytes that may still be read
	entries [entriesPerRead]store.QueueEntry
	record  []byte
}

type place struct {
	topic string
	queue int32
}

// last is the offset behind the last delivered message of a level's queue from offset up to end. A message before next may
// have been skipped by a master whose retention had deleted it.
func (r *recall) last(ctx context.Context, queue int32, offset, next, end int64) int64 {
	last := offset
	var entries [entriesPerRead]store.QueueEntry
	for offset < end && r.left > 0 && ctx.Err() == nil {
		n, err := r.log.QueueEntries(Topic, queue, offset, entries[:min(entriesPerRead, end-offset)])
		if err != nil || n == 0 {
			r.err = err
			return last
		}
		for _, e := range entries[:n] {
			offset++
			switch r.look(ctx, logread.Source{Topic: Topic, QueueID: queue, Offset: offset - 1}, e) {
			case found:
				last = offset
			case missing:
				if offset > next || r.err != nil {
					return last
				}
			case untold:
			}
		}
	}
	return last
}

type finding int

const (
	missing finding = iota
	found
	untold // it left no trace, delivered or not; the next one may tell
)

// look looks for the delivery of one message.
func (r *recall) look(ctx context.Context, from logread.Source, e store.QueueEntry) finding {
	r.left -= int64(e.Size)
	record, release, err := logread.Read(r.log, from, e)
	if errors.Is(err, store.ErrRecordExpired) || parked.Permanent(err) {
		return untold
	}
	if err != nil {
		r.err = err
		return missing
	}
	defer release()
	m, ok := revive(&record)
	if !ok || deletedSince(r.topics, &m, e) {
		return untold
	}
	queues := []int32{m.QueueID}
	// The topic may have shrunk before or after the delivery.
	queues = slices.Compact(append(queues, r.topics.LiveQueue(m.Topic, m.QueueID)))
	queues = slices.DeleteFunc(queues, func(id int32) bool {
		low, high := r.log.QueueBounds(m.Topic, id)
		return low == high
	})
	if len(queues) == 0 { // its topic was deleted, or never had a message
		return untold
	}
	for _, m.QueueID = range queues {
		if r.err == nil && r.find(ctx, &m, e.TagsCode) {
			return found
		}
	}
	if r.err == nil {
		var isParked bool
		if isParked, r.err = r.lot.Has(from); isParked && r.err == nil {
			return found
		}
	}
	return missing
}

// find looks for m in its queue, where it is not before the time it was due.
func (r *recall) find(ctx context.Context, m *message.Message, due int64) bool {
	size, err := message.RecordSize(m)
	if err != nil {
		return false
	}
	at := place{m.Topic, m.QueueID}
	offset, known := r.places[at]
	if !known {
		offset, err = r.log.OffsetByTime(m.Topic, m.QueueID, due, false)
		if errors.Is(err, store.ErrCorrupt) || errors.Is(err, store.ErrRecordNotFound) { // damage is permanent: scan instead
			offset, _ = r.log.QueueBounds(m.Topic, m.QueueID)
		} else if err != nil {
			r.err = err
			return false
		}
	}
	for r.left > 0 && ctx.Err() == nil {
		n, err := r.log.QueueEntries(m.Topic, m.QueueID, offset, r.entries[:])
		if err != nil || n == 0 {
			r.err = err
			return false
		}
		for _, e := range r.entries[:n] {
			offset++
			r.left -= entryBytes
			if e.PhysicalOffset >= r.after && int(e.Size) == size && r.is(e, m) {
				r.places[at], r.after = offset, e.PhysicalOffset+int64(e.Size)
				return true
			}
			if r.err != nil {
				return false
			}
		}
	}
	return false
}

// entryBytes is the size of a queue's entry on disk.
const entryBytes = 20

// is reports whether the record of an entry is what delivering m writes.
func (r *recall) is(e store.QueueEntry, m *message.Message) bool {
	r.left -= int64(e.Size)
	view, err := r.log.RecordAt(e.PhysicalOffset)
	if err != nil {
		if !errors.Is(err, store.ErrRecordNotFound) {
			r.err = err
		}
		return false
	}
	defer view.Release()
	have, err := message.DecodeRecord(view.Bytes, false)
	if err != nil {
		return false
	}
	r.record = message.AppendRecord(r.record[:0], m, have.PhysicalOffset, have.QueueOffset, have.StoreTimestamp)
	return bytes.Equal(r.record, view.Bytes)
}

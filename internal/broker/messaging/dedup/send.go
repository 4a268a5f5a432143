package dedup

import (
	"errors"
	"net/netip"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/deferred/timer"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/store"
)

// candidatesMax bounds the records that one send reads. Several share a hash only after rollbacks or resends, or if batches
// start with the same message.
const candidatesMax = 8

// Send deduplicates one write. It implements write.Guard.
type Send struct {
	Window   *Window
	Message  *message.Message  // as it would be stored; of a batch, the first
	Batch    []message.Message // marked by MarkBatchEntry; nil for a single message
	Received time.Time

	// Original is set by Find if the send is a duplicate.
	Original *Original

	hash uint64
}

// Original is the stored send that a duplicate matched.
type Original struct {
	QueueID   int32 // as its producer addressed it; a retry usually picks another queue
	StoreHost netip.AddrPort
	Due       int64 // of a timer message, in ms

	at     store.Appended
	commit bool
	half   int64         // of a commit: the CommitLog offset of its half message
	target *timer.Target // of a timer that is not itself a recall
}

func (s *Send) stripe() *sync.Mutex { return &s.Window.stripes[uint8(s.hash)] }

// Find returns the position of the original. Without an original or an error, equal sends wait until Appended is called.
func (s *Send) Find() (at store.Appended, found bool, err error) {
	w := s.Window
	s.hash = hashMessage(s.Message)
	s.stripe().Lock()
	var room [candidatesMax]entry
	candidates, err := w.candidates(s.hash, room[:0])
	if err == nil && len(candidates) > 0 {
		s.Original, err = s.choose(candidates)
	}
	if err == nil && s.Original == nil {
		return at, false, nil
	}
	s.stripe().Unlock()
	if err != nil {
		return at, false, err
	}
	w.duplicates.Add(1)
	return s.Original.at, true, nil
}

// Appended records where the send was stored; at is zero if the append failed.
func (s *Send) Appended(at store.Appended) {
	w := s.Window
	w.mu.Lock()
	// catchUp indexes the record if another write intervened, or if it may be a recall.
	if at.End > 0 && at.Begin == w.indexed && s.Message.Topic != topic.WheelTimer {
		w.add(s.hash, at.Begin, at.StoreTimestamp)
		w.indexed = at.End
	}
	w.mu.Unlock()
	s.stripe().Unlock()
}

// choose returns the oldest candidate that makes the send a duplicate, or nil. Candidates come newest first.
func (s *Send) choose(candidates []entry) (oldest *Original, err error) {
	w, committed := s.Window, false
	for _, e := range candidates {
		if e.stored < w.since() {
			continue
		}
		o, err := s.match(e.offset)
		recalled := false
		if o != nil && o.target != nil {
			recalled, err = w.recalled(*o.target)
		}
		switch {
		case e.offset < w.deps.Log.Begin(): // deleted by retention, possibly during the read
		case err != nil:
			return nil, err
		case recalled && o.commit: // its half message must not match either
			return nil, nil
		case o == nil || recalled:
		case s.Message.Topic != topic.Half:
			oldest = o
		case o.commit:
			committed = true
		case committed:
			return o, nil
		default:
			if live, err := w.deps.Transactions.Rejoin(o.at.QueueOffset, s.Received); err != nil || !live {
				return nil, err
			}
			return o, nil
		}
	}
	return oldest, nil
}

// match compares the send with the records at a CommitLog offset. It returns nil unless they are equal, intact and not deleted.
func (s *Send) match(offset int64) (o *Original, err error) {
	log, messages := s.Window.deps.Log, s.Batch
	if messages == nil {
		messages = []message.Message{*s.Message}
	}
	records := logread.Scanner{Log: log, Offset: offset, End: log.Appended().Load(), Buffer: make([]byte, 4<<10)}
	var r message.Record
	for i := range messages {
		found, err := records.Next(&r)
		if !found || r.PhysicalOffset != offset || !equal(&messages[i], &r) || message.BodyChecksum(r.Body) != r.BodyCRC {
			return nil, err
		}
		if i == 0 {
			if deleted, err := s.Window.deleted(&r); deleted || err != nil {
				return nil, err
			}
			o = &Original{StoreHost: r.StoreHost, commit: isCommit(&r), half: r.PreparedTransactionOffset, at: store.Appended{
				Begin: offset, QueueOffset: r.QueueOffset, StoreTimestamp: r.StoreTimestamp, Count: len(messages),
			}}
			_, o.QueueID = destination(&r)
			if o.Due = timer.DueOf(&r); o.Due > 0 && !timer.IsRecall(&r) {
				o.target = new(timer.TargetOf(&r))
			}
		}
		if s.Batch != nil {
			o.at.RecordOffsets = append(o.at.RecordOffsets, offset)
		}
		offset = records.Offset
	}
	o.at.End = offset
	return o, nil
}

// deleted reports whether a record's topic or ConsumeQueue entry was deleted or purged after it was stored.
func (w *Window) deleted(r *message.Record) (bool, error) {
	if name, _ := destination(r); r.PhysicalOffset < w.deps.Topics.DroppedBefore(name, nil) {
		return true, nil
	}
	if r.PhysicalOffset >= w.deps.Log.Dispatched().Load() {
		return false, nil
	}
	var e [1]store.QueueEntry
	n, err := w.deps.Log.QueueEntries(string(r.Topic), r.QueueID, r.QueueOffset, e[:])
	if errors.Is(err, store.ErrQueueNotFound) {
		return true, nil
	}
	return n == 0 || e[0].PhysicalOffset != r.PhysicalOffset, err
}

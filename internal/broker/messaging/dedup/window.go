// Package dedup recognizes a send that is already stored.
//
// A Window indexes the recent CommitLog by message hash. It has no file of its own: it is rebuilt at startup, and a replica
// keeps it current, so a failover needs no rebuild. The index only proposes candidates. A send is suppressed only after the
// stored record has been read, compared, and found to be deliverable.
//
// A Window reads the CommitLog under its lock. The lock of a hash is held across an append.
package dedup

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/base/watermark"
	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/deferred/timer"
	"github.com/quorate/quorate/internal/broker/deferred/transaction"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/observe/ratelog"
	"github.com/quorate/quorate/internal/store"
)

// Log is the read side of store.Store.
type Log interface {
	logread.CommitLog
	Begin() int64
	Appended() *watermark.Watermark
	Dispatched() *watermark.Watermark
	QueueEntries(topic string, queueID int32, offset int64, into []store.QueueEntry) (int, error)
}

// Topics is topic.Table.
type Topics interface {
	DroppedBefore(name string, p message.Properties) int64
}

// Deps are a Window's dependencies.
type Deps struct {
	Log          Log
	Topics       Topics
	Transactions *transaction.Transactions
	Now          func() time.Time // the store's clock; nil: time.Now
	Logger       *slog.Logger
}

// followInterval bounds the part of the CommitLog that a new master must index before its first send.
const followInterval = 50 * time.Millisecond

// Window is safe for concurrent use. Lock order: a stripe, then mu.
type Window struct {
	deps       Deps
	length     time.Duration
	duplicates atomic.Int64
	stripes    [256]sync.Mutex // by hash; held from lookup to append, so concurrent duplicates are stored once

	mu      lifecycle.SlowMutex
	index   index
	indexed int64 // every record before this CommitLog offset has been considered
	buffer  []byte
	evicted int64
	lostAt  int64 // store timestamp of the last evicted entry
}

// Open builds a window from the CommitLog. Its index uses at most bytesMax of memory.
func Open(length time.Duration, bytesMax int64, deps Deps) (w *Window, err error) {
	if deps.Now == nil {
		deps.Now = time.Now
	}
	w = &Window{deps: deps, length: length, index: newIndex(max(bytesMax/entryBytes, 1)), buffer: make([]byte, readAhead)}
	if w.indexed, err = seek(deps.Log, w.since(), w.buffer); err != nil {
		return nil, err
	}
	return w, w.catchUp()
}

// since is the oldest store timestamp in the window.
func (w *Window) since() int64 { return w.deps.Now().Add(-w.length).UnixMilli() }

// Run indexes replicated records and drops expired entries until ctx ends.
func (w *Window) Run(ctx context.Context) error {
	tick := time.NewTicker(followInterval)
	defer tick.Stop()
	failures := ratelog.Fault(w.deps.Logger, slog.LevelError, "cannot update the deduplication window; sends fail until the CommitLog is readable",
		"the deduplication window is current again")
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		w.mu.Lock()
		w.index.expire(w.since())
		err := w.catchUp()
		w.mu.Unlock()
		failures.Report(ctx, err)
	}
}

// candidates updates the index and fills the capacity of into with the entries of a hash, newest first.
func (w *Window) candidates(hash uint64, into []entry) ([]entry, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.catchUp()
	return w.index.find(hash, into), err
}

// catchUp indexes the records that no Send has added. The caller holds mu.
func (w *Window) catchUp() error {
	log := w.deps.Log
	end := log.Appended().Load()
	if w.indexed == end {
		return nil
	}
	s, since := logread.Scanner{Log: log, Offset: min(max(w.indexed, log.Begin()), end), End: end, Buffer: w.buffer}, w.since()
	var r message.Record
	for {
		found, err := s.Next(&r)
		w.indexed = s.Offset
		if !found {
			return err
		}
		if r.StoreTimestamp < since {
			continue
		}
		if indexable(&r) {
			w.add(hashRecord(&r), r.PhysicalOffset, r.StoreTimestamp)
		}
		if timer.IsRecall(&r) {
			w.add(hashTarget(timer.TargetOf(&r)), r.PhysicalOffset, r.StoreTimestamp)
		}
	}
}

func (w *Window) add(hash uint64, offset, stored int64) {
	if dropped := w.index.add(hash, offset, stored); dropped > 0 && stored-dropped <= w.length.Milliseconds() {
		w.evicted++
		w.lostAt = dropped
	}
}

// Truncate calls truncate(offset) while indexing is paused, and forgets the records from offset on.
func (w *Window) Truncate(offset int64, truncate func(int64) error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.index.truncate(offset)
	w.indexed = min(w.indexed, offset)
	return truncate(offset)
}

// TransactionsLoaded is closed once a transactional send can be checked.
func (w *Window) TransactionsLoaded() <-chan struct{} { return w.deps.Transactions.Loaded() }

// Stats are a Window's metrics.
type Stats struct {
	Duplicates int64 // sends that were not stored again
	Entries    int64
	Evicted    int64         // entries that the memory cap dropped before they expired
	Effective  time.Duration // the window as shortened by the memory cap
}

// Stats returns the current metrics.
func (w *Window) Stats() Stats {
	w.mu.Lock()
	defer w.mu.Unlock()
	return Stats{
		Duplicates: w.duplicates.Load(), Entries: w.index.len(), Evicted: w.evicted,
		Effective: min(w.length, max(w.deps.Now().Sub(time.UnixMilli(w.lostAt)), 0)),
	}
}

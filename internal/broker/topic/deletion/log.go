// Package deletion orders purges, and the deletions of topics and consumer groups, against the CommitLog (docs/development/formats/deletions.md). A
// master appends a record and removes nothing until it is confirmed, so a deletion is truncated or survives like a message.
// Replicas copy the result with the metadata. A broker that begins to lead applies the records whose result it has not copied.
package deletion

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker/core/tombstone"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/store"
)

// fileName holds Log.applied.
const fileName = "deletions.json"

type document struct {
	Applied int64 `json:"applied"`
}

// Metadata is what deletions change.
type Metadata interface {
	// Apply carries out the record that ends at a CommitLog offset and has a store time, durably. It is repeated after an error or a crash.
	Apply(ctx context.Context, r Record, end, millis int64) error
	// Unmark forgets that the deletions after a CommitLog offset were applied.
	Unmark(after int64) error
}

// Deps are what a Log works with.
type Deps struct {
	Store      *store.Store
	Writer     *write.Pipeline
	Metadata   Metadata
	Tombstones *tombstone.Set
	Host       netip.AddrPort
	Replica    func() bool
	Logger     *slog.Logger
}

// Log is one broker's view of the deletion records. Safe for concurrent use.
type Log struct {
	deps Deps

	// turn is held while applied changes, and saving while it is written. Holders of the topic table's lock may take only saving.
	turn, saving chan struct{}

	applied atomic.Int64 // CommitLog offset: every record that ends by it is applied
	saved   atomic.Int64 // applied as it is on disk; -1 without a file, and after Close

	mu      sync.Mutex
	pending []*pending
}

// Open reads the applied offset. A store without one has nothing to apply: it is new, or stopped cleanly. A release that ignores
// the records may have run since, and its metadata may be newer than they are.
func Open(deps Deps) (*Log, error) {
	l := &Log{deps: deps, turn: make(chan struct{}, 1), saving: make(chan struct{}, 1)}
	end := deps.Store.Appended().Load()
	d := document{Applied: -1}
	content, err := deps.Store.ReadConfigFile(fileName)
	if err == nil {
		err = json.Unmarshal(content, &d)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read config/%s: %w; remove it and its .bak file, then repeat any deletion that was in progress", fileName, err)
	}
	l.saved.Store(d.Applied)
	if d.Applied < 0 {
		l.applied.Store(end)
		if deps.Replica() { // records arrive before the first Pass, which would save it
			l.warnUnsaved(l.save())
		}
		return l, nil
	}
	l.applied.Store(min(d.Applied, end))
	return l, l.save()
}

// Close withdraws the applied offset unless a record is still to be applied. Otherwise the next upgrade would repeat the
// deletions that arrive during a rollback. Nothing is appended any more.
func (l *Log) Close() error {
	if found, err := l.unapplied(); err != nil {
		l.deps.Logger.Warn("cannot check for pending deletions; start and stop this broker again before a rollback", "error", err)
	} else if len(found) == 0 {
		l.applied.Store(-1)
	}
	l.warnUnsaved(l.save())
	return nil
}

// warnUnsaved lets a broker start and stop on a full disk.
func (l *Log) warnUnsaved(err error) {
	if err != nil {
		l.deps.Logger.Warn("cannot record which deletions are applied", "error", err)
	}
}

func (l *Log) save() error {
	l.saving <- struct{}{}
	defer func() { <-l.saving }()
	applied := l.applied.Load()
	if l.saved.Load() == applied {
		return nil
	}
	content, err := json.Marshal(document{Applied: applied})
	if err == nil {
		err = l.deps.Store.WriteConfigFile(fileName, content)
	}
	if err != nil {
		return fmt.Errorf("write config/%s: %w", fileName, err)
	}
	l.saved.Store(applied)
	return nil
}

func (l *Log) inTurn(f func() error) error {
	l.turn <- struct{}{}
	defer func() { <-l.turn }()
	return f()
}

// Lead applies records as they are confirmed, until ctx ends. An acting master runs it too.
func (l *Log) Lead(ctx context.Context) error {
	if err := l.reopen(ctx); err != nil {
		return err
	}
	log := l.deps.Store
	for ctx.Err() == nil {
		_, seen := log.QueueBounds(Topic, 0)
		if err := l.awaitDispatch(ctx, seen); err != nil {
			return err
		}
		if err := l.CatchUp(ctx); err != nil {
			return err
		}
		if err := log.QueueArrived(Topic, 0).Wait(ctx, seen+1); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// awaitDispatch waits for Dispatched to cover a queue of this length, which shows its entries a moment earlier.
func (l *Log) awaitDispatch(ctx context.Context, length int64) error {
	log := l.deps.Store
	if low, _ := log.QueueBounds(Topic, 0); length <= low {
		return nil
	}
	var last [1]store.QueueEntry
	if n, err := log.QueueEntries(Topic, 0, length-1, last[:]); err != nil || n == 0 || last[0].Filler() {
		return err
	}
	return log.Dispatched().Wait(ctx, last[0].PhysicalOffset+int64(last[0].Size))
}

// CatchUp applies the confirmed records.
func (l *Log) CatchUp(ctx context.Context) error {
	return l.inTurn(func() error { return l.applyDispatched(ctx) })
}

func (l *Log) applyDispatched(ctx context.Context) error {
	defer l.release()
	log, before := l.deps.Store, l.applied.Load()
	err := l.dispatched(before, log.Dispatched().Load(), func(s stored) (bool, error) {
		if s.damage != nil {
			l.deps.Logger.Error("skipping a damaged deletion record; repeat the deletion if the topic or consumer group still exists",
				"physical_offset", s.begin, "error", s.damage)
		}
		if log.Durable().Load() < s.end { // a power cut must not leave the effect without its record
			if err := log.Flush(ctx); err != nil {
				return false, err
			}
		}
		if err := l.deps.Metadata.Apply(ctx, s.Record, s.end, s.millis); err != nil {
			return false, fmt.Errorf("apply the deletion at CommitLog offset %d: %w", s.begin, err)
		}
		l.applied.Store(s.end)
		return true, nil
	})
	if l.applied.Load() == before && l.saved.Load() < 0 {
		return err
	}
	return errors.Join(err, l.save())
}

// Applied returns a CommitLog offset up to which the metadata reflects every record.
func (l *Log) Applied() (int64, error) {
	log := l.deps.Store
	if !l.deps.Replica() {
		applied := log.Appended().Load() // first, because a record is pending before it is appended
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, p := range l.pending {
			applied = min(applied, p.begin)
		}
		return applied, nil
	}
	applied := log.Dispatched().Load()
	err := l.dispatched(l.applied.Load(), applied, func(s stored) (bool, error) {
		applied = s.begin
		return false, nil
	})
	return applied, err
}

// Encoded returns the file that goes with the metadata from now on.
func (l *Log) Encoded() ([]byte, error) {
	applied, err := l.Applied()
	if err != nil {
		return nil, err
	}
	return json.Marshal(document{Applied: applied})
}

// Holds reports whether a record before a CommitLog offset is still to be applied.
func (l *Log) Holds(end int64) (holds bool, err error) {
	err = l.dispatched(l.applied.Load(), min(end, l.deps.Store.Dispatched().Load()), func(stored) (bool, error) {
		holds = true
		return false, nil
	})
	return holds, err
}

// UnappliedTopics returns the topics whose deletion ends by a dispatched CommitLog offset and is still to be applied, with that end.
func (l *Log) UnappliedTopics(limit int64) (map[string]int64, error) {
	ends := map[string]int64{}
	err := l.dispatched(l.applied.Load(), limit, func(s stored) (bool, error) {
		for _, name := range s.Topics {
			ends[name] = s.end
		}
		return true, nil
	})
	return ends, err
}

// Rewind precedes copying the metadata of a master that has applied the records up to an offset. That metadata undoes later
// deletions, so they must be applied again.
func (l *Log) Rewind(applied int64) error {
	return l.inTurn(func() error { return l.rewind(applied) })
}

func (l *Log) rewind(applied int64) error {
	if l.applied.Load() > applied {
		l.applied.Store(applied)
	}
	if l.saved.Load() > applied {
		if err := l.save(); err != nil {
			return err
		}
	}
	return l.deps.Metadata.Unmark(applied)
}

// Pass follows a complete copy of the metadata of a master that had applied the records up to an offset.
func (l *Log) Pass(applied int64) error {
	return l.inTurn(func() error {
		defer l.release()
		err := l.dispatched(l.applied.Load(), min(applied, l.deps.Store.Dispatched().Load()), func(s stored) (bool, error) {
			l.applied.Store(s.end)
			return true, nil
		})
		return errors.Join(err, l.save())
	})
}

// Truncate undoes the deletions from a CommitLog offset on, and calls next, which truncates the log. Confirmed ones are
// truncated if the master confirmed them alone, or after an unclean election. The next master still has their topics, so the
// queues are rebuilt while the records can still tell which; its metadata restores the rest.
func (l *Log) Truncate(at int64, next func(int64) error) error {
	return l.inTurn(func() error {
		log, undone := l.deps.Store, map[string]bool{}
		err := l.dispatched(at, log.Dispatched().Load(), func(s stored) (bool, error) {
			for _, name := range s.Topics {
				undone[name] = true
			}
			return true, nil
		})
		if err != nil {
			return err
		}
		if err := l.rewind(at); err != nil {
			return err
		}
		for name := range undone {
			l.deps.Logger.Warn("the master does not have this topic's deletion; restoring its queues from the CommitLog", "topic", name)
			if err := log.RestoreTopic(name, at); err != nil {
				return err
			}
		}
		if err := next(at); err != nil {
			return err
		}
		l.remove(errLost, func(p *pending) bool { return p.end > at })
		return nil
	})
}

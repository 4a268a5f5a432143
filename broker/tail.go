package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/broker/internal/heal/logid"
	"github.com/quorate/quorate/broker/internal/heal/peerlog"
	"github.com/quorate/quorate/store"
)

// tailFetcher gets what a crash has taken from a static master's log from the replicas that run now. No election has chosen that
// master for its log, so they would otherwise truncate acknowledged records. It waits for no replica, because none may ever return.
// Any member that has crashed also uses it to compare its last records, whose checksums were not written yet.
type tailFetcher struct {
	cfg  Config
	deps Deps

	scratch *Broker // nil until the members are asked
	sources []*peerlog.Source
	leftOut error // why any member is not among them

	source      string // of the first records
	from, bytes int64
}

// fetch implements store.Config.ContinueLog.
func (t *tailFetcher) fetch(ctx context.Context, end store.LogEnd) ([]byte, error) {
	if t.scratch == nil {
		if !end.Lost && !t.cfg.directory().Expected() {
			return nil, nil
		}
		t.leftOut = t.findSources(ctx)
	}
	failed := t.leftOut
	for i, s := range t.sources { // one that lacks this record may have later ones
		units, err := s.Continuation(ctx, end.History, end.Offset)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("broker %s: %w", s.Addr, err))
		}
		if len(units) == 0 {
			continue
		}
		t.sources[0], t.sources[i] = s, t.sources[0]
		if t.bytes == 0 {
			t.source, t.from = s.Addr, end.Offset
		}
		t.bytes += int64(len(units))
		return units, nil
	}
	if failed != nil && ctx.Err() == nil {
		t.deps.Logger.Info("not every member could be asked for records after the end of the CommitLog", "component", "repair", "offset", end.Offset, "error", failed)
	}
	return nil, context.Cause(ctx)
}

// compareTimeout bounds the search for members that can vouch for records, and each read. It allows for one silent host, and delays
// only a start after a crash.
const compareTimeout = 5 * time.Second

// proven implements store.Config.ProvenLog. Records that no member vouches for stay as they are.
func (t *tailFetcher) proven(ctx context.Context, from store.LogEnd) ([]byte, error) {
	if t.scratch == nil {
		if !t.cfg.Replication.Controller.Enabled && !t.cfg.directory().Expected() {
			return nil, nil
		}
		search, cancel := ctx, func() {}
		if t.cfg.Replication.Controller.Enabled { // the Controllers may be down; a static master needs its sources for its tail too
			search, cancel = context.WithTimeout(ctx, compareTimeout)
		}
		t.leftOut = t.findSources(search)
		cancel()
	}
	failed := t.leftOut
	for _, s := range t.sources {
		read, cancel := context.WithTimeout(ctx, compareTimeout)
		units, err := s.Proven(read, from.History, from.Offset)
		if cancel(); len(units) > 0 {
			return units, nil
		}
		failed = errors.Join(failed, err)
	}
	if failed != nil && ctx.Err() == nil {
		t.deps.Logger.Info("the last records of the CommitLog were not compared with another member's", "component", "repair", "offset", from.Offset, "error", failed)
	}
	return nil, context.Cause(ctx)
}

// lostTail refuses a log that has zeros in place of its last records, which recovery does not read if the checkpoint covers them.
func (c Config) lostTail(s *store.Store) error {
	at := logid.LostTail(s)
	if at < 0 {
		return nil
	}
	return lostTailError{at, fmt.Errorf("%w: the CommitLog in %s has lost its tail: it has zeros from offset %d to its end at %d; "+
		"to start with it all the same, set enableAutoRepair=false", store.ErrCorrupt, c.Store.RootDir, at, s.Appended().Load())}
}

// lostTailError tells a repair where to begin.
type lostTailError struct {
	offset int64
	error
}

func (e lostTailError) Unwrap() error { return e.error }

// findSources returns why any member is left out.
func (t *tailFetcher) findSources(ctx context.Context) (leftOut error) {
	if t.scratch, leftOut = newScratch(t.cfg, t.deps); leftOut != nil {
		return leftOut
	}
	members, leftOut := t.scratch.membersWithLogOf(ctx, t.cfg)
	for _, m := range members {
		s, err := peerlog.OpenSource(ctx, t.scratch.outgoing, m.Addr, m.State.LogIdentity, t.cfg.Store.CommitLogFileSize)
		if err != nil {
			leftOut = errors.Join(leftOut, fmt.Errorf("broker %s: %w", m.Addr, err))
			continue
		}
		t.sources = append(t.sources, s)
	}
	return leftOut
}

// report records what the opened store has received.
func (t *tailFetcher) report(b *Broker) {
	if t.bytes > 0 && b.store.Appended().Load() > t.from {
		what := fmt.Sprintf("%d bytes of the CommitLog's tail, from offset %d on", t.bytes, t.from)
		b.events.Add(logRepaired(t.deps.Logger, t.source, what, "missing or damaged after a crash"))
	}
}

func (t *tailFetcher) close() {
	if t.scratch != nil {
		_ = t.scratch.Close() // its store is in memory
	}
}

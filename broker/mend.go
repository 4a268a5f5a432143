package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/broker/event"
	"github.com/quorate/quorate/broker/internal/heal/logid"
	"github.com/quorate/quorate/broker/internal/heal/peerlog"
	"github.com/quorate/quorate/broker/internal/heal/rejoin"
	"github.com/quorate/quorate/remoting"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/commitlog"
)

// mendsAtStart reports whether a refused start may be cured with another member's records.
func (c Config) mendsAtStart(refusal error) bool {
	return errors.Is(refusal, store.ErrCorrupt) && !errors.Is(refusal, store.ErrLogMissing) && c.mends()
}

func (c Config) mends() bool { return c.AutoRepair && c.ListensForReplicas() }

// newRepaired is New with the help of the members that run now.
func newRepaired(ctx context.Context, cfg Config, deps Deps) (*Broker, error) {
	tail := &tailFetcher{cfg: cfg, deps: deps}
	defer tail.close()
	if cfg.mends() && !cfg.Replication.Controller.Enabled && cfg.Replication.Role != Slave {
		cfg.Store.ContinueLog = func(end store.LogEnd) ([]byte, error) { return tail.fetch(ctx, end) }
	}
	if cfg.mends() {
		cfg.Store.ProvenLog = func(from store.LogEnd) ([]byte, error) { return tail.proven(ctx, from) }
	}
	b, err := build(cfg, deps)
	if cfg.mendsAtStart(err) {
		b, err = newMended(ctx, cfg, deps, err)
	}
	if err == nil {
		tail.report(b)
	}
	return b, err
}

// newScratch returns a broker that never runs, for its credentials, NameServers and Controllers.
func newScratch(cfg Config, deps Deps) (*Broker, error) {
	deps.Logger = slog.New(slog.DiscardHandler)
	return build(cfg.asReplica().onScratchStore(), deps)
}

// logRepaired logs a repair before the start, and returns its event.
func logRepaired(logger *slog.Logger, source, what, cause string) event.Event {
	logger.Warn("damage repaired; check the disk if this recurs", "component", "repair", "place", what, "source", source, "cause", cause)
	return event.Event{Kind: event.Repaired, Replica: event.NoReplica, Addr: source, Reason: what}
}

func logMended(logger *slog.Logger, source string, records []store.Mended) event.Event {
	what := fmt.Sprintf("%d records that stopped recovery, from CommitLog offset %d on", len(records), records[0].Offset)
	return logRepaired(logger, source, what, records[0].Reason)
}

// newMended does what `quorate store repair --from` does, with each member that runs now, until the store opens. It does not wait for
// one: the damaged record may never have been replicated, and then only an operator can decide.
func newMended(ctx context.Context, cfg Config, deps Deps, refusal error) (*Broker, error) {
	scratch, err := newScratch(cfg, deps)
	if err != nil {
		return nil, errors.Join(refusal, err)
	}
	defer func() { _ = scratch.Close() }() // its store is in memory
	members, failed := scratch.membersWithLogOf(ctx, cfg)
	for _, member := range members {
		records, err := cfg.mendFrom(ctx, scratch.outgoing, member, refusal)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("broker %s: %w", member.Addr, err))
		}
		if len(records) == 0 {
			continue
		}
		repaired := logMended(deps.Logger, member.Addr, records)
		var b *Broker
		if b, refusal = build(cfg, deps); refusal == nil { // what Mend failed on may be a torn tail, which recovery truncates
			b.events.Add(repaired)
			return b, nil
		}
		if !cfg.mendsAtStart(refusal) {
			break
		}
	}
	if failed == nil {
		return nil, refusal
	}
	return nil, fmt.Errorf("%w\nautomatic repair failed, and the next start tries again: %v", refusal, failed) //nolint:errorlint // callers classify only the refusal
}

// mending is what a broker that waits to rejoin has done to repair its CommitLog instead.
type mending struct {
	tried    map[string]time.Time // by a member's address and epochs
	repaired []event.Event        // for the event log of the real store
}

// mendsWhileWaiting ends the wait for a rejoin once a member that was down at the start has supplied damaged records. An attempt reads
// up to a CommitLog file, so it is repeated only after a pause.
func (m *Member) mendsWhileWaiting(ctx context.Context) bool {
	if m.refused == nil || !m.given.mendsAtStart(m.refused.Err) || !errors.Is(m.refused.Err, commitlog.ErrCorrupt) {
		return false
	}
	if m.mending.tried == nil {
		m.mending.tried = map[string]time.Time{}
	}
	maps.DeleteFunc(m.mending.tried, func(_ string, at time.Time) bool { return time.Since(at) >= reopenInterval })
	members, _ := m.membersWithLogOf(ctx, m.given) // the condition of the rejoin names those that do not report
	for _, member := range members {
		key := fmt.Sprint(member.Addr, member.State.Epochs)
		if _, recently := m.mending.tried[key]; recently {
			continue
		}
		records, err := m.given.mendFrom(ctx, m.outgoing, member, m.refused.Err)
		m.mending.tried[key] = time.Now()
		if len(records) > 0 {
			m.mending.repaired = append(m.mending.repaired, logMended(m.givenDeps.Logger, member.Addr, records))
			m.repair = func(context.Context) error { return nil }
			return true
		}
		if err != nil && ctx.Err() == nil {
			m.logger.Info("cannot repair the CommitLog from another member", "source", member.Addr, "error", err)
		}
	}
	return false
}

func (m *Member) inheritMending(earlier mending) {
	if m.refused != nil {
		m.mending = earlier
		return
	}
	for _, e := range earlier.repaired {
		m.events.Add(e)
	}
}

// membersWithLogOf returns the other members whose log has the identity of the store of cfg, and why any other is left out.
func (b *Broker) membersWithLogOf(ctx context.Context, cfg Config) (members []rejoin.Member, leftOut error) {
	files := cfg.metadataFiles()
	identity, err := logid.ReadID(files.FS, files.Root)
	if err != nil {
		return nil, err
	}
	g, leftOut := b.surveyGroup(ctx, cfg)
	others := slices.DeleteFunc(g.Members, func(m rejoin.Member) bool { return m.Addr == b.addr })
	if len(others) == 0 && leftOut == nil {
		return nil, errors.New("no other member of the replica group is registered")
	}
	for _, m := range others {
		switch {
		case m.Err != nil:
			leftOut = errors.Join(leftOut, fmt.Errorf("broker %s does not report: %w", m.Addr, m.Err))
		case identity == "" || m.State.LogIdentity != string(identity) || m.State.ForeignLog != "":
			leftOut = errors.Join(leftOut, fmt.Errorf("broker %s is not known to have the same log", m.Addr))
		default:
			members = append(members, m)
		}
	}
	return members, leftOut
}

// mendFrom returns the records that it replaced, also with an error. Damage before the refused place is left to the running broker.
func (c Config) mendFrom(ctx context.Context, client *remoting.Client, member rejoin.Member, refusal error) (records []store.Mended, err error) {
	source, err := peerlog.OpenSource(ctx, client, member.Addr, member.State.LogIdentity, c.Store.CommitLogFileSize)
	if err != nil {
		return nil, err
	}
	var from int64
	if corrupt, ok := errors.AsType[*commitlog.CorruptError](refusal); ok {
		from = corrupt.Offset
	} else if lost, ok := errors.AsType[lostTailError](refusal); ok {
		from = lost.offset
	}
	var failed error
	err = c.withLockedStore("repair the CommitLog", func(s rejoin.Store) error {
		failed = store.MendFrom(ctx, s.FS, s.Root, strings.Join(s.LogDirs, ","), from, c.Replication.Controller.Enabled, source,
			func(m store.Mended) { records = append(records, m) })
		return nil
	})
	return records, errors.Join(failed, err)
}

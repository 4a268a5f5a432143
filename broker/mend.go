package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/broker/event"
	"github.com/quorate/quorate/broker/internal/logid"
	"github.com/quorate/quorate/broker/internal/peerlog"
	"github.com/quorate/quorate/broker/internal/rejoin"
	"github.com/quorate/quorate/ha"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/commitlog"
)

// mendReadTimeout bounds the request for one record, so that a member that hangs cannot hold the start.
const mendReadTimeout = 15 * time.Second

// mendsAtStart reports whether a refused start may be cured with another member's records. Under Controllers the broker rejoins instead.
func (c Config) mendsAtStart(refusal error) bool {
	return errors.Is(refusal, store.ErrCorrupt) && !errors.Is(refusal, store.ErrLogMissing) && c.mends()
}

func (c Config) mends() bool {
	return c.AutoRepair && c.ListensForReplicas() && !c.Replication.Controller.Enabled
}

// newWithTail is New, except that a static master asks its replicas for the records of a torn tail before it truncates that. Damage to
// acknowledged records can look like a torn tail, and the replicas would follow the truncation.
func newWithTail(ctx context.Context, cfg Config, deps Deps) (*Broker, error) {
	keeping := cfg
	keeping.Store.KeepTornTail = cfg.mends() && cfg.Replication.Role != Slave
	b, err := New(keeping, deps)
	if !errors.Is(err, commitlog.ErrTornTail) {
		return b, err
	}
	if b, err = newMended(ctx, cfg, deps, err); err == nil {
		return b, nil
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	deps.Logger.Info("no other member supplied the torn CommitLog tail", "component", "repair", "error", err)
	return New(cfg, deps)
}

// newMended does what `quorate store repair --from` does, with each member that runs now, until the store opens. It does not wait for
// one: the damaged record may never have been replicated, and then only an operator can decide.
func newMended(ctx context.Context, cfg Config, deps Deps, refusal error) (*Broker, error) {
	logger, quiet := deps.Logger.With("component", "repair"), deps
	quiet.Logger = slog.New(slog.DiscardHandler)
	scratch, err := New(cfg.asReplica().onScratchStore(), quiet) // for its credentials and NameServers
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
		what := fmt.Sprintf("%d records that stopped recovery, from CommitLog offset %d on", len(records), records[0].Offset)
		logger.Warn("damage repaired; check the disk if this recurs", "place", what, "source", member.Addr, "cause", records[0].Reason)
		var b *Broker
		if b, refusal = New(cfg, deps); refusal == nil { // what Mend failed on may be a torn tail, which recovery truncates
			b.events.Add(event.Event{Kind: event.Repaired, Replica: event.NoReplica, Addr: member.Addr, Reason: what})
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

// membersWithLogOf returns the other members whose log has the identity of the store of cfg, and why any other is left out.
func (b *Broker) membersWithLogOf(ctx context.Context, cfg Config) (members []rejoin.Member, leftOut error) {
	files := cfg.metadataFiles()
	identity, err := logid.ReadID(files.FS, files.Root)
	if err != nil {
		return nil, err
	}
	g, err := b.groupPeers().SurveyStatic(ctx, b.nameServers.Addrs(), peerlog.ReadRemembered(files.FS, files.Root))
	if err != nil {
		return nil, err
	}
	others := slices.DeleteFunc(g.Members, func(m rejoin.Member) bool { return m.Addr == b.addr })
	if len(others) == 0 {
		return nil, errors.New("no other member of the replica group is registered at a NameServer")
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
	var entries []ha.EpochEntry
	for _, e := range member.State.Epochs {
		entries = append(entries, ha.EpochEntry{Epoch: ha.MasterEpoch(e.Epoch), Start: e.Start})
	}
	source := mendSource{client: client, addr: member.Addr}
	if source.history, err = ha.NewHistory(entries); err != nil {
		return nil, err
	}
	var from int64
	if corrupt, ok := errors.AsType[*commitlog.CorruptError](refusal); ok {
		from = corrupt.Offset
	}
	var failed error
	err = c.withLockedStore("repair the CommitLog", func(s rejoin.Store) error {
		failed = store.MendFrom(ctx, s.FS, s.Root, strings.Join(s.LogDirs, ","), from, false, source, func(m store.Mended) { records = append(records, m) })
		return nil
	})
	return records, errors.Join(failed, err)
}

// mendSource implements store.Peer.
type mendSource struct {
	client  *remoting.Client
	addr    string
	history ha.History
}

func (s mendSource) History() ha.History { return s.history }

// Record returns nil only for a filler and beyond the member's log. Mend would take any other record that the member lacks for a filler.
func (s mendSource) Record(ctx context.Context, offset int64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, mendReadTimeout)
	defer cancel()
	var h protocol.ReadLogResponse
	units, err := remoting.InvokeTyped(ctx, s.client, s.addr, &protocol.ReadLogRequest{From: offset, BytesMax: 1}, nil, &h)
	switch {
	case err != nil:
		return nil, err
	case offset >= h.Confirmed:
		return nil, nil
	case h.Damage != "":
		return nil, fmt.Errorf("its copy of offset %d is damaged too: %.300s", offset, h.Damage)
	case len(units) < message.BlankSize:
		return nil, fmt.Errorf("it does not have offset %d; its log begins at %d", offset, h.Begin)
	}
	if _, magic := message.RecordHead(units); magic == message.MagicBlank {
		return nil, nil
	}
	return units, nil
}

package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/broker/authority"
	"github.com/quorate/quorate/broker/internal/heal/rejoin"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/internal/vfs"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

const (
	// memberInterval is the time between two polls of a Member's tasks. They make requests only while there is something to repair.
	memberInterval = time.Second
	// A store in memory holds no message. Its small files keep what it preallocates low.
	scratchFileBytes = 1 << 20
	scratchDiskBytes = 1 << 30
)

// errReplace ends the run of a broker whose store is about to be changed.
var errReplace = errors.New("the broker restarts to repair its store")

// Member is a Broker that gets over a store it cannot use, with the help of its replica group (ADR 0042). It copies unreadable metadata
// from another member. In Controller mode it also replaces a store that is damaged or too far behind by an empty one.
type Member struct {
	*Broker

	given     Config // for the real store
	givenDeps Deps
	// refused is why the store could not be opened. Broker then stands on an empty store in memory, and only reports that.
	refused *rejoin.Cause
	// unreadable are the tables to copy, if that is the remedy for refused.
	unreadable []metadataTable
	// missing says that their files do not exist, so the broker can also start without them.
	missing bool
	// repair is set by the task that ends the run with errReplace. It is called once the store is closed.
	repair func(context.Context) error
	// mending is the state of the attempts to repair a refused CommitLog during the wait. A successor inherits it.
	mending mending
}

// Open is New for a broker that repairs its store if enableAutoRepair is set. Where New fails and the other members may be able to
// help, it returns a Member that waits for them. Open first fetches the cluster settings; New uses the stored ones.
func Open(ctx context.Context, cfg Config, deps Deps) (*Member, error) {
	return withClusterSettings(ctx, cfg, deps, true, func(cfg Config, deps Deps) (*Member, error) {
		if cfg.checkMetadataCopied() == nil {
			if m := openForMissing(ctx, cfg, deps); m != nil {
				return m, nil
			}
		}
		return openAsItIs(ctx, cfg, deps)
	})
}

// openAsItIs is Open without the wait for missing tables, which a process has only once.
func openAsItIs(ctx context.Context, cfg Config, deps Deps) (*Member, error) {
	m := &Member{given: cfg, givenDeps: deps}
	err := cfg.checkMetadataCopied()
	if err == nil {
		m.Broker, err = newRepaired(ctx, cfg, deps)
	}
	if err == nil && cfg.rejoins() {
		err = m.checkTail()
	}
	if err != nil {
		return openWaiting(ctx, cfg, deps, err)
	}
	return m, nil
}

// Run is Broker.Run, and leaves the listeners closed. If the broker has stopped to repair its store, Run closes it and returns its
// successor, which the caller runs on new listeners at the same addresses. Otherwise next is nil.
func (m *Member) Run(ctx context.Context, l Listeners) (next *Member, err error) {
	ended := m.run(ctx, l)
	_ = l.Close() // it fails for those that their servers have closed
	cfg := m.given
	if m.refused == nil {
		cfg = m.Config() // with what was changed at run time
		cfg.Store = m.given.Store
	}
	rolledBack := m.refused == nil && cfg.rejoins() && errors.Is(ended, authority.ErrCopied) && ctx.Err() == nil
	if m.repair == nil && !rolledBack {
		return nil, ended
	}
	if err := m.Close(); err != nil {
		m.logger.Warn("cannot close the store before its repair", "error", err)
	}
	if rolledBack && m.repair == nil {
		next, err = openWaiting(ctx, cfg, m.givenDeps, ended)
	} else if err = m.repair(ctx); err == nil && ctx.Err() == nil {
		next, err = openAsItIs(ctx, cfg, m.givenDeps)
	}
	if _, other := errors.AsType[otherDamageError](err); other && ctx.Err() == nil {
		next, err = openWaiting(ctx, cfg, m.givenDeps, err)
	}
	if next != nil {
		next.access.Inherit(m.access)
		next.inheritMending(m.mending)
	}
	return next, err
}

func (m *Member) run(ctx context.Context, l Listeners) error {
	g := lifecycle.Group{Logger: m.logger}
	switch {
	case m.refused != nil:
		if err := m.addReporting(&g, l); err != nil {
			return err
		}
	case m.given.rejoins():
		g.Add("broker", func(ctx context.Context) error { return m.Broker.Run(ctx, l) })
		g.Add("former store", m.finishRejoin)
	default:
		return m.Broker.Run(ctx, l)
	}
	if len(m.unreadable) > 0 {
		g.Add("metadata repair", m.awaitMetadata)
	} else {
		g.Add("rejoin", m.awaitRejoin)
	}
	return g.Run(ctx)
}

// openWaiting returns a Member that waits to repair its store, or refusal if it never will.
func openWaiting(ctx context.Context, cfg Config, deps Deps, refusal error) (_ *Member, err error) {
	cause, damage := cfg.causeOf(refusal)
	m := &Member{given: cfg, givenDeps: deps, refused: &cause}
	if _, other := errors.AsType[otherDamageError](refusal); !other && (!damage || isMetadataError(refusal) || cfg.badSector(refusal)) {
		m.unreadable = cfg.unreadableTables(deps, refusal)
	}
	possible := m.mayEverCopy
	switch {
	case len(m.unreadable) > 0:
	case damage && cfg.rejoins():
		possible = m.mayEverRejoin
	default:
		return nil, refusal
	}
	deps.Logger = deps.Logger.With("store", "temporary, in memory")
	if m.Broker, err = build(cfg.asReplica().onScratchStore(), deps); err != nil {
		return nil, errors.Join(refusal, err)
	}
	if err := possible(ctx); err != nil {
		return nil, errors.Join(refusal, err, m.Close())
	}
	m.logger.Error("cannot use the store; waiting to repair it with the help of the other members of the replica group", "error", refusal)
	return m, nil
}

// asReplica keeps New from doing what a configured master does at its start, such as beginning an epoch.
func (c Config) asReplica() Config {
	if !c.Replication.Controller.Enabled {
		c.Replication.Role, c.Identity.ID = Slave, max(c.Identity.ID, 1)
	}
	return c
}

func (c Config) onScratchStore() Config {
	s := &c.Store
	s.FS, s.CommitLogFileSize, s.IndexEnable, s.Recovering = vfs.NewMemory(scratchDiskBytes), scratchFileBytes, false, nil
	return c
}

// addReporting adds all that a waiting broker serves. It contacts no NameServer or Controller as a member, and refuses every request
// but those of health checks, so its empty store can neither be elected nor copied.
func (m *Member) addReporting(g *lifecycle.Group, l Listeners) (err error) {
	reports := []protocol.RequestCode{
		protocol.CodeGetBrokerRuntimeInfo, protocol.CodeGetBrokerConfig, protocol.CodeQuorateHAState, protocol.CodeQuorateListEvents,
		protocol.CodeQuorateListOpenPorts, protocol.CodeQuorateGetDiagnostics,
	}
	refuse := func(*protocol.Command) error {
		return protocol.Errorf(protocol.ServiceNotAvailable, "this broker cannot use its store, and waits to repair it; see quorate cluster health")
	}
	routes := slices.Concat(m.Routes()...)
	for i, r := range routes {
		if !slices.Contains(reports, r.Code) {
			routes[i] = r.Guarded(refuse)
		}
	}
	if m.router, err = remoting.NewRouter(routes); err != nil {
		return err
	}
	if err := (Listeners{Fast: l.Fast, HA: l.HA}).Close(); err != nil {
		return err
	}
	g.Add("NameServer discovery", func(ctx context.Context) error { m.nameServers.Run(ctx); return nil })
	g.Add("main port", m.serve("main", l.Main, false))
	if l.Metrics != nil && m.figures != nil {
		g.Add("metrics", func(ctx context.Context) error { return m.figures.Serve(ctx, l.Metrics) })
	}
	return nil
}

func (b *Broker) groupPeers() rejoin.Peers {
	return rejoin.Peers{
		Cluster: b.cfg.Identity.Cluster, Broker: b.cfg.Identity.Name, Addr: b.addr, Client: b.outgoing, Controllers: b.authority.Remote(),
		NameServers: b.nameServers,
	}
}

// surveyGroup asks every member for its state. A static group includes the members that the store of cfg remembers.
func (b *Broker) surveyGroup(ctx context.Context, cfg Config) (rejoin.Group, error) {
	peers := b.groupPeers()
	peers.Directory = cfg.directory()
	return peers.QueryMembers(ctx, rejoin.All)
}

// obstacle is the detail of a condition: what keeps a repair from happening, and what it is needed for.
func obstacle(err, cause error) string {
	return oneLine(err) + ". The store needs repair because: " + oneLine(cause)
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// Package broker composes one broker from the packages below it, which serve the requests. It owns:
//
//   - The order in which the parts are opened, run and closed (broker.go, run.go).
//   - The request table (routes.go), and the small adapters through which one part uses another.
//   - The list of replicated states (derived.go, states.go), which takes each of them through truncation, promotion and retention.
//   - The steps that span several states: what a deletion removes (deletions.go), when a CommitLog file may be deleted (retention.go),
//     and the background tasks of each role (tasks.go, acting.go).
//   - Member, which replaces a Broker whose store must be repaired.
//
// A background task of a role that fails is logged and restarted, after a pause that grows from 0.1 to 10 s.
//
// New behaviour belongs in one of its folders, with only the wiring here. ARCHITECTURE.md says what each holds: operate, config,
// messaging, heal, deferred, access, consumer, backup, topic, role and core.
package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/boottime"
	"github.com/quorate/quorate/internal/base/descriptors"
	"github.com/quorate/quorate/internal/base/overload"
	"github.com/quorate/quorate/internal/broker/access"
	"github.com/quorate/quorate/internal/broker/access/quota"
	"github.com/quorate/quorate/internal/broker/backup/archive"
	"github.com/quorate/quorate/internal/broker/backup/tier"
	"github.com/quorate/quorate/internal/broker/config"
	"github.com/quorate/quorate/internal/broker/consumer/clients"
	"github.com/quorate/quorate/internal/broker/consumer/filtered"
	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/consumer/offset"
	"github.com/quorate/quorate/internal/broker/consumer/rebalance"
	"github.com/quorate/quorate/internal/broker/consumer/rewind"
	"github.com/quorate/quorate/internal/broker/core/event"
	"github.com/quorate/quorate/internal/broker/core/feature"
	"github.com/quorate/quorate/internal/broker/core/meter"
	"github.com/quorate/quorate/internal/broker/core/parked"
	"github.com/quorate/quorate/internal/broker/core/sendgate"
	"github.com/quorate/quorate/internal/broker/core/wallclock"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/broker/deferred/delay"
	"github.com/quorate/quorate/internal/broker/deferred/escape"
	"github.com/quorate/quorate/internal/broker/deferred/timer"
	"github.com/quorate/quorate/internal/broker/deferred/transaction"
	"github.com/quorate/quorate/internal/broker/heal/ends"
	"github.com/quorate/quorate/internal/broker/heal/health"
	"github.com/quorate/quorate/internal/broker/heal/losttail"
	"github.com/quorate/quorate/internal/broker/heal/metasync"
	"github.com/quorate/quorate/internal/broker/heal/peerlog"
	"github.com/quorate/quorate/internal/broker/heal/refill"
	"github.com/quorate/quorate/internal/broker/heal/repair"
	"github.com/quorate/quorate/internal/broker/messaging/dedup"
	"github.com/quorate/quorate/internal/broker/messaging/lite"
	"github.com/quorate/quorate/internal/broker/messaging/pop"
	"github.com/quorate/quorate/internal/broker/messaging/produce"
	"github.com/quorate/quorate/internal/broker/messaging/pull"
	"github.com/quorate/quorate/internal/broker/messaging/unread"
	"github.com/quorate/quorate/internal/broker/messaging/visible"
	"github.com/quorate/quorate/internal/broker/operate/liveconfig"
	"github.com/quorate/quorate/internal/broker/operate/loglevel"
	"github.com/quorate/quorate/internal/broker/operate/mirrortarget"
	"github.com/quorate/quorate/internal/broker/operate/scaling"
	"github.com/quorate/quorate/internal/broker/role"
	"github.com/quorate/quorate/internal/broker/role/authority"
	"github.com/quorate/quorate/internal/broker/role/logid"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/broker/topic/deletion"
	"github.com/quorate/quorate/internal/broker/topic/register"
	"github.com/quorate/quorate/internal/broker/topic/statictopic"
	"github.com/quorate/quorate/internal/cluster/nameservers"
	"github.com/quorate/quorate/internal/cluster/openports"
	"github.com/quorate/quorate/internal/ha"
	"github.com/quorate/quorate/internal/observe/condition"
	"github.com/quorate/quorate/internal/observe/exporter"
	"github.com/quorate/quorate/internal/observe/ratelog"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/clusterauth"
	"github.com/quorate/quorate/internal/store"
)

// Deps are what a broker gets from outside.
type Deps struct {
	Logger    *slog.Logger
	Dial      remoting.Dialer     // to NameServers; nil: TCP
	TLS       *remoting.TLSMode   // of the listeners; nil: off
	ClientTLS *remoting.ClientTLS // to NameServers; nil: plaintext
	// SaveConfig keeps keys that an operator changed while the broker runs for the next start; nil: they last until then.
	SaveConfig func(changed map[string]string) error
	// ConfigFile is the path of the broker's configuration file, if it has one.
	ConfigFile string
	// Unused are keys that have no effect, with the reason: an operator who changes one is told.
	Unused map[string]string
	// OpenPorts are the unprotected ports of the process, for doctor; it may be nil.
	OpenPorts *openports.List
	// Origins says where each key was set, such as a file and line.
	Origins map[string]string
	// Slots bounds the connections of all listeners of the process together; nil: unbounded.
	Slots *descriptors.Slots
	// Shed counts what the servers of the process refuse under overload; with nil, the broker has a counter of its own.
	Shed *overload.Counter
	// OpenFiles bounds the queue and log files that the store keeps open; 0: its default.
	OpenFiles int
	// LeaseClock is set only by tests on fake time; nil: the kernel's boot-time clock.
	LeaseClock boottime.Clock
	// NameServersStartLater keeps Open from waiting for the cluster settings: the NameServers are in this process.
	NameServersStartLater bool

	clusterLayer *liveconfig.Layer // set by withClusterSettings
}

// Broker is one broker node. New takes its files; Run serves; Close gives the files back.
type Broker struct {
	cfg    config.Config
	deps   Deps
	logs   *slog.Logger // of all parts that requests reach: a stranger can make them complain
	logger *slog.Logger
	addr   string // advertised at the start; see advertisement
	haAddr string // that replicas are told
	closed sync.Once

	grpcPort int // 0: no gRPC endpoint
	rewinds  *rewind.Guard
	lostTail *losttail.Detector

	store        *store.Store
	messages     *visible.Store // store, continued into the archive, without hidden messages
	tier         *tier.Tier
	journals     journals
	topics       *topic.Table
	namespaces   *topic.Namespaces
	groups       *group.Table
	offsets      *offset.Table
	clients      *clients.Registry
	filtered     *filtered.Offsets
	firstStarts  *offset.FirstStarts
	rebalances   *rebalance.Scheduler
	meter        *meter.Table
	figures      *exporter.Server
	servers      []*remoting.Server // of requests; filled before any part runs
	events       *event.Log
	conditions   *condition.Set
	health       *health.Monitor
	clock        *wallclock.Clock
	logGuard     *logid.Guard
	role         *role.Keeper
	authority    *authority.Keeper // nil: the role is configured
	whole        atomic.Bool       // this broker is master by authority, and its queues show all that it took over
	announced    sync.Once
	metadata     *metasync.Syncer
	pipeline     *write.Pipeline
	deleting     *deletion.Log
	delays       *delay.Schedule
	timers       *timer.Timers
	transactions *transaction.Transactions
	parked       *parked.Lot
	ends         *ends.Keeper
	peers        *peerlog.Client
	refill       *refill.Keeper
	repair       *repair.Repairer
	access       *access.Control
	dedup        *dedup.Window    // nil: off
	locks        *clients.LockLog // nil: queue locks are held in memory only
	bridge       *escape.Bridge
	online       chan struct{} // closed once the broker may be announced
	producing    *produce.Handlers
	popping      *pop.Engine
	modes        *pop.Modes
	light        *lite.Engine
	unread       *unread.Finder
	quotas       *quota.Table
	pulling      *pull.Handlers
	outgoing     *remoting.Client
	nameServers  *nameservers.List
	registrar    *register.Registrar
	settings     *liveconfig.Keeper
	logLevel     loglevel.Handler
	router       *remoting.Router
	started      time.Time

	scaling         *scaling.Keeper
	mirror          *mirrortarget.Keeper
	logical         *statictopic.Queues
	sendGate        sendgate.Gate
	replicaFeatures feature.Replicas
	lost            losses
	fileUnrepaired  bool // the start had to leave a damaged metadata file
}

// New opens the store, recovers and builds everything; it starts nothing. cfg.Network.ListenPort is the port that clients
// are told: whoever listens on a port of the kernel's choice sets it before (see Listen).
func New(cfg config.Config, deps Deps) (*Broker, error) {
	return withClusterSettings(context.Background(), cfg, deps, false, build)
}

// build is New for a configuration that has the cluster settings of deps.
func build(cfg config.Config, deps Deps) (_ *Broker, err error) {
	if err := cfg.ValidateExceptPorts(); err != nil { // what the ports are was said by whoever opened them
		return nil, fmt.Errorf("configuration: %w", err)
	}
	if err := leavesControllers(cfg); err != nil {
		return nil, err
	}
	logLevel := loglevel.New(deps.Logger.Handler())
	deps.Logger, deps.Shed = slog.New(logLevel), cmp.Or(deps.Shed, new(overload.Counter))
	logs := ratelog.New(deps.Logger)
	b := &Broker{cfg: cfg, deps: deps, logs: logs, logLevel: logLevel, logger: logs.With("component", "broker"), meter: &meter.Table{}, started: time.Now(), online: make(chan struct{})}
	addr, ip, err := advertised(cfg.Identity.IP1, cfg.Network.ListenPort)
	if err != nil {
		return nil, err
	}
	b.addr = addr
	numeric, _ := netip.AddrFromSlice(ip)
	host := netip.AddrPortFrom(numeric.Unmap(), uint16(cfg.Network.ListenPort))

	b.openClock()
	stored := b.cfg.Stored(deps.OpenFiles)
	stored.Expiring, stored.Release, stored.Keep = b.reportLosses, b.release, b.keepFile
	stored.ResultBytesMax, stored.ResultsBytesMax = readLimits()
	if b.store, err = b.openStore(stored); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			b.store.Abandon()
			err = errors.Join(err, b.Close())
		}
	}()
	b.events = event.Open(b.store, time.Now, b.component("event"))
	b.conditions = condition.NewSet(b.conditionChanged)
	b.store.RebuildQueuesUntilRun()
	b.store.Damage().ExpectRepair() // a state that meets a damaged record below starts without it, and catches up after the repair
	if err := b.openTables(); err != nil {
		return nil, err
	}
	if err := b.openAnnouncing(); err != nil {
		return nil, err
	}
	if err := b.openTier(host); err != nil {
		return nil, err
	}
	if err := b.openWriting(host); err != nil {
		return nil, err
	}
	if err := b.resumeDeletions(); err != nil {
		return nil, err
	}
	b.settings.HoldNewLog()
	b.openPeers()
	b.openRepair()
	if err := b.openMetrics(); err != nil {
		return nil, fmt.Errorf("configuration: %w", err)
	}
	if b.router, err = remoting.NewRouter(b.Routes()...); err != nil {
		return nil, err
	}
	b.metadataRepair().Adopt()
	return b, nil
}

func (b *Broker) component(name string) *slog.Logger { return b.logs.With("component", name) }

func (b *Broker) openTables() (err error) {
	if err := b.metadataRepair().SetAsideMisspelled(); err != nil {
		return err
	}
	b.fileUnrepaired = b.metadataRepair().Repair()
	now := b.cfg.Store.Now
	if err = b.openJournals(); err != nil {
		return b.search().Remedy(err)
	}
	if b.topics, err = topic.Open(b.cfg.Topic, b.cfg.Live.Topic, b.journals.topics, now); err != nil {
		return b.search().Remedy(err)
	}
	if b.groups, err = group.Open(b.cfg.Live.Group, b.journals.groups, now, b.component("group")); err != nil {
		return b.search().Remedy(err)
	}
	if b.cfg.Light.Enabled {
		b.topics.ServeLMQs()
		b.groups.ServeLMQs()
	}
	b.offsets = offset.NewTable(offsetFiles{b}, b.cfg.Offset.VersionStep, now)
	b.rewinds = rewind.New(pulledOffsets{b.offsets, b}, rewindBroker{b})
	if err = b.offsets.Load(); err != nil {
		return b.search().Remedy(err)
	}
	if b.cfg.Light.Enabled {
		if err = lite.ImportOffsets(b.store, b.offsets, b.logger); err != nil {
			return fmt.Errorf("import RocketMQ's consumer offsets: %w", err)
		}
	}
	if b.modes, err = pop.OpenModes(b.store); err != nil {
		return err
	}
	if b.quotas, err = quota.Open(b.cfg.Live.Quota, b.store, b.store.TopicBytes(), b.topics.Queues); err != nil {
		return err
	}
	b.topics.LimitBy(b.quotas)
	if err = b.dropDeletedOffsets(); err != nil {
		return err
	}
	if err = b.restore(); err != nil {
		return err
	}
	b.lostTail = losttail.New(losttail.Deps{Broker: rewindBroker{b}, Store: b.store, Topics: b.topics, Offsets: b.offsets, Logger: b.component("offset")})
	if err = b.lostTail.Recovered(startupConfig(b.cfg).StaticMaster); err != nil { // also of the topics that were just restored
		return err
	}
	b.openClients()
	return nil
}

// openRole makes this broker a master or a replica.
func (b *Broker) openRole() (err error) {
	if err := b.openLogGuard(); err != nil {
		return err
	}
	b.openHealth()
	b.role, err = role.New(b.cfg.Replication.HA, b.cfg.Live.Quorum, role.Identity{
		Cluster: b.cfg.Identity.Cluster, Broker: b.cfg.Identity.Name, ID: ha.BrokerID(b.cfg.Identity.ID), Addr: b.addr, HAAddr: b.haAddr,
		Replica: b.cfg.Replication.Role == config.Slave, Sync: b.cfg.Replication.Role == config.SyncMaster && !b.cfg.Replication.Duplication, SyncFlush: b.cfg.SyncFlush,
		Serve: b.cfg.ListensForReplicas(), Given: b.cfg.Replication.Controller.Enabled,
		CountsCopies: b.cfg.CountsCopies(), Paired: peerlog.ReadDirectory(b.store, startupConfig(b.cfg).Group).Paired(),
		Failover: protocol.HAFailover{
			DedupWindowMillis: b.cfg.Produce.DedupWindow.Milliseconds(),
			EarlyElection:     b.cfg.Replication.Controller.Keeper.EarlyElection,
			ReplicateLocks:    b.cfg.Client.ReplicateLocks,
		},
	}, role.Deps{
		Log: followedLog{b.store, b}, Dial: b.haDial(), Invoker: b.outgoing, Announced: b.registrar, NameServers: b.nameServers,
		Events: b.events, Logger: b.component("replication"), Lacks: b.lacks, ReplicaFeatures: b.replicaAnnounced, LogGuard: b.logGuard,
		Now: b.clock.Own, Cluster: b.deps.TLS.Cluster(), MasterBack: func() { b.metadata.Soon(); b.pulling.Release() }, Enrolled: b.enrolled,
		Slots: b.deps.Slots,
	})
	if err != nil || !b.cfg.Replication.Controller.Enabled {
		return err
	}
	return b.openAuthority()
}

func (b *Broker) haDial() func(ctx context.Context, addr string) (net.Conn, error) {
	dial, cluster := b.deps.Dial, b.deps.TLS.Cluster()
	if dial == nil {
		dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
	}
	return func(ctx context.Context, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, haDialTimeout)
		defer cancel()
		conn, err := dial(ctx, addr)
		if err != nil || !cluster.Connects() {
			return conn, err
		}
		return cluster.Connect(ctx, conn, clusterauth.HA, func(ctx context.Context) (net.Conn, error) { return dial(ctx, addr) })
	}
}

const haDialTimeout = 3 * time.Second

func (b *Broker) openWriting(host netip.AddrPort) (err error) {
	if err = b.openRole(); err != nil {
		return err
	}
	b.openSettings()
	w := b.cfg.Write
	w.StillLeads = b.stillLeads()
	if b.authority != nil {
		w.RestoreTopic = b.restoreTopic
	}
	if b.cfg.Produce.SlaveNotAvailable == "4x" {
		w.NoReplica = b.role.NoReplica
	}
	b.pipeline = write.New(w, b.store, b.settings.Masterships())
	b.pipeline.Reload(b.cfg.Live.Write)
	b.bridge = escape.New(b.cfg.Escape, escape.Deps{
		Broker: b.cfg.Identity.Name, ID: b.cfg.Identity.ID, NameServers: b.nameServers, Invoker: b.outgoing, Logger: b.component("escape"),
		Tombstones: b.topics.Tombstones(), LMQs: b.cfg.Light.Enabled,
	})
	if err = b.openDeletions(host); err != nil {
		return err
	}
	b.parked = b.newParkingLot(host)
	if err = b.openTimers(host); err != nil {
		return err
	}
	b.delays, err = delay.New(b.cfg.Delay, delay.Deps{
		Log: archive.Local(b.store), Durability: b.store, Files: b.store, Parked: b.parked, Confirmed: b.confirmed(), Logger: b.component("delay"),
		Writer: escape.Outlet{Local: b.pipeline, Bridge: b.bridge, Replica: b.role.Replica}, Topics: b.topics, Clock: b.clock,
	})
	if err != nil {
		return b.search().Remedy(err)
	}
	if b.delays.Missing() {
		b.search().Delays()
		if b.unused() {
			if err := b.delays.Begin(); err != nil {
				return err
			}
		}
	}
	b.metadata = metasync.New(metasync.Deps{
		Invoker: b.outgoing, Master: b.role.TrustedMaster, Tables: b.copiedTables(), Offsets: b.offsets, Delays: b.delays,
		Logger: b.component("metasync"), Online: b.role.MasterOnline, Deletions: deletions{b},
		Reached: func(ctx context.Context, end int64) (int64, error) {
			err := b.store.Appended().Wait(ctx, end)
			return b.store.Appended().Load(), err
		},
	})
	b.transactions = transaction.New(b.cfg.Transactions(), transaction.Deps{
		Log: archive.Local(b.store), Durability: b.store, Files: b.store, Writer: b.pipeline, Progress: b.offsets, Producers: b.clients, Topics: b.topics, Meter: b.meter,
		Levels: b.delays.Levels(), Host: host, Replica: b.role.Replica, Parked: b.parked, Confirmed: b.confirmed(), Logger: b.component("transaction"),
		CommitGuard: b.commitGuard, Timers: b.timers, Prove: b.pipeline.Prove, Clock: b.clock, Tombstones: b.topics.Tombstones(),
	})
	b.openLocks(host)
	return b.openHandlers(host)
}

// openHandlers creates the handlers of sends and pulls.
func (b *Broker) openHandlers(host netip.AddrPort) error {
	b.filtered = &filtered.Offsets{Queues: b.statistics(), Clients: b.clients}
	b.firstStarts = &offset.FirstStarts{Table: b.offsets, Queues: b.statistics(), Peers: consumerStarts{b}, Logger: b.component("offset")}
	if err := b.openAccess(host); err != nil {
		return err
	}
	if err := b.openEnds(host); err != nil {
		return err
	}
	if err := b.openDedup(); err != nil {
		return err
	}
	if err := b.openMirror(host); err != nil {
		return err
	}
	b.openLight(host)
	b.lostTail.LowerLMQOffsets()
	b.openPop(host)
	b.openUnread()
	b.openStatic()
	if err := b.openScaling(); err != nil {
		return err
	}
	p := b.cfg.Produce
	p.Cluster, p.StoreHost, p.Levels = b.cfg.Identity.Cluster, host, b.delays.Levels()
	p.BatchBytesMax = b.cfg.Store.MaxMessageSize
	b.producing = produce.New(p, b.cfg.Live.Produce, produce.Deps{
		Topics: b.topics, Groups: b.groups, Clients: b.clients, Writer: b.pipeline, Records: b.messages, Meter: b.meter, Replica: b.role.Replica, NoReplica: b.role.NoReplica,
		Parked: b.parked, Gate: &b.sendGate, Logical: b.logical, Dedup: b.dedup, Timers: b.timers, Tombstones: b.topics.Tombstones(), Logger: b.component("produce"),
		Light: b.light, Namespaces: b.namespaces, CreatorOf: b.creatorOf,
		Throttle: produce.Throttle{Table: b.quotas, Trusted: b.access.Trusted, Writable: b.pipeline.Writable},
	})
	var missing func(context.Context, string)
	if b.authority != nil || b.role.Replica() {
		missing = b.missing
	}
	// After a crash, a static master shows the end of its log only once its replicas have confirmed it again.
	recovered := b.store.Appended().Load()
	whole := func() bool { return b.role.Replica() || b.store.Dispatched().Load() >= recovered }
	var leads func() bool
	if b.authority != nil {
		whole = b.whole.Load
		leads = func() bool {
			term, err := b.role.Current()
			if err == nil {
				_, err = term.Admit()
			}
			return err == nil
		}
	}
	b.pulling = pull.New(b.cfg.Live.Pull, pull.Deps{
		Topics: readableTopics{b.topics}, Groups: b.groups, Clients: clients.ForPulls{Registry: b.clients},
		Progress: pulledOffsets{b.offsets, b}, Queues: b.messages, Log: b.messages, Meter: b.meter,
		Replica: b.role.Replica, MasterAlive: b.role.MasterAlive, Missing: missing, Whole: whole, Leads: leads, StillLeads: b.stillLeads(),
		Quotas: b.quotas, Logical: b.logical, Rewinds: b.rewinds, BrokerName: b.cfg.Identity.Name, Logger: b.component("pull"),
		Moved: b.reportMoves, Aged: b.reportAged, Rebalances: b.rebalances,
	})
	return nil
}

func (b *Broker) openAnnouncing() error {
	haPort := b.cfg.Network.HAListenPort
	if haPort == 0 {
		haPort = b.cfg.Network.ListenPort + 1
	}
	haHost := b.cfg.Identity.IP2
	if haHost == "" {
		haHost = b.cfg.Identity.IP1
	}
	haAddr, _, err := advertised(haHost, haPort)
	if err != nil {
		return err
	}
	b.haAddr = haAddr
	b.outgoing = remoting.NewClient(outgoingConfig(b.cfg, b.deps), b.logs)
	b.nameServers = nameservers.NewList(b.cfg.Register.NameServers, b.cfg.Register.Discovery, b.deps.Dial, b.component("discovery"))
	b.registrar = register.New(b.nameServers, b.cfg.Register, register.Identity{
		Cluster: b.cfg.Identity.Cluster, Broker: b.cfg.Identity.Name, ID: b.cfg.Identity.ID, Addr: b.addr, HAAddr: haAddr,
		Permission: b.cfg.Live.Produce.BrokerPermission, Acting: b.cfg.Replication.HA.SlaveActing, AliveTimeout: b.cfg.Replication.HA.AliveTimeout,
	}, b.topics, b.outgoing, b.component("register"))
	return nil
}

// Addr is the address that clients are told.
func (b *Broker) Addr() string { return b.registrar.Addr() }

// Ready is closed once a client that asks any NameServer finds this broker; All once every NameServer knows it.
func (b *Broker) Ready() <-chan struct{} { return b.registrar.Ready() }

// All is closed once every NameServer knows this broker.
func (b *Broker) All() <-chan struct{} { return b.registrar.All() }

// Config is the configuration the broker runs with now.
func (b *Broker) Config() config.Config { return b.settings.Current() }

// Store is the storage engine, for health and metrics.
func (b *Broker) Store() *store.Store { return b.store }

// Writable says why a send would be refused now, or nil.
func (b *Broker) Writable() error {
	err := b.pipeline.Writable()
	if err == nil {
		if s := b.store.Stats(); !s.Writable { // the append would say so
			return &write.Error{Stage: write.Append, Err: errors.New(s.NotWritableReason)}
		}
		return nil
	}
	if b.authority != nil && err.Stage == write.Authority {
		if s := b.authority.State(); s.Lacks != "" {
			return &write.Error{Stage: write.Authority, Err: fmt.Errorf("%s: %s", s.Lacks, s.Why)}
		}
	}
	return err
}

// Close gives the files back. After a Run that ended without an error the next start has nothing to recover.
func (b *Broker) Close() (err error) {
	b.closed.Do(func() {
		if b.outgoing != nil {
			err = b.outgoing.Close()
		}
		err = errors.Join(err, b.closeDerived())
		if b.role != nil {
			b.role.Close()
		}
		err = errors.Join(err, b.journals.compact(), b.store.Close())
	})
	return err
}

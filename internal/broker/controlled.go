package broker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/quorate/quorate/internal/broker/config"
	"github.com/quorate/quorate/internal/broker/core/event"
	"github.com/quorate/quorate/internal/broker/role"
	"github.com/quorate/quorate/internal/broker/role/authority"
	"github.com/quorate/quorate/internal/ha"
	"github.com/quorate/quorate/internal/ha/group"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/replication"
)

// Names of the files of Controller mode under the store's root. The first is RocketMQ's storePathBrokerIdentity.
const (
	identityName    = "brokerIdentity"
	promiseName     = "promisedEpoch"
	incarnationName = "brokerIncarnation"
)

// leavesControllers refuses to run a member of a group under Controllers without them: a static master begins epochs of its
// own, the Controllers give the same ones to others, and no comparison of histories tells the two logs apart afterwards.
func leavesControllers(c config.Config) error {
	if c.Replication.Controller.Enabled {
		return nil
	}
	fsys, promise := c.Files(), path.Join(c.Store.RootDir, promiseName)
	switch _, err := fsys.Stat(promise); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("check %s: %w", promise, err)
	}
	return fmt.Errorf("%s: this store belongs to a replica group managed by Controllers, but enableControllerMode is not true; "+
		"set it and controllerAddr. To leave Controller mode permanently, remove %s and %s; this store must then never rejoin that replica group", promise, promiseName, identityName)
}

func controlledPolicy(c config.Config) authority.Policy {
	q := c.PairedQuorum()
	return authority.Policy{SyncFlush: c.SyncFlush, Quorum: ha.QuorumPolicy{
		Mode: ha.ControllerQuorum, InSyncReplicas: q.InSyncReplicas, MinInSync: q.MinInSync, AllInSyncSet: c.Replication.Controller.AllAck,
		MaxGapNotInSync: q.MaxGapNotInSync,
	}}
}

// openAuthority makes this broker one whose role a Controller gives: it starts as nobody, and takes no messages.
func (b *Broker) openAuthority() (err error) {
	if err := b.noteStaticRole(); err != nil {
		return err
	}
	cfg, self, fsys := b.cfg.Replication.Controller.Keeper, b.cfg.Identity, b.store.ReservedFS()
	cfg.Heartbeat = b.cfg.Replication.HA.AliveInterval
	b.authority, err = authority.New(cfg, controlledPolicy(b.cfg), b.cfg.Replication.HA.Timing(), self.Cluster, self.Name, b.addr, authority.Deps{
		Log:         followedLog{b.store, b},
		Controllers: authority.NewRemote(b.outgoing, authority.SplitAddrs(cfg.Controllers), self.Cluster, self.Name, b.addr, cfg),
		Files:       fsys,
		Identity:    path.Join(b.cfg.Store.RootDir, identityName),
		Promise:     path.Join(b.cfg.Store.RootDir, promiseName),
		Incarnation: path.Join(b.cfg.Store.RootDir, incarnationName),
		Upstream: func(ctx context.Context, master string, self ha.BrokerID) (replication.Upstream, error) {
			return b.role.Agree(ctx, master, self, cfg.AsyncLearner)
		},
		Introduce: tables{b}.introduce, Draining: b.quotas.Release, Clients: func() int { return b.clients.Connected() },
		Dial: b.haDial(), Invoker: b.outgoing, Clock: b.deps.LeaseClock.Now, Server: b.role.Server(), Event: b.role.Event, Record: b.events.Add, Changed: b.role.Changed,
		Logger: b.component("authority"), LogGuard: b.logGuard, MayLead: func() error { return b.settings.MayLead() }, Health: b.health,
		Promoting: b.rewindAfterElection, Balancing: balancing{b}, Pairing: b.role, MayLeadFirst: b.mayLeadFirst,
	}, authority.Duties{Master: b.masterDuties, Replica: b.replicaDuties, Announce: b.announceRole})
	if err != nil {
		return err
	}
	b.role.Give(b.authority)
	return nil
}

// enrolled lists no member outside Controller mode.
func (b *Broker) enrolled(ctx context.Context) (addrs map[ha.BrokerID]string, err error) {
	if controllers := b.authority.Remote(); controllers != nil {
		addrs, err = controllers.Addresses(ctx)
	}
	return addrs, err
}

func (b *Broker) authorityRoutes() []remoting.Route {
	if b.authority == nil {
		return nil
	}
	return append(b.authority.Routes(), remoting.Handle(remoting.Admin, b.syncTables))
}

// passOn has a drained broker forward its clients' requests to the master, and a replica the changes of topics and consumer groups.
func (b *Broker) passOn(tables [][]remoting.Route) [][]remoting.Route {
	if b.authority != nil {
		for i := range tables {
			tables[i] = b.forwardChanges(b.authority.PassOn(tables[i], b.pulling.Origin))
		}
	}
	return tables
}

var _ role.Given = (*authority.Keeper)(nil)

// masterDuties are what a broker does while it is master: what is due goes on where the last master stopped, as far as the
// replica knew.
func (b *Broker) masterDuties(ctx context.Context, a ha.Authority) error {
	b.events.Add(event.Event{Kind: event.MasterBegan, Replica: int64(a.BrokerID), Addr: b.addr, Reason: fmt.Sprintf("epoch %d", a.Epoch)})
	defer func() {
		b.events.Add(event.Event{Kind: event.MasterEnded, Replica: int64(a.BrokerID), Addr: b.addr, Reason: fmt.Sprintf("epoch %d", a.Epoch)})
	}()
	if err := b.store.Dispatched().Wait(ctx, b.store.Appended().Load()); err != nil {
		return nil //nolint:nilerr // the role ended before its log was confirmed
	}
	b.whole.Store(true)
	defer b.whole.Store(false)
	if err := b.makeMissing(nil); err != nil { // the last master may have gone before it told of them
		b.logger.Warn("cannot create missing topics for stored messages", "error", err)
	}
	return b.runMasterTasks(ctx)
}

// replicaDuties are what a broker does while it follows: its tables become the master's.
func (b *Broker) replicaDuties(ctx context.Context, _ group.View) error { return b.metadata.Run(ctx) }

// announceRole tells the NameServers who this broker is now. They hear of it for the first time when it has an id.
func (b *Broker) announceRole() {
	id, v := b.authority.ID(), b.authority.View()
	if id == 0 {
		return
	}
	if b.authority.Leads() {
		b.registrar.Become(0, int64(v.Epoch))
	} else {
		b.registrar.Become(int64(id), int64(v.Epoch))
	}
	b.announced.Do(func() { close(b.online) })
}

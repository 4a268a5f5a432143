package broker

import (
	"github.com/quorate/quorate/internal/broker/consumer/clients"
	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/consumer/offset"
	"github.com/quorate/quorate/internal/broker/core/event"
	"github.com/quorate/quorate/internal/broker/messaging/resolve"
	"github.com/quorate/quorate/internal/broker/operate/inspect"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// Routes is the full request table of a broker.
func (b *Broker) Routes() [][]remoting.Route {
	name := b.cfg.Identity.Name
	return b.passOn(b.guardCopies(b.namespaces.Guard(b.logical.Intercept([][]remoting.Route{
		b.producing.Routes(),
		b.pulling.Routes(),
		b.popRoutes(),
		b.light.Routes(),
		b.quotaRoutes(),
		b.tierRoutes(),
		b.role.Routes(),
		b.access.Routes(),
		b.authorityRoutes(),
		(&event.Handlers{Log: b.events, Broker: name}).Routes(),
		b.transactions.Routes(),
		b.delays.Routes(),
		b.timers.Routes(),
		b.scaling.Fence(b.scaling.Routes()),
		b.scaling.Fence(b.mirror.Routes()),
		b.scaling.Fence(b.logical.Routes()),
		b.ends.Routes(),
		b.peers.Routes(),
		b.repair.Routes(),
		b.parked.Routes(b.store),
		{remoting.Handle(remoting.Admin, deletions{b}.deleteOffsets), remoting.Handle(remoting.Admin, deletions{b}.purge)},
		(&offset.Handlers{
			Table: b.offsets, Queues: b.statistics(), Names: names{b.topics, b.groups}, Online: b.consumers,
			ServerSideReset: b.pulling.ServerSideReset, BrokerName: name, Logger: b.component("offset"),
			Replicate: tables{b}.tellOffsets, Replica: b.role.Replica, Cursors: cursors{b}, LMQs: b.light, Rewinds: b.rewinds,
			Static: names{b.topics, b.groups}.static, Members: b.clients, Filtered: b.filtered, Starts: consumerStarts{b}, FirstStarts: b.firstStarts,
		}).Routes(),
		(&topic.Handlers{
			Table: b.topics, Queues: topicQueues{b.statistics(), b}, Bytes: b.store.TopicBytes(), Progress: b.offsets, Announcer: b.registrar, Replicas: tables{b}, Meter: b.meter, BrokerName: name,
			Dependents: popCleanup{b}, Log: b.topicDeletions(), Backlogs: backlogs{b}, Retentions: b.tier, Master: deletions{b},
		}).Routes(),
		b.scaling.Fence((&group.Handlers{
			Table: b.groups, Progress: b.offsets, Replicas: tables{b}, Meter: b.meter, Dependents: popCleanup{b}, Log: b.groupDeletions(),
		}).Routes()),
		(&clients.Handlers{
			Registry: b.clients, Progress: b.offsets, Records: b.messages, BrokerName: name, BrokerAddr: b.addr,
			Group: b.role, Locks: b.locks, Pulls: b.pulling, Origins: b.access, Rewinds: b.rewinds,
		}).Routes(),
		b.settings.Routes(),
		b.inspectRoutes(),
		(&resolve.Handlers{
			Topics: b.topics, Groups: b.groups, Announcer: b.registrar, Replicas: tables{b}, Replica: b.role.Replica, BrokerName: name,
			BodyBytesMax: b.cfg.Store.MaxMessageSize, CreatorOf: b.creatorOf,
		}).Routes(),
		(&inspect.Handlers{
			Self: inspect.Identity{
				Cluster: b.cfg.Identity.Cluster, Broker: name, Addr: b.addr, Version: protocol.VersionName(protocol.ServerVersion),
				Levels: b.delays.LastLevel(), Started: b.started, AcceptFrom: b.cfg.Live.Produce.AcceptFrom,
			},
			Store: b.statistics(), Topics: b.topics, Groups: b.groups, Progress: reportedOffsets{b.reportedLag(), b}, Clients: b.clients, Schedule: b.delays, Meter: b.meter,
			Settings: b.settings, Duties: b.withGRPCPort(b.duties), GroupsOf: b.offsets.Groups, LiteLags: b.lightBacklogs, ReadBefore: b.readBefore,
		}).Routes(),
	}))))
}

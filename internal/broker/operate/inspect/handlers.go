// Package inspect answers what operators ask about a whole broker: its configuration and runtime figures, how far consumers are
// behind, statistics, and cleaning. It owns no data: every figure comes from the package that keeps it.
package inspect

import (
	"context"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/broker/consumer/clients"
	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/core/meter"
	"github.com/quorate/quorate/internal/broker/core/paging"
	"github.com/quorate/quorate/internal/broker/core/share"
	"github.com/quorate/quorate/internal/broker/messaging/lite"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/audit"
	"github.com/quorate/quorate/internal/store"
)

// Store is the storage engine as an operator sees it (store.Store).
type Store interface {
	Stats() store.Stats
	QueueBounds(topic string, queueID int32) (minOffset, maxOffset int64)
	ReadQueueBounds(topic string, queueID int32) (minOffset, maxOffset int64, err error)
	StoreTime(topic string, queueID int32, offset int64) (int64, error)
	DeleteExpired() error
	CommitLogDiskRatios() map[string]float64
	ReadFailed() error
}

// Progress is the consumer progress (offset.Table).
type Progress interface {
	Query(group, topic string, queueID int32) int64
	Pulled(group, topic string, queueID int32) int64
	Topics(group string) []string
	// FarBack counts commits that took a group far back.
	FarBack() int64
}

// Clients knows who subscribes what (clients.Registry).
type Clients interface {
	Subscription(group, topic []byte) *clients.Subscription
	Subscriptions(group string) []*clients.Subscription
	AnySubscribes(group, topic string) bool
}

// Schedule knows how far delayed messages are (delay.Schedule).
type Schedule interface {
	Progress(level int) (next, end int64)
	Next(level int) (due time.Time, waits bool)
}

// Settings is the configuration that the broker runs with.
type Settings interface {
	// Text lists all keys as properties text, secrets as stars.
	Text() (string, error)
	Version() protocol.DataVersion
	// Update changes keys of properties text while the broker runs: all of them or none. Its errors are answers. advice is what
	// there is to say against what holds now, where the change was about replication.
	Update(text []byte) (advice []string, err error)
}

// Identity is who answers.
type Identity struct {
	Cluster, Broker, Addr string
	Version               string
	Levels                int // delay levels
	Started               time.Time
	AcceptFrom            int64 // startAcceptSendRequestTimeStamp, ms
}

// Handlers serve the requests of operators about the broker.
type Handlers struct {
	Self     Identity
	Store    Store
	Topics   *topic.Table
	Groups   *group.Table
	Progress Progress
	Clients  Clients
	Schedule Schedule
	Meter    *meter.Table
	Settings Settings
	// LiteLags returns the lag of lite groups by parent topic.
	LiteLags func(context.Context) ([]lite.Lag, error)
	// Duties are figures of a group whose replicas stand in for its master.
	Duties func() map[string]string
	// ReadBefore reports whether every unexpired message below a CommitLog offset has been read.
	ReadBefore func(ctx context.Context, end int64, from *remoting.Conn, request *protocol.Command) (bool, error)
	// GroupsOf lists the groups that have offsets on a topic.
	GroupsOf func(topic string) []string
}

// Routes of the requests of operators.
func (h *Handlers) Routes() []remoting.Route {
	return []remoting.Route{
		remoting.Handle(remoting.Admin, h.updateConfig),
		remoting.Handle(remoting.Admin, h.config),
		remoting.Handle(remoting.Admin, h.runtimeInfo),
		remoting.Handle(remoting.Admin, h.consumeStats),
		remoting.Handle(remoting.Admin, h.brokerConsumeStats),
		remoting.Handle(remoting.Admin, h.backlogs),
		remoting.Handle(remoting.Admin, h.statistics),
		remoting.Handle(remoting.Admin, h.cleanQueues),
		remoting.Handle(remoting.Admin, h.cleanLog),
	}
}

func (h *Handlers) updateConfig(_ context.Context, call remoting.Call[protocol.UpdateBrokerConfigRequest]) (*remoting.Reply, error) {
	defer audit.WatchConfig(call.Caller(), "Broker:"+h.Self.Broker, h.Settings.Text)()
	advice, err := h.Settings.Update(call.Body)
	if err != nil {
		return nil, err
	}
	version, err := h.version()
	if err != nil {
		return nil, err
	}
	return &remoting.Reply{Header: &protocol.UpdateBrokerConfigResponse{Version: version, Advice: strings.Join(advice, "\n")}}, nil
}

func (h *Handlers) config(_ context.Context, call remoting.Call[protocol.GetBrokerConfigRequest]) (*remoting.Reply, error) {
	text, err := h.Settings.Text()
	if err != nil {
		return nil, err
	}
	if _, limited := share.Of(call.Caller()); limited {
		text = applicationKeys(text)
	}
	version, err := h.version()
	if err != nil {
		return nil, err
	}
	return &remoting.Reply{Header: &protocol.GetBrokerConfigResponse{Version: version}, Body: []byte(text)}, nil
}

// applicationKeys returns the part of a configuration that commands need to judge a topic or consumer group, which every user may read.
func applicationKeys(text string) string {
	var kept strings.Builder
	for line := range strings.Lines(text) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), "="); key {
		case "fileReservedTime", "tieredStoreFileReservedTime", "tieredStoreReadOnly", "enableLmq", "enableMultiDispatch",
			"enableMixedMessageType", "defaultMessageRequestMode", "useServerSideResetOffset":
			kept.WriteString(line)
		case "tieredStoreUrl":
			if value != "" {
				kept.WriteString(key + "=******\n")
			}
		}
	}
	return kept.String()
}

func (h *Handlers) version() (string, error) {
	text, err := fastjson.Marshal(h.Settings.Version())
	return string(text), err
}

func (h *Handlers) cleanQueues(context.Context, remoting.Call[protocol.CleanExpiredConsumeQueueRequest]) (*remoting.Reply, error) {
	return &remoting.Reply{}, h.Store.DeleteExpired()
}

func (h *Handlers) cleanLog(context.Context, remoting.Call[protocol.DeleteExpiredCommitLogRequest]) (*remoting.Reply, error) {
	return &remoting.Reply{}, h.Store.DeleteExpired()
}

// statistics is VIEW_BROKER_STATS_DATA.
func (h *Handlers) statistics(_ context.Context, call remoting.Call[protocol.ViewBrokerStatsDataRequest]) (*remoting.Reply, error) {
	r := call.Header
	name, group, _ := splitKey(r.StatsKey)
	item, ok := h.Meter.Find(r.StatsName, name, group)
	if !ok {
		return nil, protocol.Errorf(protocol.SystemError, "the stats <%s> <%s> not exist", r.StatsName, r.StatsKey)
	}
	minute, hour, day := h.Meter.Spans(item)
	span := func(f meter.Figures) protocol.BrokerStatsItem {
		return protocol.BrokerStatsItem{Sum: f.Sum, Tps: f.TPS, Avgpt: f.Average}
	}
	return jsonReply(protocol.BrokerStatsData{StatsDay: span(day), StatsHour: span(hour), StatsMinute: span(minute)})
}

func jsonReply(body any) (*remoting.Reply, error) {
	return paging.Reply(body, nil)
}

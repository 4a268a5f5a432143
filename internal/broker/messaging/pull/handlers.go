// Package pull answers the requests that read messages and offsets: pull with its hold, view, query, and the offset
// searches. A held pull waits for its queue's watermark: in its connection's poller, or in a goroutine of its own.
//
// A connection's new long polls share one goroutine for up to 500 ms. Each older long poll, each read of a channel's pull, and each request
// that waits for a topic or consumer group has its own. Responses that are ready together share a write. A pull also waits for its quota,
// and for an archived block that is not cached. A pull of a static topic is translated to the physical queue, or forwarded to the replica
// group that has that part. A push consumer that is behind gets more messages than it asks for; see widths.
//
// A poller's lock comes before a watermark's.
package pull

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/watermark"
	"github.com/quorate/quorate/internal/broker/access/quota"
	"github.com/quorate/quorate/internal/broker/consumer/clients"
	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/consumer/offset"
	"github.com/quorate/quorate/internal/broker/consumer/rebalance"
	"github.com/quorate/quorate/internal/broker/consumer/rewind"
	"github.com/quorate/quorate/internal/broker/core/limit"
	"github.com/quorate/quorate/internal/broker/core/meter"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/broker/topic/statictopic"
	"github.com/quorate/quorate/internal/message/filter"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/store"
)

// Reloadable has the keys of pulls; all may change while the broker runs.
type Reloadable struct {
	LongPolling      bool          `conf:"longPollingEnable"`
	ShortPolling     time.Duration `conf:"shortPollingTimeMills,ms" bounds:"1..600000"`
	LitePull         bool          `conf:"litePullMessageEnable"`
	PropertyFilter   bool          `conf:"enablePropertyFilter"`
	FilterRetries    bool          `conf:"filterSupportRetry"`
	SlaveRead        bool          `conf:"slaveReadEnable"`
	OffsetCheck      bool          `conf:"offsetCheckInSlave"` // a replica corrects offsets by what it has itself
	ServerSideReset  bool          `conf:"useServerSideResetOffset"`
	BrokerPermission int32         `conf:"brokerPermission" bounds:"0..7"`
	QueryNumDefault  int32         `conf:"defaultQueryMaxNum" bounds:"1..1048576"` // of a query by unique key
	QueryNumMax      int32         `conf:"maxMsgsNumBatch" bounds:"1..1048576"`
}

// DefaultReloadable has RocketMQ's defaults.
func DefaultReloadable() Reloadable {
	return Reloadable{
		LongPolling: true, ShortPolling: time.Second, LitePull: true, ServerSideReset: true,
		BrokerPermission: topic.PermRead | topic.PermWrite, QueryNumDefault: 32, QueryNumMax: 64,
	}
}

// Bounds of a pull. A client that wants less says so; one that wants more gets what fits into a frame.
const (
	bytesMin     = 100
	bytesMax     = limit.PayloadBytes
	suspendMax   = 5 * time.Minute // a hold ends then whatever the client asks for
	countMax     = 1 << 15
	countMinimum = 1
)

// Topics is the topic table (topic.Table).
type Topics interface {
	Lookup(name []byte) *topic.Config
}

// Groups is the subscription-group table (group.Table).
type Groups interface {
	Lookup(name []byte) *group.Config
	Find(name string) *group.Config
	ReadForbidden(group, topic []byte) bool
	MissingGroup(name string) *protocol.Error
}

// Clients knows what groups subscribe (clients.Registry).
type Clients interface {
	Subscription(group, topic []byte) *clients.Subscription
	MemberSubscription(group, topic []byte, connID uint64, version int64) (*clients.Subscription, clients.Match)
	Online(group []byte) bool
	Pushes(group []byte, connID uint64) bool
	Consumers(group string) (clients.ConsumerGroup, []clients.Member, bool)
}

// Progress keeps consumer offsets (offset.Table).
type Progress interface {
	Query(group, topic string, queueID int32) int64
	Commit(group, topic string, queueID int32, offset int64) (movedBack int64)
	CommitPull(group, topic string, queueID int32, offset int64)
	NotePull(offset.Pull)
	TakeReset(group, topic string, queueID int32) (int64, bool)
}

// Queues reads messages by queue offset (store.Store).
type Queues interface {
	Get(topic string, queueID int32, offset int64, maxCount, maxBytes int, f store.Filter, into *store.GetResult) error
	GetWide(topic string, queueID int32, offset int64, maxCount, maxBytes int, f store.Filter, into *store.GetResult) error
	QueueArrived(topic string, queueID int32) *watermark.Watermark
	QueueEnd(topic string, queueID int32) int64
	QueueBounds(topic string, queueID int32) (minOffset, maxOffset int64)
	ReadQueueBounds(topic string, queueID int32) (minOffset, maxOffset int64, err error)
}

// Log answers everything else about stored messages (store.Store).
type Log interface {
	OffsetByTime(topic string, queueID int32, timestamp int64, upper bool) (int64, error)
	StoreTime(topic string, queueID int32, offset int64) (int64, error)
	RecordAt(offset int64) (store.View, error)
	QueryRecord(offset int64) (store.View, error)
	Query(topic, key string, maxNum int, begin, end int64) (store.QueryResult, error)
	QueryTag(topic, tag string, maxNum int, begin, end int64) (store.QueryResult, error)
	QueueEntries(topic string, queueID int32, offset int64, into []store.QueueEntry) (int, error)
}

// Deps are what pulls work with.
type Deps struct {
	Topics   Topics
	Groups   Groups
	Clients  Clients
	Progress Progress
	Queues   Queues
	Log      Log
	Meter    *meter.Table
	Replica  func() bool // this broker follows a master, whose consumer offsets are the group's
	// MasterAlive reports whether a replica's group has its master. Without one a replica that may be read is what consumers
	// have.
	MasterAlive func() bool
	// Missing is asked for a topic of which this replica holds records and knows nothing else, and returns when
	// that is as good as it gets; nil at a master.
	Missing func(ctx context.Context, topic string)
	// Whole reports whether the queues show all that the log had when this broker became master. Before, a consumer
	// that is ahead of them may be right, and is not sent back.
	Whole func() bool
	// Leads reports whether this master may still speak for its group; nil: it may. One whose lease has run out may not know of a
	// successor, and that has what a consumer is about to read.
	Leads func() bool
	// StillLeads blocks until it is proved that no successor existed when it was called, and reports whether it was. Under early
	// election a lease is no such proof. nil: Leads is enough.
	StillLeads func(ctx context.Context) bool
	Quotas     *quota.Table
	Logical    *statictopic.Queues
	Rewinds    *rewind.Guard
	Moved      func(...rewind.Move)                   // records the moves of consumers
	Aged       func(group, topic string, count int64) // reports the messages that a consumer group skips because of their age
	Rebalances *rebalance.Scheduler
	BrokerName string // of this replica group; Rewinds needs it
	Logger     *slog.Logger
}

// Handlers serves the requests that read. Safe for concurrent use.
type Handlers struct {
	deps  Deps
	live  atomic.Pointer[Reloadable]
	ops   sync.Pool
	holds sync.WaitGroup
	held  atomic.Int64

	pollers sync.Map // *remoting.Conn → *poller
	filters filter.Cache
	widths  widths

	releases atomic.Pointer[chan struct{}] // closed by Release
}

// New starts nothing.
func New(live Reloadable, deps Deps) *Handlers {
	h := &Handlers{deps: deps, widths: widths{paces: map[member]*pace{}}}
	h.live.Store(&live)
	first := make(chan struct{})
	h.releases.Store(&first)
	h.ops.New = func() any {
		o := &op{h: h}
		o.reply.Done = o.written // bound once: a method value made per pull would be an allocation
		return o
	}
	return h
}

// ServerSideReset tells whether a reset of progress is kept here until the group's next pull (useServerSideResetOffset).
func (h *Handlers) ServerSideReset() bool { return h.live.Load().ServerSideReset }

// PropertyFilter reports whether pulls may filter by SQL92 (enablePropertyFilter).
func (h *Handlers) PropertyFilter() bool { return h.live.Load().PropertyFilter }

// Reload replaces the keys that may change at run time.
func (h *Handlers) Reload(r Reloadable) { h.live.Store(&r) }

// follows reports whether this broker serves beside a master, which knows better.
func (h *Handlers) follows() bool {
	return h.deps.Replica() && h.deps.MasterAlive()
}

// Release answers the pulls that are held at a replica: their master is back, and consumers go on there.
func (h *Handlers) Release() {
	if next := h.releases.Load(); next != nil && h.deps.Replica() {
		fresh := make(chan struct{})
		if h.releases.CompareAndSwap(next, &fresh) {
			close(*next)
		}
	}
}

// Held counts the pulls that wait for a message.
func (h *Handlers) Held() int64 { return h.held.Load() }

// Run waits until ctx ends and then for the held pulls, which end with their connections.
func (h *Handlers) Run(ctx context.Context) error {
	<-ctx.Done()
	h.holds.Wait()
	return nil
}

// Routes lists every request code this package answers. A pull that finds something at once is answered on the
// connection's reader goroutine.
func (h *Handlers) Routes() []remoting.Route {
	return []remoting.Route{
		remoting.Inline(protocol.CodePullMessage, remoting.Data, h.pull).OnMainPortOnly(),
		remoting.Inline(protocol.CodeLitePullMessage, remoting.Data, h.litePull).OnMainPortOnly(),
		remoting.Handle(remoting.Query, h.view),
		remoting.Handle(remoting.Query, h.query),
		remoting.Handle(remoting.Query, h.consumeQueue),
		remoting.Handle(remoting.Query, h.searchOffset),
		remoting.Handle(remoting.Query, h.maxOffset),
		remoting.Handle(remoting.Query, h.minOffset),
		remoting.Handle(remoting.Query, h.earliest),
	}
}

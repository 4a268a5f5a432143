// Package produce answers the requests that put messages into the broker: send, batch send, reply and send-back. It checks
// in RocketMQ's order, turns the request into a message, hands it to the write pipeline and answers from its completion.
//
// A send runs on the connection's reader. Only one that waits for a topic or consumer group gets a goroutine. Consecutive sends to one
// topic from one socket read form a write.Run, which gets the Term and its acknowledgement once. A proxy's clients are channels of one
// connection, so they share its reads, runs and writes.
package produce

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker/consumer/clients"
	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/core/meter"
	"github.com/quorate/quorate/internal/broker/core/parked"
	"github.com/quorate/quorate/internal/broker/core/sendgate"
	"github.com/quorate/quorate/internal/broker/core/tombstone"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/broker/deferred/delay"
	"github.com/quorate/quorate/internal/broker/deferred/timer"
	"github.com/quorate/quorate/internal/broker/messaging/dedup"
	"github.com/quorate/quorate/internal/broker/messaging/lite"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/broker/topic/statictopic"
	"github.com/quorate/quorate/internal/ha"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/replication"
	"github.com/quorate/quorate/internal/store"
	"github.com/quorate/quorate/internal/store/lmq"
)

// Config has the keys of sends that need a restart.
type Config struct {
	Cluster      string `conf:"brokerClusterName"`
	StoreReplies bool   `conf:"storeReplyMessageEnable"`
	// SlaveNotAvailable says whose answer a send gets while the master has no replica at all: RocketMQ 5's, which waits and is
	// FLUSH_SLAVE_TIMEOUT, or RocketMQ 4's, which is SLAVE_NOT_AVAILABLE at once.
	SlaveNotAvailable string `conf:"compatSlaveNotAvailable" enum:"4x|5x"`
	StoreHost         netip.AddrPort
	Levels            delay.Levels
	BatchBytesMax     int `conf:"-"` // maxMessageSize, applied to the request body of a batch; 0: no limit

	// DedupWindow is how long a stored send suppresses its duplicates; 0 turns deduplication off. DedupBytesMax caps its memory.
	DedupWindow   time.Duration `conf:"dedupWindowMillis,ms" bounds:"0..86400000"`
	DedupBytesMax int64         `conf:"dedupMaxBytes" bounds:"4096..17179869184"`

	NoDisk bool // the store is in memory, so responses never claim durability
}

// Reloadable has the keys of sends that may change while the broker runs.
type Reloadable struct {
	RegionID           string `conf:"regionId"`
	TraceOn            bool   `conf:"traceOn"`
	BrokerPermission   int32  `conf:"brokerPermission" bounds:"0..7"`
	RejectTransactions bool   `conf:"rejectTransactionMessage,important"`
	AcceptFrom         int64  `conf:"startAcceptSendRequestTimeStamp" bounds:"0..9223372036854775807"` // ms since the epoch; sends before it are refused
}

// DefaultReloadable has RocketMQ's defaults.
func DefaultReloadable() Reloadable {
	return Reloadable{RegionID: "DefaultRegion", TraceOn: true, BrokerPermission: topic.PermRead | topic.PermWrite}
}

// Writer is the way into the log (write.Pipeline).
type Writer interface {
	Submit(r write.Request, done write.Done)
	Kick()
	Write(ctx context.Context, r write.Request) write.Result
	RefusedByReplica()
}

// Records reads a record back for a send-back (visible.Store).
type Records interface {
	HoldRecord(ctx context.Context, offset int64) (record []byte, release func(), err error)
	Hides(r *message.Record) bool
}

// Deps are what sends work with.
type Deps struct {
	Topics  *topic.Table
	Groups  *group.Table
	Clients *clients.Registry
	Writer  Writer
	Records Records
	Meter   *meter.Table
	// NoReplica reports whether the master has no replica.
	NoReplica func() bool
	Replica   func() bool   // this broker follows a master: nothing is made for a send that cannot be taken
	Parked    *parked.Lot   // reports messages that cannot be retried
	Dedup     *dedup.Window // nil: no deduplication
	Timers    *timer.Timers
	Logger    *slog.Logger
	// Tombstones refuses messages that would wait for a topic that is being deleted.
	Tombstones *tombstone.Set
	Throttle   Throttle
	// CreatorOf identifies the sender of a message to a topic that does not exist.
	CreatorOf func(*remoting.Conn, *protocol.Command) topic.Creator
	// Gate refuses the sends to a retiring replica group or a paused topic.
	Gate *sendgate.Gate
	// Light checks the messages for LMQs and lite topics.
	Light *lite.Engine
	// Logical orders the sends to static topics against the changes of their mappings.
	Logical *statictopic.Queues
	// Namespaces refuses the sends to another namespace's topic.
	Namespaces *topic.Namespaces
}

// Handlers serves the requests that write messages. Safe for concurrent use.
type Handlers struct {
	cfg  Config
	deps Deps
	live atomic.Pointer[current]
	ops  sync.Pool
	slow sync.WaitGroup // sends that create a topic or a group, which writes files

	writes   coalescer
	readings sync.Pool
	answers  sync.Pool
	running  sync.RWMutex
	waiting  chan *answers // nil: Run does not run
}

// New starts nothing.
func New(cfg Config, live Reloadable, deps Deps) *Handlers {
	h := &Handlers{cfg: cfg, deps: deps}
	h.Reload(live)
	h.ops.New = func() any { return &op{h: h} }
	h.readings.New = func() any { return &reading{h: h} }
	h.answers.New = func() any { return &answers{h: h} }
	return h
}

// BatchEnd has the sends of one read of a connection written out together.
func (h *Handlers) BatchEnd() {
	if h.writes.mustWrite() {
		h.deps.Writer.Kick()
	}
}

// current are the keys in force, and what follows from them for every message and every answer.
type current struct {
	Reloadable
	marks message.Properties // what every stored message has
	told  []byte             // what every answer says, in JSON
}

// Reload replaces the keys that may change at run time.
func (h *Handlers) Reload(r Reloadable) {
	h.live.Store(&current{Reloadable: r, marks: marks(&r, h.cfg.Cluster), told: told(&r)})
}

// Routes lists every request code this package answers. Sends run on the connection's reader goroutine.
func (h *Handlers) Routes() []remoting.Route {
	return []remoting.Route{
		remoting.Inline(protocol.CodeSendMessage, remoting.Data, h.sendV1).Prompt(),
		remoting.Inline(protocol.CodeSendMessageV2, remoting.Data, h.sendV2).Prompt(),
		remoting.Inline(protocol.CodeSendBatchMessage, remoting.Data, h.sendV2).Prompt(),
		remoting.Handle(remoting.Data, h.reply),
		remoting.Handle(remoting.Data, h.replyV2),
		remoting.Handle(remoting.Data, h.sendBack),
	}
}

// codeOf is CodeOf, or what RocketMQ 4 would say of a replica that went while a send waited for it.
func (h *Handlers) codeOf(e *write.Error) protocol.ResponseCode {
	code := CodeOf(e)
	if code == protocol.FlushSlaveTimeout && h.cfg.SlaveNotAvailable == "4x" && h.deps.NoReplica() {
		return protocol.SlaveNotAvailable
	}
	return code
}

// CodeOf is the response code of a write that failed.
func CodeOf(e *write.Error) protocol.ResponseCode {
	switch {
	case e == nil:
		return protocol.Success
	case errors.Is(e, replication.ErrFlushTimeout):
		return protocol.FlushDiskTimeout
	case errors.Is(e, replication.ErrReplicaTimeout):
		return protocol.FlushSlaveTimeout
	case errors.Is(e, write.ErrNoReplica):
		return protocol.SlaveNotAvailable
	case errors.Is(e, store.ErrMessageIllegal), errors.Is(e, store.ErrPropertiesTooLong):
		return protocol.MessageIllegal
	case errors.Is(e, lmq.ErrTooManyQueues):
		return protocol.LMQQuotaExceeded
	case errors.Is(e, replication.ErrWaitsFull), errors.Is(e, store.ErrBusy):
		return protocol.SystemBusy
	case errors.Is(e, tombstone.ErrDeleted):
		return protocol.TopicNotExist
	case errors.Is(e, tombstone.ErrPending):
		return protocol.ServiceNotAvailable
	case errors.Is(e, ha.ErrInSyncNotEnough):
		return protocol.SystemError
	case errors.Is(e, store.ErrNotWritable), errors.Is(e, store.ErrDiskFull), errors.Is(e, replication.ErrFenced),
		e.Stage == write.Authority:
		return protocol.ServiceNotAvailable
	default:
		return protocol.SystemError
	}
}

// stored reports whether a write with this code counts as stored for a producer: it treats 10, 11 and 12 as results.
func stored(code protocol.ResponseCode) bool {
	return code == protocol.Success || code == protocol.FlushDiskTimeout || code == protocol.FlushSlaveTimeout ||
		code == protocol.SlaveNotAvailable
}

// Package statictopic serves the logical queues of static topics. It changes mappings, translates the requests about offsets, and
// reaches the replica groups that hold a queue's earlier items. Sends and pulls translate their own requests with its help.
// See docs/development/adr/0037-static-topics.md.
//
// A send to a static topic holds a read lock across its append, which a change of the mapping waits for.
package statictopic

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/watermark"
	"github.com/quorate/quorate/internal/broker/core/replicagroup"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/cluster/nameservers"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/protocol/static"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/audit"
)

// FieldUnsealed marks the response to a physical pull whose queue may still grow. Its end is then not the end of the item.
const FieldUnsealed = "quorateUnsealed"

// sealWait bounds the wait for the last messages of a queue that moves away. It is below the 5 s of administrative tools.
const sealWait = 2500 * time.Millisecond

// Topics is the topic table (topic.Table).
type Topics interface {
	Lookup(name []byte) *topic.Config
}

// Log has the positions of the CommitLog (store.Store).
type Log interface {
	Appended() *watermark.Watermark
	Dispatched() *watermark.Watermark
}

// Master is this broker's part in its replica group.
type Master interface {
	replicagroup.Master
	Put(ctx context.Context, c topic.Config, attributes string, force bool) error
	// Register waits until the NameServers have the topic table.
	Register(ctx context.Context)
}

// Deps are what Queues work with.
type Deps struct {
	Broker      string
	Topics      Topics
	Log         Log
	Master      Master
	NameServers *nameservers.List
	Invoker     remoting.Invoker // signs with the cluster's credentials
	Logger      *slog.Logger
}

// Queues is safe for concurrent use.
type Queues struct {
	deps  Deps
	peers peers

	// appends is read-locked from a send's last look at the mapping until its append.
	appends sync.RWMutex
	// changing counts the changes of mappings whose appends are not awaited yet.
	changing atomic.Int32
	// sealedAt is a CommitLog offset after the last message of every queue that has moved away.
	sealedAt atomic.Int64

	aligned alignments
}

// New starts nothing.
func New(deps Deps) *Queues {
	q := &Queues{deps: deps, peers: peers{list: deps.NameServers, invoker: deps.Invoker, known: map[string]peer{}}}
	q.sealedAt.Store(deps.Log.Appended().Load())
	return q
}

// Routes has the request that changes a mapping.
func (q *Queues) Routes() []remoting.Route {
	return []remoting.Route{remoting.Handle(remoting.Admin, q.update)}
}

// Physical reports whether a request addresses a physical queue, as those between brokers do.
func Physical(ext protocol.ExtFields) bool {
	value, _ := ext.Lookup("lo")
	return string(value) == "false"
}

// Owned returns a logical queue of a static topic, or the refusal if this replica group does not serve it.
func Owned(c *topic.Config, id int32) (static.Queue, error) {
	if queue := c.Mapping.Owned(id); queue != nil {
		return queue, nil
	}
	return nil, protocol.Errorf(protocol.NotLeaderForQueue, "replica group %s does not serve queue %d of static topic %q; refresh the route",
		c.Mapping.Broker, id, c.Name)
}

// Append calls write unless the topic has changed from c, and reports whether it did. write must have appended when it returns.
func (q *Queues) Append(c *topic.Config, name []byte, write func()) bool {
	q.appends.RLock()
	defer q.appends.RUnlock()
	if q.deps.Topics.Lookup(name) != c {
		return false
	}
	write()
	return true
}

// Sealed reports whether a later read of a physical queue sees all that it will ever have.
func (q *Queues) Sealed(c *topic.Config, queueID int32) bool {
	log := q.deps.Log
	return !c.Mapping.Open(queueID) && q.changing.Load() == 0 && q.deps.Master.Leads() &&
		log.Dispatched().Load() >= min(q.sealedAt.Load(), log.Appended().Load())
}

// update is UPDATE_AND_CREATE_STATIC_TOPIC. After its success, the end of a queue that it took away is final.
func (q *Queues) update(ctx context.Context, call remoting.Call[protocol.CreateStaticTopicRequest]) (*remoting.Reply, error) {
	r := call.Header
	m, err := static.Parse(call.Body)
	switch {
	case err != nil:
		return nil, protocol.Errorf(protocol.InvalidParameter, "mapping of static topic %.255q: %v", r.Topic, err)
	case m.Topic != r.Topic || m.Broker != q.deps.Broker:
		return nil, protocol.Errorf(protocol.InvalidParameter, "the mapping is for topic %.255q in %s, but was sent for topic %.255q to %s",
			m.Topic, m.Broker, r.Topic, q.deps.Broker)
	case strings.HasPrefix(r.Topic, "%") || names.Is(r.Topic, names.Internal):
		return nil, protocol.Errorf(protocol.InvalidParameter, "brokers write to topic %.255q, so it cannot be static; choose another name", r.Topic)
	}
	if err := q.admit(ctx); err != nil {
		return nil, err
	}
	c := topic.Config{
		Name: r.Topic, ReadQueues: r.ReadQueueNums, WriteQueues: r.WriteQueueNums, Perm: r.Perm, FilterType: r.TopicFilterType,
		Order: r.Order, Mapping: m,
	}
	if r.TopicSysFlag != nil {
		c.SysFlag = *r.TopicSysFlag
	}
	before := q.deps.Topics.Lookup([]byte(c.Name))
	end, err := q.put(ctx, c, r.Attributes, r.Force != nil && *r.Force)
	if err != nil {
		return nil, err
	}
	audit.Changed(call.Caller(), "Topic:"+c.Name, before, q.deps.Topics.Lookup([]byte(c.Name)))
	q.deps.Logger.Info("static topic mapping stored", "topic", c.Name, "epoch", m.Epoch, "queues", m.TotalQueues, "owned", len(m.OwnedIDs()))
	within, cancel := context.WithTimeout(ctx, sealWait)
	defer cancel()
	if err := q.deps.Log.Dispatched().Wait(within, end); err != nil {
		return nil, protocol.Errorf(protocol.SystemError, "the mapping of static topic %s is stored, but earlier messages are not replicated yet; "+
			"see `quorate cluster ha status`, and repeat the command", c.Name)
	}
	q.deps.Master.Register(ctx)
	return &remoting.Reply{}, q.deps.Master.Replicate(ctx, false)
}

// admit returns why mappings cannot be changed here, or nil.
func (q *Queues) admit(ctx context.Context) error {
	if !q.deps.Master.MayChange() {
		return replicagroup.ErrNotMaster
	}
	if err := q.deps.Master.Prove(ctx); err != nil {
		return protocol.Errorf(protocol.SystemError, "change refused: %v", err)
	}
	return nil
}

// put returns a CommitLog offset after every append under the previous mapping.
func (q *Queues) put(ctx context.Context, c topic.Config, attributes string, force bool) (end int64, err error) {
	q.changing.Add(1)
	defer q.changing.Add(-1)
	if err := q.deps.Master.Put(ctx, c, attributes, force); err != nil {
		return 0, err
	}
	q.appends.Lock()
	defer q.appends.Unlock()
	end = q.deps.Log.Appended().Load()
	q.sealedAt.Store(end)
	return end, nil
}

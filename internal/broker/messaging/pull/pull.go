package pull

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/broker/access/quota"
	"github.com/quorate/quorate/internal/broker/backup/archive"
	"github.com/quorate/quorate/internal/broker/consumer/clients"
	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/consumer/rewind"
	"github.com/quorate/quorate/internal/broker/core/limit"
	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/messaging/lite"
	"github.com/quorate/quorate/internal/broker/messaging/visible"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/broker/topic/statictopic"
	"github.com/quorate/quorate/internal/message/filter"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/protocol/request"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/store"
)

// Bits of a pull's sysFlag (RocketMQ PullSysFlag).
const (
	flagCommit       = 1
	flagSuspend      = 2
	flagSubscription = 4
	flagLite         = 16
)

// Reasons of a refusal, as forbiddenType of the answer (RocketMQ ForbiddenType).
const (
	forbiddenBroker    = 1
	forbiddenGroup     = 2
	forbiddenTopic     = 3
	forbiddenBroadcast = 4
	forbiddenRead      = 5
)

// op is one pull, from the request until its answer is written. Pooled.
type op struct {
	h     *Handlers
	x     *remoting.Exchange
	view  protocol.PullView // aliases the request, or own after detach
	lite  bool
	topic *topic.Config
	group *group.Config
	makes bool // the group, if it is new
	own   []byte

	liteQueue string // the LMQ that is read in place of the topic, which is its parent

	passedOn    bool          // by a drained broker, to this one, which is no master yet
	java        bool          // the Java client pulls
	directGo    bool          // the Go client pulls, on a connection of its own
	proxiedJava bool          // a Java client pulls through a proxy or a drained broker
	rewound     bool          // the response moves the consumer back from a lost tail
	recreated   bool          // or from a deleted topic; rewound is then set too
	reason      rewind.Reason // of this broker's Guard, for a rewound consumer
	origin      rewind.Forwarded

	subscribed *clients.Subscription // from a heartbeat; nil if the pull has its own expression, or is not filtered
	retries    retryFilter           // kept here, so that a read allocates nothing

	filter filter.Tags
	sql    string // replaces filter; kept as text, so that long polls do not retain syntax trees
	all    bool   // filter takes everything
	offset int64
	width  int  // replaces the count that the consumer has asked for; 0: none does
	early  bool // the queue may be about to show what is at offset: see Deps.Whole
	proof  proof
	result store.GetResult
	quota  *quota.Receive // nil: no limit applies
	place  place
	poll   poll

	batch   *remoting.Batch // nil: the response is written at once
	reply   remoting.Reply
	parts   [][]byte
	ext     protocol.ExtFields
	scratch [8 * 20]byte // values of ext
	used    int
}

func (h *Handlers) pull(x *remoting.Exchange) { h.start(x, false) }

func (h *Handlers) litePull(x *remoting.Exchange) { h.start(x, true) }

func (h *Handlers) start(x *remoting.Exchange, lite bool) {
	x.EndBatch() // sends that stay unwritten during a slow read would look like a stalled disk
	o := h.ops.Get().(*op)
	o.x, o.lite = x, lite
	if err := protocol.DecodePull(x.Command.Ext, &o.view); err != nil {
		o.fail(err)
		return
	}
	if err := o.checkRequest(); err != nil {
		o.fail(err)
		return
	}
	o.place.physical = statictopic.Physical(x.Command.Ext)
	_, forwarded := x.Command.Ext.Lookup(protocol.FieldPassedOn)
	o.java, o.directGo = x.Command.Language == protocol.Java, !forwarded && request.FromGoClient(&x.Command)
	o.proxiedJava = forwarded && o.java
	if h.deps.Rewinds.Active() || o.place.physical {
		o.origin = originOf(x.Command.Ext)
	}
	if h.deps.Quotas.LimitsReceives() {
		o.openQuota()
	}
	err := o.check()
	if errors.Is(err, errReplica) {
		o.passedOn = forwarded
	}
	if errors.Is(err, errNewGroup) {
		if o.makeGroup() {
			return
		}
		o.makes = true // no goroutine is left for it
		err = o.check()
	}
	o.judged(err)
}

// checkRequest refuses oversized names before they are copied or quoted.
func (o *op) checkRequest() error {
	v := &o.view
	liteTopic, _ := o.x.Command.Ext.Lookup("liteTopic")
	if len(liteTopic) > 0 {
		var err error
		if o.liteQueue, err = lite.QueueOf(string(v.Topic), string(liteTopic)); err != nil {
			return err
		}
	}
	switch {
	case len(v.ConsumerGroup) > group.NameBytesMax:
		return refuse(protocol.SubscriptionGroupNotExist, 0, "consumer group name exceeds %d bytes", group.NameBytesMax)
	case len(v.Topic) > topic.RetryNameBytesMax:
		return refuse(protocol.TopicNotExist, 0, "topic name exceeds %d bytes", topic.RetryNameBytesMax)
	}
	return nil
}

// judged goes on with what check said of the pull. A topic that is missing here is looked for, once.
func (o *op) judged(err error) {
	if err == nil {
		o.run()
		return
	}
	if r, ok := errors.AsType[*refusal](err); !ok || r.code != protocol.TopicNotExist || !o.findTopic() {
		o.fail(err)
	}
}

var errReplica = refuse(protocol.SystemBusy, 0, "this broker is a replica with slaveReadEnable=false; pull from the master")

var errReadMemory = protocol.Errorf(protocol.SystemBusy, "[OVERLOAD]system busy, not enough memory for reads; retry later")

// errNewGroup is what check says of a group that nobody has made, unless the pull makes groups.
var errNewGroup = errors.New("pull: the group is new")

// makeGroup has the pull of a new group wait until the group is made, for that writes a file, and other requests of the
// connection come first.
func (o *op) makeGroup() bool {
	if !o.x.Yield() {
		return false
	}
	o.detach()
	o.h.holds.Go(func() {
		o.h.deps.Groups.Find(string(o.view.ConsumerGroup))
		o.x.Resume()
		o.makes = true
		o.judged(o.check())
	})
	return true
}

// findTopic has the pull wait until the replica knows the topic of the records it holds, if it holds any.
func (o *op) findTopic() bool {
	h, v := o.h, &o.view
	if h.deps.Missing == nil || v.QueueID < 0 {
		return false
	}
	if h.deps.Queues.QueueEnd(string(v.Topic), v.QueueID) <= 0 || !o.x.Yield() {
		return false
	}
	o.detach()
	h.holds.Go(func() {
		ctx, cancel := context.WithTimeout(o.x.Conn.Context(), missingMax)
		h.deps.Missing(ctx, string(o.view.Topic))
		cancel()
		o.x.Resume()
		if err := o.check(); err != nil {
			o.fail(err)
			return
		}
		o.run()
	})
	return true
}

// missingMax bounds the wait for a topic that is missing.
const missingMax = 3 * time.Second

// refusal is an error of check that says why in the header too.
type refusal struct {
	code      protocol.ResponseCode
	forbidden int32
	remark    string
}

// Error returns the remark.
func (r *refusal) Error() string { return r.remark }

func refuse(code protocol.ResponseCode, forbidden int32, format string, args ...any) error {
	return &refusal{code, forbidden, fmt.Sprintf(format, args...)}
}

// check judges a pull in RocketMQ's order (PullMessageProcessor.processRequest) and builds its filter.
func (o *op) check() error {
	h, v := o.h, &o.view
	live := h.live.Load()
	if h.deps.Replica() && !live.SlaveRead {
		return errReplica
	}
	if live.BrokerPermission&topic.PermRead == 0 {
		return refuse(protocol.NoPermission, forbiddenBroker, "brokerPermission=%d: pulling is forbidden", live.BrokerPermission)
	}
	if o.lite && !live.LitePull {
		return refuse(protocol.NoPermission, forbiddenBroker, "lite pull is forbidden (litePullMessageEnable)")
	}
	if o.group = h.deps.Groups.Lookup(v.ConsumerGroup); o.group == nil {
		if !o.makes {
			return errNewGroup
		}
		o.group = h.deps.Groups.Find(string(v.ConsumerGroup)) // may create it, which happens once in the life of a group
	}
	if o.group == nil {
		missing := h.deps.Groups.MissingGroup(string(v.ConsumerGroup))
		return refuse(missing.Code, 0, "%s", missing.Remark)
	}
	if !o.group.ConsumeEnable {
		return refuse(protocol.NoPermission, forbiddenGroup, "consumption is disabled for subscription group %q (consumeEnable=false)", v.ConsumerGroup)
	}
	if o.topic = h.deps.Topics.Lookup(v.Topic); o.topic == nil {
		return refuse(protocol.TopicNotExist, 0, "topic %q does not exist, apply first please%s", v.Topic, names.LMQAdvice(string(v.Topic)))
	}
	if o.topic.Perm&topic.PermRead == 0 {
		return refuse(protocol.NoPermission, forbiddenTopic, "topic %q has no read permission", v.Topic)
	}
	if queues, err := o.locate(); err != nil {
		return err
	} else if v.QueueID < 0 || v.QueueID >= queues {
		return refuse(protocol.InvalidParameter, 0, "queueId %d of topic %q is illegal: it has %d read queues", v.QueueID, v.Topic, o.topic.ReadQueues)
	}
	if o.liteQueue != "" {
		if o.topic, v.QueueID = h.deps.Topics.Lookup([]byte(o.liteQueue)), 0; o.topic == nil {
			return refuse(protocol.InvalidParameter, 0, "lite topics are off on this broker; set enableLmq=true and enableMultiDispatch=true, and restart it")
		}
	}
	o.sql = ""
	if v.SysFlag&flagSubscription != 0 {
		return o.expression(v.ExpressionType, v.Subscription)
	}
	return o.subscription()
}

// expression takes the filter that the request itself carries.
func (o *op) expression(kind, text []byte) error {
	switch {
	case len(kind) == 0 || string(kind) == "TAG":
		var ok bool
		if o.all, ok = o.filter.Parse(text); !ok {
			return refuse(protocol.SubscriptionParseFailed, 0, "subscription %.255q of group %q cannot be parsed", text, o.view.ConsumerGroup)
		}
		return nil
	case string(kind) == "SQL92":
		return o.useSQL(string(text))
	default:
		return refuse(protocol.SubscriptionParseFailed, 0, "expression type %.64q of group %q is unknown", kind, o.view.ConsumerGroup)
	}
}

// useSQL validates an SQL92 expression and makes it the pull's filter.
func (o *op) useSQL(expression string) error {
	if !o.h.PropertyFilter() {
		return clients.ErrPropertyFilterDisabled
	}
	o.sql = expression
	_, err := o.compileSQL()
	return err
}

func (o *op) compileSQL() (*filter.Filter, error) {
	f, err := o.h.filters.Compile(protocol.ExpressionSQL92, o.sql)
	if err != nil {
		return nil, refuse(protocol.SubscriptionParseFailed, 0, "%v", err)
	}
	return f, nil
}

// subscription takes the filter from the heartbeats of the member that pulls.
func (o *op) subscription() error {
	h, v := o.h, &o.view
	s, match := h.deps.Clients.MemberSubscription(v.ConsumerGroup, v.Topic, o.x.Conn.ID(), v.SubVersion)
	online := match != clients.NoMember || h.deps.Clients.Online(v.ConsumerGroup)
	if !online && !o.filtersItself() {
		return refuse(protocol.SubscriptionNotExist, 0, "consumer group %q is not online", v.ConsumerGroup)
	}
	if !o.group.ConsumeBroadcastEnable {
		if g, _, ok := h.deps.Clients.Consumers(o.group.Name); ok && g.MessageModel == protocol.Broadcasting {
			return refuse(protocol.NoPermission, forbiddenBroadcast, "broadcasting is disabled for consumer group %q (consumeBroadcastEnable=false)", v.ConsumerGroup)
		}
	}
	if h.deps.Groups.ReadForbidden(v.ConsumerGroup, v.Topic) {
		return refuse(protocol.NoPermission, forbiddenRead, "consumer group %q has no permission to read topic %q", v.ConsumerGroup, v.Topic)
	}
	if s == nil && online {
		var err error
		if s, err = o.beforeHeartbeat(match); err != nil {
			return err
		}
	}
	if o.subscribed = s; s == nil {
		o.all = true
		return nil
	}
	if s.ExpressionType == protocol.ExpressionSQL92 {
		return o.useSQL(s.SubString)
	}
	if s.ExpressionType != "" && s.ExpressionType != protocol.ExpressionTag {
		return o.expression([]byte(s.ExpressionType), nil)
	}
	if o.all = s.AllTags(); !o.all {
		o.filter.Set(s.Tags, s.Codes)
	}
	return nil
}

// beforeHeartbeat returns the subscription for a sender whose own is not known, as after a reconnect, or nil to filter nothing. The
// group's subscription may be another member's, and the sender would be moved past the messages that it rejects.
func (o *op) beforeHeartbeat(match clients.Match) (*clients.Subscription, error) {
	v := &o.view
	s := o.h.deps.Clients.Subscription(v.ConsumerGroup, v.Topic)
	switch {
	case s == nil:
		return nil, refuse(protocol.SubscriptionNotExist, 0, "consumer group %q is not subscribed to topic %q", v.ConsumerGroup, v.Topic)
	case s.Version == v.SubVersion && s.Version != 0:
		return s, nil
	case o.java && string(v.ExpressionType) == protocol.ExpressionTag: // that client compares the tags itself
		return nil, nil
	case s.Version < v.SubVersion, o.java && v.SubVersion != 0: // no member has this version
	case match == clients.OthersDiffer:
	case match == clients.OthersAgree && o.directGo: // a new member's first pull can precede its heartbeat
	default:
		return s, nil
	}
	return nil, refuse(protocol.SubscriptionNotLatest, 0, "the subscription of group %q for topic %q is not the latest", v.ConsumerGroup, v.Topic)
}

// filtersItself reports whether the pull can be served before the group's first heartbeat, without a filter. A master that is
// lost together with a proxy takes the only copies of that heartbeat with it, and Java 4.9 sends the next one up to 30 s later.
// The Java client compares the tags of all that it receives, but does not evaluate SQL92, which may also apply to retries.
// Only a heartbeat reveals broadcasting.
func (o *op) filtersItself() bool {
	return o.proxiedJava && string(o.view.ExpressionType) == protocol.ExpressionTag && !o.filtersRetries() && o.group.ConsumeBroadcastEnable
}

// run answers at once where something is to be said, and holds the pull where not.
func (o *op) run() {
	h, v := o.h, &o.view
	o.offset = v.QueueOffset
	if o.runStatic() || o.redirect() {
		return
	}
	o.widen()
	if v.QueueOffset < 0 && !h.deps.Replica() {
		// A client whose query for its offset failed pulls from −1; answering with the queue's begin would make it repeat
		// everything and overwrite the good offset.
		if committed := h.deps.Progress.Query(o.group.Name, o.topic.Name, v.QueueID); committed >= 0 {
			o.moved(committed, store.OffsetTooSmall)
			return
		}
	}
	switch {
	case !o.delaysOthers():
		o.firstRead()
	case o.x.Keep(o.keptBytes()):
		o.detach()
		h.holds.Go(o.firstRead)
	default:
		o.fail(errReadMemory)
	}
}

// delaysOthers reports whether the read must leave the reader goroutine. On a trunk, that serves many clients, and any read of a
// message or of the LMQ index may wait for the disk.
func (o *op) delaysOthers() bool {
	if o.x.Conn.Carrier() == o.x.Conn {
		return false
	}
	if names.IsLMQ(o.topic.Name) {
		return true
	}
	return o.offset < o.h.deps.Queues.QueueEnd(o.topic.Name, o.view.QueueID)
}

func (o *op) firstRead() {
	if err := o.get(); !archive.Missed(err) || !o.fetch(err) {
		o.conclude(err)
	}
}

// fetch has the pull wait for archived messages, away from the connection's reader.
func (o *op) fetch(miss error) bool {
	if !o.park() {
		return false
	}
	o.h.holds.Go(func() {
		err := archive.Retry(o.x.Conn.Context(), miss, o.get)
		o.x.Resume()
		o.conclude(err)
	})
	return true
}

// conclude goes on with the outcome of the pull's first read.
func (o *op) conclude(err error) {
	h, v := o.h, &o.view
	if err != nil {
		o.fail(err)
		return
	}
	if o.proof == proofNeeded && o.prove() {
		return
	}
	h.deps.Progress.CommitPull(o.group.Name, o.topic.Name, v.QueueID, o.result.NextBegin)
	if v.SysFlag&flagCommit != 0 && !h.follows() && o.group.Name != names.ReviveGroup {
		if back := h.deps.Progress.Commit(o.group.Name, o.topic.Name, v.QueueID, v.CommitOffset); back > 0 {
			h.deps.Logger.Warn("consumer group committed a far lower offset than before", "consumer_group", o.group.Name,
				"topic", o.topic.Name, "queue_id", v.QueueID, "moved_back", back, "offset", v.CommitOffset)
		}
	}
	if (o.quota.Throttled() || o.longPoll() && o.code() == protocol.PullNotFound) && o.hold() {
		return
	}
	if o.quota.Throttled() {
		o.fail(o.quota.Refuse())
		return
	}
	o.respond()
}

// get reads from o.offset.
func (o *op) get() error {
	v := &o.view
	count := min(max(int(v.MaxMsgNums), countMinimum), countMax)
	size := bytesMax
	if v.HasMaxMsgBytes {
		size = min(max(int(v.MaxMsgBytes), bytesMin), bytesMax)
	}
	var f store.Filter
	if o.sql != "" {
		var err error
		if f, err = o.compileSQL(); err != nil {
			return err
		}
	} else if !o.all {
		f = &o.filter
	}
	if o.pullsRetries() {
		o.retries = retryFilter{o, f}
		f = &o.retries
	}
	early := !o.h.deps.Whole() // asked before the queue is read
	if err := o.read(count, size, f); err != nil {
		o.result.NextBegin = v.QueueOffset                                              // the error response carries it
		if errors.Is(err, archive.ErrUnavailable) || errors.Is(err, visible.ErrClock) { // the archive and the clock log their failures
			return err
		}
		if logread.Rebuilding(err) {
			return logread.ErrRebuilding
		}
		if errors.Is(err, store.ErrBusy) {
			return errReadMemory
		}
		o.h.deps.Logger.Error("cannot read messages", "topic", o.topic.Name, "queue_id", v.QueueID, "offset", o.offset, "error", err)
		return protocol.Errorf(protocol.SystemError, "cannot read messages from the store; see the broker log")
	}
	if o.result.Aged > 0 && o.h.deps.Progress.Query(o.group.Name, o.topic.Name, v.QueueID) >= 0 { // a new group has missed nothing
		o.h.deps.Aged(o.group.Name, o.topic.Name, o.result.Aged)
	}
	if o.result.Bytes > limit.RecordBytes {
		o.h.deps.Logger.Error("stored message may exceed the 16 MiB frame limit; if consumers are stuck, reset their offset past it",
			"topic", o.topic.Name, "queue_id", v.QueueID, "offset", o.result.NextBegin-1)
	}
	if o.h.deps.Replica() && !o.h.live.Load().OffsetCheck {
		o.uncorrected()
	}
	switch o.result.Status {
	case store.OffsetOverflowBadly, store.NoMatchedLogicQueue, store.NoMessageInQueue:
		o.early = !o.h.deps.Replica() && (early || o.h.deps.Leads != nil && !o.h.deps.Leads() || o.unproved())
	default:
		o.early = false
	}
	if o.early {
		o.result.NextBegin = o.offset
	}
	return nil
}

// uncorrected keeps a consumer where it is: what a replica does not have may be at its master (offsetCheckInSlave=false).
func (o *op) uncorrected() {
	switch o.result.Status {
	case store.OffsetTooSmall, store.OffsetOverflowBadly, store.OffsetOverflowOne, store.NoMessageInQueue, store.NoMatchedLogicQueue:
		o.result.NextBegin = o.offset
	default: // the next offset is right as it is
	}
}

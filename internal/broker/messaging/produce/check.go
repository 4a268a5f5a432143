package produce

import (
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
)

// errNeedsFiles means that a check has to write a file first, which the reader goroutine must not.
var errNeedsFiles = errors.New("produce: needs files")

// prepare checks a send in RocketMQ's order (AbstractSendMessageProcessor.msgCheck, SendMessageProcessor) and finds topic
// and queue.
func (o *op) prepare() error {
	h, v := o.h, &o.view
	live := h.live.Load()
	if len(o.body) == 0 {
		return protocol.Errorf(protocol.SystemError, "message body is empty")
	}
	if live.AcceptFrom > 0 && live.AcceptFrom > time.Now().UnixMilli() {
		return protocol.Errorf(protocol.SystemError, "broker rejects sends until startAcceptSendRequestTimeStamp=%d", live.AcceptFrom)
	}
	if err := h.deps.Gate.Send(v.Topic); err != nil {
		return err
	}
	c := o.runTopic()
	checked := c != nil
	if !checked {
		c = h.deps.Topics.Lookup(v.Topic)
	}
	if live.BrokerPermission&topic.PermWrite == 0 && c != nil && c.Order {
		return protocol.Errorf(protocol.NoPermission, "brokerPermission=%d: sending to an ordered topic is forbidden", live.BrokerPermission)
	}
	if c == nil { // a topic that is there may have a name that only brokers make
		if err := topic.CheckName(v.Topic); err != nil {
			return protocol.Errorf(protocol.InvalidParameter, "%s", err.Error())
		}
	}
	if len(v.Properties) > sentPropertiesBytesMax {
		return errProperties(len(v.Properties), 0)
	}
	if !checked && names.Is(v.Topic, names.BrokerOnly) {
		return protocol.Errorf(protocol.NoPermission, "sending to topic %q is forbidden", v.Topic)
	}
	if c == nil || len(v.Namespace) > 0 {
		var err error
		if c, err = o.enter(c); err != nil {
			return err
		}
	}
	if o.topic = c; c.Mapping != nil {
		return o.locate()
	}
	if v.QueueID >= max(c.ReadQueues, c.WriteQueues) {
		return protocol.Errorf(protocol.InvalidParameter, "queueId %d of topic %q is illegal: it has %d read and %d write queues",
			v.QueueID, c.Name, c.ReadQueues, c.WriteQueues)
	}
	o.queue = v.QueueID
	if o.queue < 0 {
		if c.WriteQueues < 1 {
			return protocol.Errorf(protocol.InvalidParameter, "topic %q has no write queue", c.Name)
		}
		o.queue = rand.Int32N(c.WriteQueues)
	}
	return nil
}

// enter creates the topic if c is nil, and binds it to the client's namespace. Both write files.
func (o *op) enter(c *topic.Config) (_ *topic.Config, err error) {
	namespaces, namespace := o.h.deps.Namespaces, o.view.Namespace
	if c == nil {
		if !o.slow {
			o.creator = o.h.deps.CreatorOf(o.x.Conn, &o.x.Command)
			return nil, errNeedsFiles
		}
		if c, err = o.create(); err != nil {
			return nil, err
		}
	}
	if unbound, err := namespaces.Check(namespace, c); err != nil || !unbound {
		return c, err
	}
	if !o.slow {
		return nil, errNeedsFiles
	}
	return c, namespaces.Enter(string(namespace), c.Name)
}

func (o *op) create() (*topic.Config, error) {
	if o.h.deps.Replica() {
		o.h.deps.Writer.RefusedByReplica()
		return nil, errReplica()
	}
	v := &o.view
	if strings.HasPrefix(string(v.Topic), names.LMQPrefix) {
		return nil, protocol.Errorf(protocol.MessageIllegal, "cannot create topic %q: send to an ordinary topic, and name the LMQ in the property %s", v.Topic, names.DispatchProperty)
	}
	sysFlag := int32(0)
	if v.UnitMode {
		sysFlag = unitFlag
		if strings.HasPrefix(string(v.Topic), topic.RetryPrefix) {
			sysFlag = unitSubFlag
		}
	}
	if o.creator == nil {
		return nil, protocol.Errorf(protocol.TopicNotExist, "topic %q has just been deleted", v.Topic)
	}
	c, err := o.h.deps.Topics.CreateOnSend(string(v.Topic), string(v.DefaultTopic), v.DefaultTopicQueueNums, sysFlag, o.creator)
	switch {
	case errors.Is(err, topic.ErrAutoCreateOff), errors.Is(err, topic.ErrNoTemplate):
		return nil, protocol.Errorf(protocol.TopicNotExist, "topic %q does not exist, apply first please: %s", v.Topic, err.Error())
	case errors.Is(err, topic.ErrNoQueues):
		return nil, protocol.Errorf(protocol.InvalidParameter, "topic %q cannot be created with defaultTopicQueueNums=%d: %s",
			v.Topic, v.DefaultTopicQueueNums, err.Error())
	case errors.As(err, new(*protocol.Error)): // from access control or a quota
		return nil, err
	case err != nil:
		o.h.deps.Logger.Error("cannot auto-create topic", "topic", string(v.Topic), "error", err)
		return nil, protocol.Errorf(protocol.TopicNotExist, "topic %q does not exist and could not be created; check the broker's disk and log", v.Topic)
	}
	return c, nil
}

// Bits of topicSysFlag (RocketMQ TopicSysFlag).
const (
	unitFlag    = 1
	unitSubFlag = 2
)

// redirect sends a retry message that was consumed too often, or in order, to the dead-letter queue, and checks what only
// concerns single messages (SendMessageProcessor.handleRetryAndDLQ).
func (o *op) redirect() error {
	m := &o.msg
	if strings.HasPrefix(m.Topic, topic.RetryPrefix) && !o.resentPopRetry(m) {
		name, _ := topic.GroupOfRetry(m.Topic)
		g, err := o.group(name)
		if err != nil {
			return err
		}
		limit := g.RetryMaxTimes
		if o.view.HasMaxReconsumeTimes && o.x.Command.Version >= protocol.Version3_4_9 {
			limit = o.view.MaxReconsumeTimes
		}
		if m.ReconsumeTimes > limit || o.h.deps.Clients.OrderLocked(name) {
			dead, err := o.deadLetter(name)
			if err != nil {
				return err
			}
			m.Topic, m.QueueID = dead.Name, 0
			m.Properties = m.Properties.Set(message.DelayTimeLevel, "-1")
		}
	}
	if o.topic.Attributes["cleanup.policy"] == "COMPACTION" && !m.Properties.Has(message.Keys) {
		return protocol.Errorf(protocol.MessageIllegal, "topic %q is compacted: a message needs KEYS", o.topic.Name)
	}
	return nil
}

func (o *op) group(name string) (*group.Config, error) {
	g := o.h.deps.Groups.Lookup([]byte(name))
	if g == nil && !o.slow {
		return nil, errNeedsFiles // Find may create it
	}
	if g == nil {
		g = o.h.deps.Groups.Find(name)
	}
	if g == nil {
		return nil, o.h.deps.Groups.MissingGroup(name)
	}
	return g, nil
}

func (o *op) deadLetter(name string) (*topic.Config, error) {
	if !o.slow && o.h.deps.Topics.Lookup([]byte(topic.DeadLetter(name))) == nil {
		return nil, errNeedsFiles
	}
	return ensureDeadLetter(o.h.deps.Topics, name)
}

func ensureDeadLetter(t *topic.Table, name string) (*topic.Config, error) {
	c, err := t.Ensure(topic.Config{Name: topic.DeadLetter(name), ReadQueues: 1, WriteQueues: 1, Perm: topic.PermRead | topic.PermWrite})
	if err != nil {
		return nil, protocol.Errorf(protocol.SystemError, "topic %q could not be created", topic.DeadLetter(name))
	}
	return c, nil
}

// prepared turns a prepared transaction message into a half message, and says whether it did. A retried message that waits
// for a delay level is none: the consumer's copy still carries the producer's property.
func (o *op) prepared(live *current, a *asked) (bool, error) {
	m := &o.msg
	if !a.transactional() {
		return false, nil
	}
	if m.ReconsumeTimes > 0 && levelOf(a.delay) > 0 {
		return false, nil
	}
	if live.RejectTransactions {
		return false, protocol.Errorf(protocol.NoPermission, "transactional messages are disabled (rejectTransactionMessage=true)")
	}
	Half(m)
	return true, nil
}

// Half makes a half message of a prepared transaction message: it waits in the half topic, where no consumer looks, and
// remembers where it belongs (RocketMQ TransactionalMessageBridge.parseHalfMessageInner).
func Half(m *message.Message) {
	// A forwarded message may carry the check state of an earlier transaction, which would identify it as that one.
	p := m.Properties.Without(message.PreparedQueueOffset, message.TransactionCheckTime)
	if id := p.Get(message.UniqueKey); id != "" {
		p = p.Set(message.TransactionID, id)
	}
	p = p.Set(message.RealTopic, m.Topic).Set(message.RealQueueID, strconv.Itoa(int(m.QueueID)))
	m.Properties = p
	m.Topic, m.QueueID = topic.Half, 0
	m.SysFlag &^= message.TransactionRollback
}

func delayLevel(p message.Properties) int {
	value, _ := p.Lookup(message.DelayTimeLevel)
	return levelOf(value)
}

func levelOf(value []byte) int {
	if len(value) == 0 {
		return 0
	}
	n, err := strconv.Atoi(string(value))
	if err != nil {
		return 0
	}
	return n
}

// wire is the response code and text of a refusal.
func wire(err error) (protocol.ResponseCode, string) {
	if e, ok := errors.AsType[*protocol.Error](err); ok {
		return e.Code, e.Remark
	}
	return protocol.SystemError, "internal error"
}

func errReplica() error {
	return protocol.Errorf(protocol.ServiceNotAvailable, "this broker is a replica and does not accept messages; send to the master")
}

package messaging

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"github.com/quorate/quorate/internal/inflate"
	"github.com/quorate/quorate/message"
)

const messageIDBytesMax = 255

// outgoing is a validated message on its way to a broker.
type outgoing struct {
	kind       pb.MessageType
	group      string // the message group
	bornMillis int64
	body       []byte
	properties message.Properties

	result     pb.SendResultEntry
	durability [len(durabilityFields)]string
}

// prepare validates a message and converts it to the stored form.
func (c *call) prepare(m *pb.Message, set *settings) (_ *outgoing, err error) {
	cfg, sys := &c.service.cfg, m.GetSystemProperties()
	if m.GetTopic().GetName() != c.topic {
		return nil, refuse(pb.Code_MESSAGE_CORRUPTED, "the messages have different topics; send one request per topic")
	}
	if err := cmp.Or(cfg.checkSystemProperties(sys), cfg.checkUserProperties(m.GetUserProperties())); err != nil {
		return nil, err
	}
	o := &outgoing{group: sys.GetMessageGroup()}
	o.result.MessageId = sys.GetMessageId()
	if o.kind, err = typeOf(sys); err != nil {
		return nil, err
	}
	if only, typed := c.service.topicType(set); typed && only != o.kind {
		return nil, refuse(pb.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, "topic %s accepts %s messages, not %s; use another topic or run "+
			"`quorate topic update %[1]s --attributes +message.type=%[3]s`", c.topic, only, o.kind)
	}
	if o.body, err = bodyOf(m, min(cfg.BodyBytesMax, set.BodyBytesMax)); err != nil {
		return nil, err
	}
	if born := sys.GetBornTimestamp(); born.IsValid() {
		o.bornMillis = born.AsTime().UnixMilli()
	} else {
		o.bornMillis = time.Now().UnixMilli()
	}
	o.encodeProperties(m)
	if len(o.properties) > message.PropertiesBytesMax {
		return nil, refuse(pb.Code_MESSAGE_PROPERTIES_TOO_LARGE, "tag, keys and properties exceed %d bytes; move data to the body", message.PropertiesBytesMax)
	}
	return o, nil
}

func (cfg *Config) checkSystemProperties(sys *pb.SystemProperties) error {
	tag, group := sys.GetTag(), sys.GetMessageGroup()
	switch {
	case !printable(sys.GetMessageId()) || len(sys.GetMessageId()) > messageIDBytesMax:
		return refuse(pb.Code_ILLEGAL_MESSAGE_ID, "set a message id of 1 to %d bytes without control characters", messageIDBytesMax)
	case tag != "" && (!printable(tag) || strings.Contains(tag, "|")):
		return refuse(pb.Code_ILLEGAL_MESSAGE_TAG, "tag %.64q must not be blank or contain | or control characters", tag)
	case slices.ContainsFunc(sys.GetKeys(), func(key string) bool { return key != "" && !printable(key) }):
		return refuse(pb.Code_ILLEGAL_MESSAGE_KEY, "a message key must not be blank or contain control characters")
	case group != "" && (!printable(group) || len(group) >= cfg.MessageGroupBytes):
		return refuse(pb.Code_ILLEGAL_MESSAGE_GROUP, "a message group must be shorter than maxMessageGroupSize=%d bytes, "+
			"not blank and without control characters", cfg.MessageGroupBytes)
	case hasControl(sys.GetBornHost()) || hasControl(sys.GetTraceContext()):
		return refuse(pb.Code_ILLEGAL_MESSAGE_PROPERTY_KEY, "born_host and trace_context must not contain control characters")
	case sys.GetDeliveryTimestamp() != nil && !sys.GetDeliveryTimestamp().IsValid():
		return refuse(pb.Code_ILLEGAL_DELIVERY_TIME, "delivery_timestamp is out of range; check its unit")
	}
	return nil
}

func (cfg *Config) checkUserProperties(properties map[string]string) error {
	size := 0
	for key, value := range properties {
		if systemProperty(key) {
			return refuse(pb.Code_ILLEGAL_MESSAGE_PROPERTY_KEY, "property %.64q is reserved; use another name", key)
		}
		if key == "" || hasControl(key) || hasControl(value) {
			return refuse(pb.Code_ILLEGAL_MESSAGE_PROPERTY_KEY, "property %.64q needs a name and must not contain control characters", key)
		}
		size += len(key) + len(value)
	}
	if len(properties) > cfg.PropertiesMax || size > cfg.PropertyBytesMax {
		return refuse(pb.Code_MESSAGE_PROPERTIES_TOO_LARGE, "%d properties of %d bytes exceed userPropertyMaxNum=%d or maxUserPropertySize=%d; "+
			"move data to the body", len(properties), size, cfg.PropertiesMax, cfg.PropertyBytesMax)
	}
	return nil
}

// typeOf derives the type from the fields that are set, as RocketMQ does. Only a transaction must be declared.
func typeOf(sys *pb.SystemProperties) (pb.MessageType, error) {
	declared, timed := sys.GetMessageType(), sys.GetDeliveryTimestamp() != nil
	switch {
	case declared > pb.MessageType_TRANSACTION || sys.GetLiteTopic() != "" || sys.GetPriority() > 0:
		return 0, refuse(pb.Code_NOT_IMPLEMENTED, "lite and priority messages are not supported; send a normal, FIFO, delayed or transactional message")
	case declared == pb.MessageType_TRANSACTION && timed:
		return 0, refuse(pb.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, "a transactional message cannot be delayed; remove delivery_timestamp")
	case declared == pb.MessageType_TRANSACTION:
		return declared, nil
	case timed:
		return pb.MessageType_DELAY, nil
	case sys.GetMessageGroup() != "":
		return pb.MessageType_FIFO, nil
	}
	return pb.MessageType_NORMAL, nil
}

// bodyOf decompresses gzip, which remoting consumers cannot read.
func bodyOf(m *pb.Message, bytesMax int) (body []byte, err error) {
	if body = m.GetBody(); len(body) > 0 && m.GetSystemProperties().GetBodyEncoding() == pb.Encoding_GZIP {
		body, err = inflate.Body(inflate.Zlib, body, bytesMax)
	}
	switch {
	case len(body) > bytesMax || errors.Is(err, inflate.ErrTooLarge):
		return nil, refuse(pb.Code_MESSAGE_BODY_TOO_LARGE, "the body exceeds maxMessageSize=%d; split it or raise the limit on proxies and brokers", bytesMax)
	case err != nil:
		return nil, refuse(pb.Code_MESSAGE_CORRUPTED, "cannot decompress the body (%v); check body_encoding", err)
	case len(body) == 0:
		return nil, refuse(pb.Code_MESSAGE_BODY_EMPTY, "the body is empty; send at least one byte")
	}
	return body, nil
}

// encodeProperties sorts user properties, so that a repeated send has the same bytes.
func (o *outgoing) encodeProperties(m *pb.Message) {
	sys, p := m.GetSystemProperties(), make(message.Properties, 0, 192)
	add := func(key, value string) {
		if value != "" {
			p = p.Append(key, value)
		}
	}
	add(message.UniqueKey, sys.GetMessageId())
	add(message.Tags, sys.GetTag())
	add(message.Keys, strings.Join(sys.GetKeys(), " "))
	add(message.ProducerGroup, m.GetTopic().GetName())
	add(propertyMessageGroup, o.group)
	add(propertyTraceContext, sys.GetTraceContext())
	add(propertyBornHost, sys.GetBornHost())
	add(propertyBornTimestamp, strconv.FormatInt(o.bornMillis, 10))
	if o.kind == pb.MessageType_DELAY {
		add(propertyDeliverMillis, strconv.FormatInt(max(sys.GetDeliveryTimestamp().AsTime().UnixMilli(), 0), 10))
	}
	if o.kind == pb.MessageType_TRANSACTION {
		add(message.TransactionPrepared, "true")
		if seconds := sys.GetOrphanedTransactionRecoveryDuration().GetSeconds(); seconds > 0 {
			add(message.CheckImmunityTime, strconv.FormatInt(seconds, 10))
		}
	}
	if user := m.GetUserProperties(); len(user) > 0 {
		p = p.Join(message.MakeProperties(user))
	}
	o.properties = p
}

func (o *outgoing) batchable() bool {
	return o.kind == pb.MessageType_NORMAL || o.kind == pb.MessageType_FIFO
}

// size is the message's length in a batch body.
func (o *outgoing) size() int {
	const entryHeaderBytes = 22
	return entryHeaderBytes + len(o.body) + len(o.properties)
}

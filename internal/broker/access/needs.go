package access

import (
	"bytes"
	"errors"
	"strconv"

	"github.com/quorate/quorate/internal/base/fastjson"
	topics "github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/acl"
)

// collector adds what a request needs to its check.
type collector func(*check)

// require takes the actions and, optionally, their fallback.
func (k *check) require(kind acl.Kind, name []byte, actions ...acl.Action) {
	n := need{kind: kind, name: name, actions: actions[0]}
	if len(actions) > 1 {
		n.fallback = actions[1]
	}
	k.needs = append(k.needs, n.normalized())
}

func (k *check) requireSub(groupName string, topicNames ...string) {
	k.require(acl.Group, []byte(groupName), acl.Sub)
	for _, name := range topicNames {
		k.require(acl.Topic, []byte(name), acl.Sub)
	}
}

func cluster(actions acl.Action) collector {
	return func(k *check) { k.require(acl.Cluster, k.cluster, actions) }
}

// topic and group take the resource's name from a header field.
func topic(field string, actions ...acl.Action) collector {
	return func(k *check) { k.require(acl.Topic, k.field(field), actions...) }
}

func group(field string, actions ...acl.Action) collector {
	return func(k *check) { k.require(acl.Group, k.field(field), actions...) }
}

// optional is topic or group for a field that may be empty.
func optional(kind acl.Kind, field string, actions acl.Action) collector {
	return func(k *check) {
		if name := k.field(field); len(name) > 0 {
			k.require(kind, name, actions)
		}
	}
}

// body decodes the body with the parser that its handler uses.
func body[T any](collect func(*check, *T)) collector {
	return func(k *check) {
		var decoded T
		k.invalid = remoting.BodyError("request body", protocol.InvalidParameter, fastjson.UnmarshalWithin(k.x.Command.Body, &decoded, k.x.Keep))
		if k.invalid == nil {
			collect(k, &decoded)
		}
	}
}

func replyOf(err error) *remoting.Reply {
	if wire, ok := errors.AsType[*protocol.Error](err); ok {
		return &remoting.Reply{Code: wire.Code, Remark: wire.Remark}
	}
	return &remoting.Reply{Code: protocol.SystemError, Remark: err.Error()}
}

// poppedFrom returns T for the group's POP retry topics, %RETRY%group_T and %RETRY%group+T, and any other name unchanged.
func poppedFrom(groupName, name []byte) []byte {
	rest, retry := bytes.CutPrefix(name, []byte(topics.RetryPrefix))
	if rest, own := bytes.CutPrefix(rest, groupName); retry && own && len(rest) > 1 && (rest[0] == '_' || rest[0] == '+') {
		return rest[1:]
	}
	return name
}

// puller requires Sub on the consumer group of a pull, except for a tool that reads without committing an offset.
func puller(k *check) {
	const commitsOffset = 1 // a bit of sysFlag
	name := k.field("consumerGroup")
	if string(name) == names.ResentGroup {
		if flags, err := strconv.Atoi(string(k.field("sysFlag"))); err == nil && flags&commitsOffset == 0 {
			return
		}
	}
	k.require(acl.Group, name, acl.Sub)
}

// offsetOwner requires a right on the consumer group of an offset, except for the record of which dead letters have been resent.
func offsetOwner(actions acl.Action) collector {
	return func(k *check) {
		if name := k.field("consumerGroup"); string(name) != names.ResentGroup || !bytes.HasPrefix(k.field("topic"), []byte(names.DeadLetterPrefix)) {
			k.require(acl.Group, name, actions)
		}
	}
}

func acknowledgement(k *check) {
	name := k.field("consumerGroup")
	k.require(acl.Group, name, acl.Sub)
	k.require(acl.Topic, poppedFrom(name, k.field("topic")), acl.Sub)
}

func batchAck(k *check, b *protocol.BatchAckMessageRequestBody) {
	for _, ack := range b.Acks {
		k.requireSub(ack.ConsumerGroup, string(poppedFrom([]byte(ack.ConsumerGroup), []byte(ack.Topic))))
	}
}

func heartbeat(k *check, b *protocol.HeartbeatData) {
	for _, consumer := range b.ConsumerDataSet {
		k.requireSub(consumer.GroupName)
		for _, s := range consumer.SubscriptionDataSet {
			k.require(acl.Topic, []byte(s.Topic), acl.Sub)
		}
	}
}

func locks(k *check, b *protocol.LockBatchRequestBody) {
	k.requireSub(b.ConsumerGroup)
	for _, q := range b.MQSet {
		k.require(acl.Topic, []byte(q.Topic), acl.Sub)
	}
}

func clientConfig(k *check, b *protocol.CheckClientRequestBody) { k.requireSub(b.Group) }

func assignment(k *check, b *protocol.QueryAssignmentRequestBody) {
	k.requireSub(b.ConsumerGroup, b.Topic)
}

func requestMode(k *check, b *protocol.SetMessageRequestModeRequestBody) {
	k.require(acl.Group, []byte(b.ConsumerGroup), acl.Update)
}

func newTopics(k *check, b *protocol.CreateTopicListRequestBody) {
	for _, t := range b.TopicConfigList {
		k.require(acl.Topic, []byte(t.TopicName), acl.Create)
	}
}

func newGroup(k *check, b *protocol.SubscriptionGroupConfig) {
	k.require(acl.Group, []byte(b.GroupName), acl.Create)
}

func newGroups(k *check, b *protocol.SubscriptionGroupList) {
	for i := range b.GroupConfigList {
		newGroup(k, &b.GroupConfigList[i])
	}
}

func topicList(k *check) {
	const needBytes = 128
	for name := range bytes.FieldsFuncSeq(k.field("topicList"), func(r rune) bool { return r == ';' }) {
		if !k.x.Keep(needBytes) {
			k.invalid = remoting.BodyError("topicList", protocol.InvalidParameter, fastjson.ErrMemory)
			return
		}
		k.require(acl.Topic, bytes.TrimSpace(name), acl.Get)
	}
}

func resolution(k *check) {
	actions := acl.Pub | acl.Sub
	if name := k.field("consumerGroup"); len(name) > 0 {
		k.require(acl.Group, name, acl.Sub)
		actions = acl.Sub
	} else if bytes.EqualFold(k.field("publish"), []byte("true")) {
		actions = acl.Pub
	}
	name := k.field("topic")
	if len(name) == 0 {
		return
	}
	// Either right is enough for a route, even if a rule denies the other.
	if actions == acl.Pub|acl.Sub {
		if actions = acl.Sub; k.decide(k.who, need{kind: acl.Topic, name: name, actions: acl.Pub}, k.address()).allowed {
			actions = acl.Pub
		}
	}
	k.require(acl.Topic, name, actions)
}

func otherUser(k *check) {
	if name := k.field("username"); len(name) > 0 && (k.who.user == nil || k.who.user.Name != string(name)) {
		k.require(acl.Cluster, k.cluster, acl.Get)
	}
}

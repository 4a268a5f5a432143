package protocol

import "github.com/quorate/quorate/internal/base/fastjson"

// FieldVerifyHalf in END_TRANSACTION makes the broker check that the offsets name a half message with the request's topic and
// msgId. A mismatch is INVALID_PARAMETER.
const FieldVerifyHalf = "quorateVerifyHalf"

// FieldKeepHandle in CHANGE_MESSAGE_INVISIBLETIME renews a delivery without replacing its receipt handle. It never shortens the
// invisible time, so a time of 0 only checks that the handle is still valid.
const FieldKeepHandle = "quorateKeepHandle"

// FieldWidePop in POP_MESSAGE replaces maxMsgNums with a number up to WidePopMax. Each queue still gives at most 32 messages. It has no
// effect on an orderly pop, on a priority topic or under a quota.
const (
	FieldWidePop = "quorateWidePop"
	WidePopMax   = 256
)

// ResolveClientRequest is QUORATE_RESOLVE_CLIENT: a proxy reads the settings of a topic and a consumer group on behalf of a gRPC
// client. Both names are optional. It needs the client's own rights, so it also serves as an access check.
type ResolveClientRequest struct {
	Topic         string `ext:"topic"`
	ConsumerGroup string `ext:"consumerGroup"`
	Publish       bool   `ext:"publish"` // the client needs the right to send to Topic
	Create        bool   `ext:"create"`  // create Topic if autoCreateTopicEnable allows it
	// CreateOrderly creates a missing ConsumerGroup with consumeMessageOrderly, if autoCreateSubscriptionGroup allows it.
	CreateOrderly *bool `ext:"createOrderly"`
}

func (*ResolveClientRequest) Code() RequestCode { return CodeResolveClient }

// ResolvedClient is the response body of QUORATE_RESOLVE_CLIENT. An unknown consumer group has the default settings.
type ResolvedClient struct {
	BodyBytesMax  int          `json:"maxMessageSize"`
	GroupMissing  bool         `json:"groupMissing,omitempty"`
	LiteParent    string       `json:"liteBindTopic,omitempty"`      // the topic to which the group is bound
	LiteQuota     int32        `json:"liteSubClientQuota,omitempty"` // lite topics per client
	MessageType   string       `json:"messageType"`                  // the topic's attribute message.type
	Now           int64        `json:"now"`                          // the broker's clock, in ms since the epoch
	Orderly       bool         `json:"consumeMessageOrderly"`
	Queues        *QueueData   `json:"queueData"` // nil if the broker lacks the topic
	RetryMaxTimes int32        `json:"retryMaxTimes"`
	RetryPolicy   fastjson.Raw `json:"groupRetryPolicy,omitempty"`
}

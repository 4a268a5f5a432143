// Package topicsize is the extension of GET_TOPIC_STATS_INFO with which a broker reports the bytes of a topic. RocketMQ and earlier
// releases ignore it. See docs/development/formats/inspection.md.
package topicsize

import "github.com/quorate/quorate/internal/protocol"

// Field asks for the size. Other requests for a topic's statistics do not pay for it.
const Field = "quorateSize"

// OffsetsOnlyField asks to leave out lastUpdateTimestamp, for which the broker reads a record of each queue.
const OffsetsOnlyField = "quorateOffsetsOnly"

// OffsetsRequest is GET_TOPIC_STATS_INFO with OffsetsOnlyField.
type OffsetsRequest struct {
	protocol.GetTopicStatsInfoRequest

	OffsetsOnly bool `ext:"quorateOffsetsOnly"`
}

// Request is GET_TOPIC_STATS_INFO with Field.
type Request struct {
	protocol.GetTopicStatsInfoRequest

	Size bool `ext:"quorateSize"`
}

// Response is the body of the response to a Request.
type Response struct {
	protocol.TopicStatsTable

	Size *Size `json:"quorateSize,omitempty"` // nil from a broker without the extension
}

// Size is the bytes of the records that a broker's CommitLog holds for a topic.
type Size struct {
	Bytes     int64 `json:"bytes"`
	Estimated bool  `json:"estimated"` // the count is unfinished; release 0.5 takes a sample instead
}

// Plus adds the size of another broker.
func (s Size) Plus(other Size) Size {
	return Size{s.Bytes + other.Bytes, s.Estimated || other.Estimated}
}

package protocol

// FieldOwnShare asks for the part of a list that the caller may see, if it may not see all of it. A replica or a mirror must not send
// it, because they would take that part for the whole.
const FieldOwnShare = "quorateOwnShare"

// ListTopicSizesRequest is QUORATE_LIST_TOPIC_SIZES.
type ListTopicSizesRequest struct {
	After string `ext:"after"` // the last name of the previous page
}

func (*ListTopicSizesRequest) Code() RequestCode { return CodeQuorateListTopicSizes }

// TopicSizeList is a page of a broker's topics, sorted by name.
type TopicSizeList struct {
	Topics []TopicSize `json:"topics"`
	More   bool        `json:"more"`
	// Counting means that bytes are too low, because the broker has yet to read a part of its CommitLog, or that messages include hidden
	// ones, because it had no time to search all queues.
	Counting bool `json:"counting"`
}

// TopicSize is the extent of a topic at one broker.
type TopicSize struct {
	Name     string `json:"name"`
	Queues   int32  `json:"queues"`   // for reading
	Messages int64  `json:"messages"` // that consumers can read
	Bytes    int64  `json:"bytes"`    // in the CommitLog, including hidden messages and those that wait for delivery
	// Deleted marks the records of a topic that no longer exists.
	Deleted bool `json:"deleted,omitempty"`
}

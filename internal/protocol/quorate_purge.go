package protocol

// PurgeTopicRequest is QUORATE_PURGE_TOPIC: it hides a topic's messages for good. The topic and its consumer offsets stay.
type PurgeTopicRequest struct {
	Topic string `ext:"topic,required"`
	// BeforeMillis restricts the purge to the messages with an earlier store time. With 0, those that wait for delivery are dropped too.
	BeforeMillis int64 `ext:"beforeMillis"`
	// DryRun checks the request and changes nothing.
	DryRun bool `ext:"dryRun"`
}

func (*PurgeTopicRequest) Code() RequestCode { return CodeQuoratePurgeTopic }

package protocol

// Request codes of drains, retirements and pauses.
const (
	CodeQuorateGetScaling     RequestCode = 29100
	CodeQuorateChangeScaling  RequestCode = 29101
	CodeQuorateListTopicUsage RequestCode = 29102
)

func init() {
	requestNames[CodeQuorateGetScaling] = "QUORATE_GET_SCALING"
	requestNames[CodeQuorateChangeScaling] = "QUORATE_CHANGE_SCALING"
	requestNames[CodeQuorateListTopicUsage] = "QUORATE_LIST_TOPIC_USAGE"
}

package messaging

import (
	"strings"
	"unicode"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
)

const (
	templateTopic    = "TBW102" // brokers with autoCreateTopicEnable have it
	retryPrefix      = "%RETRY%"
	deadLetterPrefix = "%DLQ%"

	topicBytesMax = 127
	groupBytesMax = 255 // also of a group's retry and dead-letter topics
)

func checkTopic(name string) error {
	limit := topicBytesMax
	if strings.HasPrefix(name, deadLetterPrefix) || strings.HasPrefix(name, retryPrefix) {
		limit = groupBytesMax
	}
	if !validName(name, limit) {
		return refuse(pb.Code_ILLEGAL_TOPIC, "topic %.255q is invalid; use 1 to %d letters, digits or %%|_-", name, limit)
	}
	if systemTopic(name) {
		return refuse(pb.Code_ILLEGAL_TOPIC, "topic %s is a system topic; use another name", name)
	}
	return nil
}

func systemTopic(name string) bool {
	switch name {
	case templateTopic, "SCHEDULE_TOPIC_XXXX", "BenchmarkTest", "TRANS_CHECK_MAX_TIME_TOPIC", "SELF_TEST_TOPIC", "OFFSET_MOVED_EVENT", "CHECKPOINT_TOPIC":
		return true
	}
	return strings.HasPrefix(name, "rmq_sys_") || strings.HasPrefix(name, "RMQ_SYS_")
}

func checkGroup(name string) error {
	if !validName(name, groupBytesMax) {
		return refuse(pb.Code_ILLEGAL_CONSUMER_GROUP, "consumer group %.255q is invalid; use 1 to %d letters, digits or %%|_-", name, groupBytesMax)
	}
	if strings.HasPrefix(name, "CID_RMQ_SYS_") {
		return refuse(pb.Code_ILLEGAL_CONSUMER_GROUP, "consumer group %s is a system group; use another name", name)
	}
	return nil
}

func validName(name string, bytesMax int) bool {
	return name != "" && len(name) <= bytesMax && !strings.ContainsFunc(name, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("%|_-", r)
	})
}

func hasControl(s string) bool { return strings.ContainsFunc(s, unicode.IsControl) }

// printable reports that s is not blank and has no control characters.
func printable(s string) bool { return strings.TrimSpace(s) != "" && !hasControl(s) }

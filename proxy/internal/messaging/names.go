package messaging

import (
	"strings"
	"unicode"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"github.com/quorate/quorate/internal/names"
)

const (
	topicBytesMax = 127
	groupBytesMax = 255 // also of a group's retry and dead-letter topics
)

func checkTopic(name string) error {
	limit := topicBytesMax
	if strings.HasPrefix(name, names.DeadLetterPrefix) || strings.HasPrefix(name, names.RetryPrefix) {
		limit = groupBytesMax
	}
	if !validName(name, limit) {
		return refuse(pb.Code_ILLEGAL_TOPIC, "topic %.255q is invalid; use 1 to %d letters, digits or %%|_-", name, limit)
	}
	if names.Is(name, names.Reserved) {
		return refuse(pb.Code_ILLEGAL_TOPIC, "topic %s is a system topic; use another name", name)
	}
	return nil
}

func checkGroup(name string) error {
	if !validName(name, groupBytesMax) {
		return refuse(pb.Code_ILLEGAL_CONSUMER_GROUP, "consumer group %.255q is invalid; use 1 to %d letters, digits or %%|_-", name, groupBytesMax)
	}
	if strings.HasPrefix(name, names.SystemGroupPrefix) {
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

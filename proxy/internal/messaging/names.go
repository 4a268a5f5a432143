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
	namePattern   = "^[%|a-zA-Z0-9_-]+$"
)

func checkTopic(name string) error {
	limit := topicBytesMax
	if strings.HasPrefix(name, names.DeadLetterPrefix) || strings.HasPrefix(name, names.RetryPrefix) {
		limit = groupBytesMax
	}
	const code, remedy = pb.Code_ILLEGAL_TOPIC, "; use 1 to %d letters, digits or %%|_-"
	switch {
	case strings.TrimSpace(name) == "":
		return refuse(code, "The specified topic is blank"+remedy, limit)
	case len(name) > limit:
		return refuse(code, "The specified topic is longer than topic max length %d. Use a shorter name", limit)
	case !validName(name):
		return refuse(code, "The specified topic[%s] contains illegal characters, allowing only %s"+remedy, name, namePattern, limit)
	case names.Is(name, names.Reserved):
		return refuse(code, "cannot access system topic %s; use another name", name)
	}
	return nil
}

func checkGroup(name string) error {
	const code, remedy = pb.Code_ILLEGAL_CONSUMER_GROUP, "; use 1 to %d letters, digits or %%|_-"
	switch {
	case strings.TrimSpace(name) == "":
		return refuse(code, "the specified group is blank"+remedy, groupBytesMax)
	case len(name) > groupBytesMax:
		return refuse(code, "the specified group[%.300s] is longer than group max length: %d. Use a shorter name", name, groupBytesMax)
	case !validName(name):
		return refuse(code, "the specified group[%s] contains illegal characters, allowing only %s"+remedy, name, namePattern, groupBytesMax)
	case strings.HasPrefix(name, names.SystemGroupPrefix):
		return refuse(code, "cannot use system consumer group %s; use another name", name)
	}
	return nil
}

func validName(name string) bool {
	return !strings.ContainsFunc(name, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("%|_-", r)
	})
}

func hasControl(s string) bool { return strings.ContainsFunc(s, unicode.IsControl) }

// printable reports that s is not blank and has no control characters.
func printable(s string) bool { return strings.TrimSpace(s) != "" && !hasControl(s) }

package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/client"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
)

// ErrFIFOGroup means that a dead letter was not resent, because its group would never receive it.
var ErrFIFOGroup = errors.New("FIFO consumer groups do not read retry topics; resend to the original topic instead (--to-topic)")

// errLiteGroup is ErrFIFOGroup for a lite group that is not orderly.
var errLiteGroup = errors.New("lite groups do not read retry topics; resend to the lite topic instead (--to-topic)")

// originGroup is the property that names the consumer group of a POP retry.
const originGroup = message.OriginGroup

// PopRetryTopics returns the V1 and V2 names of a group's POP retry topic.
func PopRetryTopics(group, topic string) []string {
	return []string{RetryPrefix + group + "_" + topic, RetryPrefix + group + "+" + topic}
}

// OriginalTopic returns the topic that the producer of a retry or a dead letter sent to, or "" if m does not record it.
func OriginalTopic(m *client.Received) string {
	recorded := m.Properties[message.RetryTopic]
	for _, prefix := range PopRetryTopics(strings.TrimPrefix(m.Topic, DeadLetterPrefix), "") {
		if topic, popped := strings.CutPrefix(recorded, prefix); popped {
			return topic
		}
	}
	return recorded
}

// retryTopic returns the retry topic that a dead letter's group reads. It differs between pull and POP consumers.
func (c *Client) retryTopic(ctx context.Context, d DeadLetter) (string, error) {
	group, recorded := d.Source.Group, d.Properties[message.RetryTopic]
	online, err := c.ConsumerConnections(ctx, d.Source.Addr, group)
	if err != nil && !Is(err, protocol.ConsumerNotOnline) {
		return "", fmt.Errorf("cannot find out how group %s consumes: %w", group, err)
	}
	pops := online.ConsumeType == protocol.ConsumePop
	if len(online.ConnectionSet) > 0 && !pops && recorded == d.OriginalTopic() {
		return RetryPrefix + group, nil
	}
	switch config, err := c.GroupConfig(ctx, d.Source.Addr, group); {
	case err != nil:
		return "", fmt.Errorf("cannot read the settings of group %s: %w", group, err)
	case config.ConsumeMessageOrderly:
		return "", ErrFIFOGroup
	case config.Attributes[names.LiteBindTopic] != "":
		return "", errLiteGroup
	case recorded != d.OriginalTopic():
		return recorded, nil
	case pops && recorded == "":
		return "", ErrNoOriginalTopic
	case pops:
		return PopRetryTopics(group, recorded)[0], nil
	}
	return RetryPrefix + group, nil
}

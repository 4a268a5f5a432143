package admin

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
)

// TopicChange is a topic's configuration at one master, before and after a change. Before is zero where the topic is created.
type TopicChange struct {
	Addr          string
	Before, After protocol.TopicConfig
	// RetentionHours is the new retention, or 0 for the default. It is nil if the retention stays.
	RetentionHours *int64
}

// TopicChangeWarnings says which unread messages the changes of a topic would hide from consumers, and whether they would shorten
// its retention, reorder an ordered topic or refuse lite messages. It changes nothing.
func (c *Client) TopicChangeWarnings(ctx context.Context, topic string, changes []TopicChange) (warnings []string, err error) {
	for _, change := range changes {
		if warning := c.expiryWarning(ctx, topic, change); warning != "" {
			warnings = append(warnings, warning)
		}
		if warning, err := c.maxAgeWarning(ctx, topic, change); err != nil {
			return nil, err
		} else if warning != "" {
			warnings = append(warnings, warning)
		}
		before, after := change.Before, change.After
		if after.ReadQueueNums < before.ReadQueueNums {
			hidden, err := c.hiddenMessages(ctx, topic, change)
			if err != nil {
				return nil, err
			}
			if hidden != "" {
				warnings = append(warnings, hidden)
			}
		}
		if after.WriteQueueNums > after.ReadQueueNums && (after.ReadQueueNums < before.ReadQueueNums || after.WriteQueueNums > before.WriteQueueNums) {
			warnings = append(warnings, fmt.Sprintf("topic %s at %s will have %d write but %d read queues, so %s",
				topic, change.Addr, after.WriteQueueNums, after.ReadQueueNums, unreadQueuesEffect(after)))
		}
		if warning := c.liteWarning(ctx, topic, change); warning != "" {
			warnings = append(warnings, warning)
		}
	}
	if warning := c.reorderWarning(ctx, topic, changes); warning != "" {
		warnings = append(warnings, warning)
	}
	return warnings, nil
}

const topicTypeAttribute = "message.type"

func unreadQueuesEffect(t protocol.TopicConfig) string {
	if t.Attributes[topicTypeAttribute] == names.PriorityMessageType {
		return fmt.Sprintf("it has only %d priority levels, and consumers may miss some new messages; use --queues", t.ReadQueueNums)
	}
	return "consumers will miss some new messages"
}

// liteWarning returns "" unless a change creates a parent that its broker cannot serve, or gives a parent another type.
func (c *Client) liteWarning(ctx context.Context, topic string, change TopicChange) string {
	was := change.Before.Attributes[topicTypeAttribute] == names.LiteMessageType
	switch will := change.After.Attributes[topicTypeAttribute] == names.LiteMessageType; {
	case was == will:
		return ""
	case was:
		return fmt.Sprintf("topic %s at %s will refuse lite messages, its lite topics will no longer expire, and their consumers may stop (%s); "+
			"--type lite takes that back", topic, change.Addr, c.liteUnread(ctx, change.Addr, topic))
	}
	switch text, err := c.BrokerConfig(ctx, change.Addr); {
	case err != nil:
		return fmt.Sprintf("lite topics need %s, which could not be checked: %v", lmqSettings, err)
	case !hasLMQKeys(ParseConfig(text)):
		return fmt.Sprintf("the broker at %s will refuse every lite message of topic %s; %s", change.Addr, topic, lmqRemedy)
	}
	return ""
}

// liteUnread describes a parent's lite topics at one broker, with the lag of each lite group that has some.
func (c *Client) liteUnread(ctx context.Context, addr, parent string) string {
	info, err := c.ParentTopicInfo(ctx, addr, parent)
	if err != nil {
		return "cannot count the unread messages: " + err.Error()
	}
	parts := []string{fmt.Sprintf("%d lite topic(s)", info.LiteTopicCount)}
	for _, group := range info.Groups {
		switch lag, err := c.LiteGroupInfo(ctx, addr, protocol.GetLiteGroupInfoRequest{Group: group, TopK: 1}); {
		case err != nil:
			parts = append(parts, fmt.Sprintf("cannot count the unread messages of group %s: %v", group, err))
		case lag.TotalLagCount > 0:
			parts = append(parts, fmt.Sprintf("%d message(s) unread by group %s", lag.TotalLagCount, group))
		}
	}
	return strings.Join(parts, ", ")
}

// reorderWarning returns "" unless the changes move the keys of an ordered topic to other queues, or may do so.
func (c *Client) reorderWarning(ctx context.Context, topic string, changes []TopicChange) string {
	resized, switched := false, 0
	for _, change := range changes {
		resized = resized || change.Before.WriteQueueNums != change.After.WriteQueueNums
		if (change.Before.Perm^change.After.Perm)&protocol.PermWrite != 0 {
			switched++
		}
	}
	if !resized && switched == 0 {
		return ""
	}
	route, err := c.Route(ctx, topic)
	if Is(err, protocol.TopicNotExist) || err == nil && !resized && switched >= len(route.BrokerDatas) { // new, or all sends stop or resume
		return ""
	}
	var reasons map[string]string
	if err == nil {
		reasons, err = c.OrderedTopics(ctx, topic)
	}
	const effect = "this change moves keys to other queues, so new messages can overtake unread ones"
	remedy := fmt.Sprintf("to keep the order, use quorate topic spread %s --queues N, or quorate cluster retire", topic)
	switch {
	case err != nil:
		return fmt.Sprintf("cannot tell whether topic %s is ordered: %v; %s; %s", topic, err, effect, remedy)
	case reasons[topic] != "":
		return fmt.Sprintf("topic %s is ordered (%s), and %s; %s", topic, reasons[topic], effect, remedy)
	}
	return ""
}

// hiddenMessages describes the messages in the read queues that a change removes. It returns "" if every consumer group has read them.
func (c *Client) hiddenMessages(ctx context.Context, topic string, change TopicChange) (string, error) {
	stats, err := c.BrokerTopicStats(ctx, change.Addr, topic)
	if err != nil {
		return "", err
	}
	queues := stats.OffsetTable
	maps.DeleteFunc(queues, func(q protocol.MessageQueue, _ protocol.TopicOffset) bool {
		return q.QueueID < change.After.ReadQueueNums || q.QueueID >= change.Before.ReadQueueNums
	})
	var hidden Hidden
	if err := c.countHidden(ctx, change.Addr, topic, queues, &hidden); err != nil || !hidden.AnyUnread() {
		return "", err
	}
	return fmt.Sprintf("consumers will no longer see %d stored message(s) of %s at %s (%s); to let them finish, keep --read-queues %d and lower only --write-queues",
		hidden.Messages, topic, change.Addr, hidden.Readers(), change.Before.ReadQueueNums), nil
}

package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/protocol"
)

// Hidden counts the messages of a topic that a change would hide.
type Hidden struct {
	Messages int64
	// Unread has the consumer groups that have not read all of them, with the number that each would miss.
	Unread map[string]int64
	// HasGroups says that the topic has consumer groups, and Denied that this user may not see them.
	HasGroups, Denied bool
}

// Readers says who has yet to read the messages.
func (h *Hidden) Readers() string {
	switch {
	case h.Denied && len(h.Unread) == 0:
		return "this user may not count the unread ones"
	case !h.HasGroups:
		return "no consumer group has read them"
	case len(h.Unread) == 0:
		return "every consumer group has read them"
	}
	var parts []string
	for _, group := range slices.Sorted(maps.Keys(h.Unread)) {
		parts = append(parts, fmt.Sprintf("%d by group %s", h.Unread[group], group))
	}
	if h.Denied {
		parts = append(parts, "perhaps more by groups that this user may not see")
	}
	return "unread: " + strings.Join(parts, ", ")
}

// AnyUnread is false only if every consumer group is known to have read the messages.
func (h *Hidden) AnyUnread() bool {
	return h.Messages > 0 && (h.Denied || !h.HasGroups || len(h.Unread) > 0)
}

// CountBefore adds the messages of a topic at one master that were stored before a time in milliseconds, or all of them with 0.
func (c *Client) CountBefore(ctx context.Context, addr, topic string, millis int64, total *Hidden) error {
	stats, err := c.BrokerTopicStats(ctx, addr, topic)
	if err != nil {
		return err
	}
	for q, o := range stats.OffsetTable {
		if millis > 0 && o.MaxOffset > o.MinOffset {
			if o.MaxOffset, err = c.OffsetAt(ctx, addr, q, millis); err != nil {
				return err
			}
			stats.OffsetTable[q] = o
		}
	}
	return c.countHidden(ctx, addr, topic, stats.OffsetTable, total)
}

// countHidden adds the messages within the bounds of some queues at one master.
func (c *Client) countHidden(ctx context.Context, addr, topic string, queues map[protocol.MessageQueue]protocol.TopicOffset, total *Hidden) error {
	maps.DeleteFunc(queues, func(_ protocol.MessageQueue, o protocol.TopicOffset) bool { return o.MaxOffset <= o.MinOffset })
	if len(queues) == 0 {
		return nil
	}
	for _, o := range queues {
		total.Messages += o.MaxOffset - o.MinOffset
	}
	err := c.countUnread(ctx, addr, topic, queues, total)
	if Is(err, protocol.NoPermission) {
		total.Denied, err = true, nil
	}
	return err
}

func (c *Client) countUnread(ctx context.Context, addr, topic string, queues map[protocol.MessageQueue]protocol.TopicOffset, total *Hidden) error {
	var list protocol.GroupList
	if err := c.call(ctx, addr, &protocol.QueryTopicConsumeByWhoRequest{Topic: topic}, nil, nil, &list); err != nil {
		return err
	}
	if total.Unread == nil {
		total.Unread = map[string]int64{}
	}
	for _, group := range list.GroupList {
		total.HasGroups = true
		for q, o := range queues {
			committed, err := c.committedOffset(ctx, addr, group, q)
			if Is(err, protocol.NoPermission) { // another team's group
				total.Denied = true
				break
			} else if err != nil {
				return err
			}
			if lag := o.MaxOffset - max(committed, o.MinOffset); lag > 0 {
				total.Unread[group] += lag
			}
		}
	}
	return nil
}

// PurgeTopic hides the messages of a topic at one master for good.
func (c *Client) PurgeTopic(ctx context.Context, addr string, r protocol.PurgeTopicRequest) error {
	err := c.call(ctx, addr, &r, nil, nil, nil)
	if Is(err, protocol.RequestCodeNotSupported) {
		return fmt.Errorf("the broker at %s cannot purge a topic, because it is RocketMQ or Quorate 0.5; upgrade it, or use quorate group reset --to end", addr)
	}
	return err
}

// MaxAgeChange returns the attribute change for PutTopic that sets a maximum age, or removes it with 0.
func MaxAgeChange(age time.Duration) string {
	if age == 0 {
		return "-" + hiding.MaxAgeAttribute
	}
	return fmt.Sprintf("+%s=%d", hiding.MaxAgeAttribute, age.Milliseconds())
}

// MaxAgeText returns the maximum age in a topic's attributes in its largest whole unit, or "none".
func MaxAgeText(attributes map[string]string) string {
	switch age := hiding.MaxAge(attributes); {
	case age == 0:
		return "none"
	case age%time.Hour == 0:
		return FormatHours(int64(age / time.Hour))
	case age%time.Minute == 0:
		return fmt.Sprintf("%dm", age/time.Minute)
	case age%time.Second == 0:
		return fmt.Sprintf("%ds", age/time.Second)
	default:
		return fmt.Sprintf("%dms", age.Milliseconds())
	}
}

// LowersMaxAge reports whether a change of a topic's attributes sets a maximum age, or lowers it.
func LowersMaxAge(before, after map[string]string) bool {
	from, to := hiding.MaxAge(before), hiding.MaxAge(after)
	return to > 0 && (from == 0 || to < from)
}

// maxAgeWarning returns "" unless a new maximum age would hide unread messages at once.
func (c *Client) maxAgeWarning(ctx context.Context, topic string, change TopicChange) (string, error) {
	if change.Before.TopicName == "" || !LowersMaxAge(change.Before.Attributes, change.After.Attributes) {
		return "", nil
	}
	var hidden Hidden
	cutoff := time.Now().Add(-hiding.MaxAge(change.After.Attributes)).UnixMilli()
	if err := c.CountBefore(ctx, change.Addr, topic, max(cutoff, 1), &hidden); err != nil || !hidden.AnyUnread() {
		return "", err
	}
	return fmt.Sprintf("a max-age of %s hides %d message(s) of %s at %s at once (%s); consumers that skip them do not return to them",
		MaxAgeText(change.After.Attributes), hidden.Messages, topic, change.Addr, hidden.Readers()), nil
}

package broker

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/quorate/quorate/broker/event"
	"github.com/quorate/quorate/broker/internal/pop"
)

// unread is what a group has not consumed of a topic.
type unread struct {
	group, topic string
	messages     int64
}

// expiring names the groups that have not consumed what retention is about to remove: a part of the log.
func (b *Broker) expiring(from, to int64) {
	var all []unread
	for _, group := range b.offsets.AllGroups() {
		for _, topic := range b.offsets.Topics(group) {
			if b.messages.Has(topic, to) {
				continue
			}
			u := unread{group: group, topic: topic}
			for id, next := range b.offsets.Offsets(group, topic) {
				if _, high := b.store.QueueBounds(topic, id); next >= high { // the searches may read files
					continue
				}
				first, err := b.store.QueueFrom(topic, id, from)
				end, failed := b.store.QueueFrom(topic, id, to)
				if err = errors.Join(err, failed); err != nil {
					b.logger.Warn("cannot count the unconsumed messages that retention will delete", slog.String("topic", topic), slog.Int("queue", int(id)), slog.Any("error", err))
					continue
				}
				u.messages += max(0, end-max(next, first))
			}
			if u.messages > 0 && group != pop.ReviveGroup {
				all = append(all, u)
			}
		}
	}
	if len(all) == 0 {
		return
	}
	slices.SortFunc(all, func(x, y unread) int {
		return cmp.Or(cmp.Compare(y.messages, x.messages), strings.Compare(x.group, y.group), strings.Compare(x.topic, y.topic))
	})
	const named = 4
	var who []string
	for _, u := range all[:min(named, len(all))] {
		who = append(who, fmt.Sprintf("%s has not consumed %d messages of %s", u.group, u.messages, u.topic))
	}
	if len(all) > named {
		who = append(who, fmt.Sprintf("and %d more", len(all)-named))
	}
	b.events.Add(event.Event{Kind: event.UnreadRemoved, Replica: event.NoReplica, Reason: strings.Join(who, "; ")})
}

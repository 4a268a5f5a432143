package inspect

import (
	"context"
	"slices"

	"github.com/quorate/quorate/internal/broker/core/share"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// backlogs is QUORATE_LIST_BACKLOGS. Unlike GET_BROKER_CONSUME_STATS it reads no record and has no entry per queue, so it is
// cheap enough to poll.
func (h *Handlers) backlogs(ctx context.Context, call remoting.Call[protocol.ListBacklogsRequest]) (*remoting.Reply, error) {
	groups := map[string][]protocol.TopicBacklog{}
	var lmqGroups []string
	own, _ := share.Of(call.Caller())
	for _, g := range h.Groups.All() {
		if !own.Group(g.Name) {
			continue
		}
		groups[g.Name] = []protocol.TopicBacklog{}
		if slices.ContainsFunc(h.Progress.Topics(g.Name), names.IsLMQ) {
			lmqGroups = append(lmqGroups, g.Name)
		}
	}
	for _, c := range h.Topics.All() {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		for _, group := range h.GroupsOf(c.Name) {
			if list, exists := groups[group]; exists && h.consumes(group, c.Name) {
				groups[group] = append(list, h.backlog(group, c))
			}
		}
	}
	if err := h.addLite(ctx, groups); err != nil {
		return nil, err
	}
	return jsonReply(protocol.BacklogList{Groups: groups, LMQGroups: lmqGroups})
}

func (h *Handlers) addLite(ctx context.Context, groups map[string][]protocol.TopicBacklog) error {
	lags, err := h.LiteLags(ctx)
	for _, l := range lags {
		if list, exists := groups[l.Group]; exists && l.Topic != names.LMQPrefix {
			groups[l.Group] = append(list, protocol.TopicBacklog{Topic: l.Topic, Lag: l.Messages, Rate: h.Meter.GetRate(l.Group, l.Topic)})
		}
	}
	return err
}

func (h *Handlers) backlog(group string, c *topic.Config) protocol.TopicBacklog {
	b := protocol.TopicBacklog{Topic: c.Name, Rate: h.Meter.GetRate(group, c.Name)}
	for id := range c.ReadQueues {
		_, end := h.Store.QueueBounds(c.Name, id)
		b.Lag += max(end-max(h.Progress.Query(group, c.Name, id), 0), 0)
	}
	return b
}

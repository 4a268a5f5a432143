package metachange

import (
	"context"
	"fmt"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/protocol"
)

// PurgePlan has a change for each master that has the topic. Its only warning describes Hidden.
type PurgePlan struct {
	Plan[protocol.PurgeTopicRequest]

	Hidden admin.Hidden
}

// PlanPurge counts the messages that a purge would hide, and changes nothing. It fails unless every master would accept the purge.
// beforeMillis is that of protocol.PurgeTopicRequest.
func PlanPurge(ctx context.Context, a *admin.Client, scope Scope, topic string, beforeMillis int64) (p PurgePlan, _ error) {
	addrs, err := scope.masters(ctx, a)
	if err != nil {
		return p, err
	}
	p.Plan = Plan[protocol.PurgeTopicRequest]{admin: a, scope: scope, unchanged: map[string]error{}}
	p.put = func(ctx context.Context, c Change[protocol.PurgeTopicRequest]) error {
		return a.PurgeTopic(ctx, c.Addr, c.After)
	}
	for _, addr := range addrs {
		_, err := a.TopicConfig(ctx, addr, topic) // first, because a master without the topic need not support purges
		if admin.Is(err, protocol.TopicNotExist) {
			p.unchanged[addr], p.absent = nil, err
			continue
		}
		if err := a.PurgeTopic(ctx, addr, protocol.PurgeTopicRequest{Topic: topic, BeforeMillis: beforeMillis, DryRun: true}); err != nil {
			return p, err
		}
		if err := a.CountBefore(ctx, addr, topic, beforeMillis, &p.Hidden); err != nil {
			return p, fmt.Errorf("count the messages of topic %s at %s: %w", topic, addr, err)
		}
		p.Changes = append(p.Changes, Change[protocol.PurgeTopicRequest]{Addr: addr, After: protocol.PurgeTopicRequest{Topic: topic, BeforeMillis: beforeMillis}})
	}
	if len(p.Changes) == 0 {
		return p, p.Each(ctx, nil)
	}
	if p.Hidden.Messages > 0 {
		p.Warnings = []string{fmt.Sprintf("consumers will no longer see %d message(s) of %s (%s)", p.Hidden.Messages, topic, p.Hidden.Readers())}
	}
	return p, nil
}

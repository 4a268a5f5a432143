package broker

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/broker/core/event"
	"github.com/quorate/quorate/internal/broker/core/feature"
	"github.com/quorate/quorate/internal/broker/topic/deletion"
	"github.com/quorate/quorate/internal/message/hiding"
	systemnames "github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/audit"
)

// hidingState has only what is derived from the topic table, which has the purges themselves.
func (b *Broker) hidingState() derived {
	d := derived{name: "hidden messages"}
	if m := b.messages; m != nil {
		d.run, d.truncate, d.release = m.Search, m.Truncate, b.forgetPurges
	}
	return d
}

// forgetPurges keeps the topic table from growing with every name that was ever deleted. It never holds a file back.
func (b *Broker) forgetPurges(context.Context, int64, bool) (lost int64, _ error) {
	if err := b.topics.ForgetPurges(b.messages.Oldest()); err != nil {
		b.logger.Warn("cannot remove deleted topics from topics.json; retrying before the next CommitLog file is deleted", "error", err)
	}
	return 0, nil
}

// purge is QUORATE_PURGE_TOPIC.
func (b deletions) purge(ctx context.Context, call remoting.Call[protocol.PurgeTopicRequest]) (*remoting.Reply, error) {
	r := call.Header
	if err := b.checkPurge(r.Topic, r.BeforeMillis); err != nil || r.DryRun {
		return &remoting.Reply{}, err
	}
	before := b.purgedUntil(r.Topic)
	if err := b.deleting.Delete(ctx, deletion.Record{Purge: &deletion.Purge{Topic: r.Topic, Before: r.BeforeMillis}}); err != nil {
		return nil, err
	}
	audit.Changed(call.Caller(), "Topic:"+r.Topic, before, b.purgedUntil(r.Topic))
	return &remoting.Reply{}, tables(b).Tell(ctx)
}

// purgedUntil describes the last purge of a topic for the audit log.
func (b deletions) purgedUntil(name string) map[string]string {
	p, purged := b.topics.Snapshot().Purged[name]
	if !purged {
		return map[string]string{}
	}
	return map[string]string{"purgedBefore": time.UnixMilli(p.Millis).UTC().Format(time.RFC3339Nano)}
}

func (b deletions) checkPurge(name string, before int64) error {
	refuse := func(code protocol.ResponseCode, format string, args ...any) error {
		return protocol.Errorf(code, "purge refused, nothing was changed: "+format, args...)
	}
	switch now := b.clock.Now(); {
	case b.role.Replica():
		return refuse(protocol.ServiceNotAvailable, "this broker is a replica; repeat it at the master")
	case systemnames.IsLMQ(name):
		return refuse(protocol.InvalidParameter, "an LMQ or lite topic has the messages of its parent; purge that topic")
	case b.topics.System(name) || systemnames.Is(name, systemnames.System):
		return refuse(protocol.InvalidParameter, "%.255s is a system topic", name)
	case b.topics.Get(name) == nil:
		return refuse(protocol.TopicNotExist, "this broker has no topic %.255q", name)
	case before < 0 || before > now.UnixMilli():
		return refuse(protocol.InvalidParameter, "the time must be between 1970 and the broker's present time, %s", now.UTC().Format(time.RFC3339))
	}
	return b.groupSupports(feature.Hiding)
}

// MayHide implements topic.DeletionLog.
func (b deletions) MayHide() error { return b.groupSupports(feature.Hiding) }

// applyPurges hides what a record purges or deletes.
func (b deletions) applyPurges(r deletion.Record, end, millis int64) error {
	all := hiding.Purge{End: end, Offset: end, Millis: millis}
	switch p := r.Purge; {
	case p != nil && p.Before > 0:
		return b.topics.Purge(hiding.Purge{End: end, Millis: p.Before}, p.Topic)
	case p != nil:
		return b.topics.Purge(all, p.Topic)
	}
	return b.topics.Purge(all, r.Topics...)
}

// skipReportPause separates the events about skipped messages, because a slow consumer can skip some with every pull.
const skipReportPause = time.Minute

// reportAged reports the messages that a consumer group has skipped because of their topic's maximum age.
func (b *Broker) reportAged(consumers, name string, count int64) {
	b.lost.unread.Add(count)
	now, last := time.Now().UnixMilli(), b.lost.agedReported.Load()
	if now-last < skipReportPause.Milliseconds() && now >= last || !b.lost.agedReported.CompareAndSwap(last, now) {
		return
	}
	reason := fmt.Sprintf("consumer group %s skipped %d message(s) that exceed the max-age of topic %s", consumers, count, name)
	b.logger.Warn("a topic's maximum age hides unconsumed messages", "kind", event.UnreadRemoved, "reason", reason)
	b.events.Add(event.Event{Kind: event.UnreadRemoved, Replica: event.NoReplica, Reason: reason})
}

package broker

import (
	"cmp"
	"context"
	"fmt"

	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/core/paging"
	"github.com/quorate/quorate/internal/broker/messaging/pop"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/broker/topic/deletion"
	systemnames "github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/audit"
)

// deleteOffsets is QUORATE_DELETE_OFFSETS. It writes a deletion record even if this master has no such offsets, because a replica may.
func (b deletions) deleteOffsets(ctx context.Context, call remoting.Call[protocol.DeleteOffsetsRequest]) (*remoting.Reply, error) {
	s := deletion.Subscription{Group: call.Header.Group, Topic: call.Header.Topic}
	if err := cmp.Or(b.checkOffsetNames(s), b.checkOffsetDeletion(s)); err != nil {
		return nil, err
	}
	if err := b.popping.AwaitState(ctx); err != nil { // loading it restores the offsets of POP consumers
		return nil, err
	}
	offsets := map[string]int64{}
	for id, offset := range b.offsets.Offsets(s.Group, s.Topic) {
		offsets[fmt.Sprintf("offset.%s.%d", s.Topic, id)] = offset
	}
	found := protocol.DeletedOffsets{Queues: len(offsets), RetryTopics: b.popping.OwnRetryTopics(s.Group, s.Topic)}
	if call.Header.DryRun {
		return paging.Reply(found, nil)
	}
	if err := b.deleting.Delete(ctx, deletion.Record{OffsetsOf: &s, Topics: found.RetryTopics}); err != nil {
		return nil, err
	}
	audit.Changed(call.Caller(), "Group:"+s.Group, offsets, struct{}{})
	if late := b.popping.OwnRetryTopics(s.Group, s.Topic); len(late) > 0 { // an invisible time has ended meanwhile
		if err := b.deleting.Delete(ctx, deletion.Record{Topics: late}); err != nil {
			return nil, protocol.Errorf(protocol.SystemError, "the offsets are deleted, but not the retry topics %v; repeat the deletion", late)
		}
	}
	if err := tables(b).Tell(ctx); err != nil {
		return nil, err
	}
	return paging.Reply(found, nil)
}

// checkOffsetNames refuses the offsets that the broker itself needs, and those that the index of LMQs has.
func (b deletions) checkOffsetNames(s deletion.Subscription) error {
	refuse := func(format string, args ...any) error {
		return protocol.Errorf(protocol.InvalidParameter, "deletion refused: "+format, args...)
	}
	if err := cmp.Or(topic.CheckExisting(s.Group), topic.CheckExisting(s.Topic)); err != nil {
		return refuse("consumer group or topic: %v", err)
	}
	if group.System(s.Group) {
		return refuse("the broker itself uses the offsets of %s", s.Group)
	}
	if g := b.groups.Lookup([]byte(s.Group)); systemnames.IsLMQ(s.Topic) || g != nil && g.Attributes[systemnames.LiteBindTopic] == s.Topic {
		return refuse("offsets in LMQs and lite topics are deleted only with their consumer group or their queue; use quorate group delete")
	}
	return nil
}

// checkOffsetDeletion refuses a deletion that a replica would miss, or that a consumer would undo with its next commit.
func (b deletions) checkOffsetDeletion(s deletion.Subscription) error {
	if b.role.Replica() {
		return protocol.Errorf(protocol.ServiceNotAvailable, "deletion refused, nothing was changed: this broker is a replica; repeat it at the master")
	}
	if pop.Consumed(b.clients, s.Group, s.Topic) {
		return protocol.Errorf(protocol.IllegalOperation, "deletion refused: a member of consumer group %s subscribes to topic %s; "+
			"stop it or remove its subscription (see quorate group members)", s.Group, s.Topic)
	}
	if b.clients.Online([]byte(s.Group)) && len(b.clients.Subscriptions(s.Group)) == 0 {
		return protocol.Errorf(protocol.IllegalOperation, "deletion refused: consumer group %s has a member that chooses its own queues, "+
			"as with assign(), so it may read topic %s; stop it first (see quorate group members)", s.Group, s.Topic)
	}
	return nil
}

// applyOffsetDeletion carries out the record that ends at a CommitLog offset. One that is complete leaves later offsets alone.
func (b deletions) applyOffsetDeletion(ctx context.Context, s deletion.Subscription, end int64) error {
	if b.groups.SubscriptionDeletedAt(s.Group, s.Topic) >= end {
		return nil
	}
	if err := b.popping.RemoveSubscription(ctx, s.Group, s.Topic, end); err != nil {
		return err
	}
	if err := b.offsets.Persist(); err != nil {
		return err
	}
	return b.groups.MarkSubscriptionDeleted(s.Group, s.Topic, end)
}

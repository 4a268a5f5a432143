package mirror

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/internal/operation"
	"github.com/quorate/quorate/protocol"
)

// A target that an operator has promoted has missed the last rounds of its cut-over. Its late messages may therefore belong to
// queues, consumer groups and offsets that it does not know.

// clockMargin covers the difference between the clocks of two masters of the source.
const clockMargin = time.Minute

// firstLate returns the offset of the source's first message that the target may lack.
func (m *move) firstLate(ctx context.Context, key queueKey, b protocol.TopicOffset) (int64, error) {
	last, err := m.to.end(ctx, key)
	if err != nil || !m.resumed || last.End <= b.MinOffset {
		return last.End, err
	}
	if last.End <= b.MaxOffset {
		p, err := m.from.pull(ctx, key, last.End-1, 1, 0)
		if err != nil || len(p.records) > 0 && wasCopied(&p.records[0], last, m.status.RoundTime) {
			return last.End, err
		}
	}
	operation.Warnf(ctx, "queue %s of %s has diverged from its copy, so some of its messages may be delivered twice", key, m.name)
	// A message that has taken the offset of a copied one was stored after all of those.
	first, err := m.from.admin.OffsetAt(ctx, m.from.master(), protocol.MessageQueue{Topic: key.topic, QueueID: key.id}, max(last.StoredAt-clockMargin.Milliseconds(), 0))
	return min(first, last.End), err
}

// prepareTopic makes the late messages of a topic readable at the target.
func (m *move) prepareTopic(ctx context.Context, name string, source catalog) error {
	want, exists := source.topics[name]
	have, err := m.to.admin.TopicConfig(ctx, m.to.master(), name)
	switch {
	case admin.Is(err, protocol.TopicNotExist) && exists: // such as the first retry of a POP group
		want.Attributes = signed(want.Attributes, nil)
		err = m.to.admin.PutTopics(ctx, m.to.master(), []protocol.TopicConfig{want})
	case err == nil && have.ReadQueueNums < want.ReadQueueNums:
		have.ReadQueueNums, have.Attributes = want.ReadQueueNums, map[string]string{} // the request lists changes of attributes
		err = m.to.admin.PutTopics(ctx, m.to.master(), []protocol.TopicConfig{have})
	}
	if err == nil && m.resumed && !m.seeded[name] {
		err = m.seedOffsets(ctx, name)
		m.seeded[name] = err == nil
	}
	return err
}

// seedOffsets gives the target the consumer groups and offsets of a topic that only the source has. Without an offset, a group
// would start after the forwarded messages.
func (m *move) seedOffsets(ctx context.Context, topic string) error {
	var r round
	_, readErr := m.readOffsets(ctx, &r)
	have, haveErr := m.to.allOffsets(ctx)
	groups, err := m.from.admin.UserGroupTable(ctx, m.from.master())
	if err := cmp.Or(readErr, haveErr, err); err != nil {
		return err
	}
	if len(r.problems) > 0 {
		return errors.New(r.problems[0])
	}
	if err := m.restoreGroups(ctx, groups.SubscriptionGroupTable); err != nil {
		return err
	}
	copies, err := m.to.admin.UserGroupTable(ctx, m.to.master())
	for key, offset := range r.offsets {
		g, exists := groups.SubscriptionGroupTable[key.group]
		if _, found := have[key]; found || !exists || key.topic != topic || err != nil {
			continue
		}
		if _, found := copies.SubscriptionGroupTable[key.group]; !found {
			g.Attributes = signed(g.Attributes, nil)
			err = m.to.admin.PutGroup(ctx, m.to.master(), g)
		}
		if err == nil {
			err = m.seedOffset(ctx, key, offset)
		}
	}
	return err
}

// seedOffset stays within the copy, because forwarded messages get other offsets.
func (m *move) seedOffset(ctx context.Context, key offsetKey, offset int64) error {
	last, err := m.to.end(ctx, key.queueKey)
	if err != nil {
		return err
	}
	req := &protocol.UpdateConsumerOffsetRequest{ConsumerGroup: key.group, Topic: key.topic, QueueID: key.id, CommitOffset: min(offset, last.End)}
	return m.to.call(ctx, m.to.master(), req, nil, nil, nil)
}

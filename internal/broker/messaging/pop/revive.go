package pop

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/broker/backup/archive"
	"github.com/quorate/quorate/internal/broker/core/limit"
	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/parked"
	"github.com/quorate/quorate/internal/broker/core/staged"
	"github.com/quorate/quorate/internal/broker/core/tombstone"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/store"
)

// runRevival copies messages to the retry topic when their invisible time ends.
func (s *state) runRevival(ctx context.Context) {
	for ctx.Err() == nil {
		c, offsets, wait := s.nextDue()
		if c == nil {
			pause(ctx, wait, s.sooner)
			continue
		}
		var failed error
		for _, offset := range offsets {
			if err := s.revive(ctx, c, offset); err != nil {
				failed = err
			}
		}
		s.Flush()
		if failed != nil {
			staged.Warn(ctx, s.Logger, "cannot redeliver an unacknowledged POP message; retrying", failed)
			s.mu.Lock()
			s.postpone(c, nowMillis()+upkeepPeriod.Milliseconds())
			s.mu.Unlock()
		}
		if failed != nil && !errors.Is(failed, archive.ErrUnavailable) { // the bucket does not hold up local messages
			pause(ctx, importPoll, nil)
		}
	}
}

// nextDue returns an expired checkpoint and its pending messages, or else how long to wait.
func (s *state) nextDue() (*checkpoint, []int64, time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := nowMillis()
	s.wakeAt = now + lifecycle.UntilPoll(upkeepPeriod).Milliseconds() + 1 // also bounds the effect of a clock step
	for len(s.expiry) > 0 {
		c := s.expiry[0]
		if c.due >= now { // popTime is rounded down, so the last millisecond must pass
			s.wakeAt = min(s.wakeAt, c.due+1)
			break
		}
		if !s.inWheel(c.PopTime, c.invisible) && c.logEnd <= s.Store.Confirmed().Load() {
			return c, c.offsets(), 0
		}
		s.postpone(c, now+importPoll.Milliseconds())
	}
	return nil, nil, time.Duration(s.wakeAt-now) * time.Millisecond
}

var errHidden = errors.New("the message is hidden")

// revive retries one message, or reports why that will never be possible.
func (s *state) revive(ctx context.Context, c *checkpoint, offset int64) error {
	source := logread.Source{Topic: c.queue.Topic, QueueID: c.queue.ID, Offset: offset}
	_, high, err := s.Store.ReadQueueBounds(source.Topic, source.QueueID)
	if err != nil {
		return err
	}
	if offset < high { // otherwise the topic was deleted
		purge, _ := s.Topics.Hiding(source.Topic)
		switch err := s.retry(c, source); {
		case errors.Is(err, errHidden), errors.Is(err, store.ErrRecordExpired) && c.storedAt < purge.Offset:
		case errors.Is(err, store.ErrRecordExpired):
			s.Parked.Report(1, fmt.Sprintf("retention deleted message %s before group %s acknowledged it", source, c.queue.Group), err)
		case parked.Permanent(err):
			if err := s.park(ctx, source, err); err != nil {
				return err
			}
		default:
			return err
		}
	}
	return s.Locked(func() error {
		s.owe(c.ack(offset))
		return s.payOwed()
	})
}

func (s *state) park(ctx context.Context, source logread.Source, cause error) error {
	var entry [1]store.QueueEntry
	if _, err := s.Archive.Store.QueueEntries(source.Topic, source.QueueID, source.Offset, entry[:]); err != nil {
		return err
	}
	_, err := s.Parked.Park(ctx, source, entry[0], cause)
	return err
}

// retry appends the copy and then the ack of the original, with no other POP record between them. If the log ends between
// the two, finishRevival finds the copy's stamp.
func (s *state) retry(c *checkpoint, source logread.Source) error {
	if err := s.Archive.Stalled(source.Topic, source.QueueID, source.Offset); err != nil {
		return err
	}
	stored, release, err := logread.ReadAt(s.Archive.Store, source)
	if err != nil {
		return err
	}
	defer release()
	if s.Archive.Hides(&stored) {
		return errHidden
	}
	m, err := s.retryMessage(c, &stored)
	if err != nil {
		return err
	}
	// The record of a deletion names the retry topics that exist when it is appended. A later one would outlive its topic.
	if err := s.Topics.Tombstones().Check(source.Topic); errors.Is(err, tombstone.ErrPending) {
		return err
	}
	if _, err := s.Topics.Ensure(topic.Config{Name: m.Topic, ReadQueues: 1, WriteQueues: 1, Perm: topic.PermRead | topic.PermWrite}); err != nil {
		return err
	}
	return s.Locked(func() error {
		if c.mask(source.Offset) == 0 {
			return nil
		}
		if names := RetryTopics(c.queue.Group, c.queue.Topic); slices.Contains(names[:], m.Topic) {
			if _, err := s.open(queueKey{m.Topic, c.queue.Group, m.QueueID}, false); err != nil {
				return err
			}
		}
		if err := s.payOwed(); err != nil {
			return err
		}
		if !c.suspend {
			m.ReconsumeTimes++
		}
		if _, err := s.Stage(&m); err != nil {
			return err
		}
		s.countsOf(c.queue.queueKey).Retries++
		s.owe(c.ack(source.Offset))
		return s.payOwed()
	})
}

func (s *state) retryMessage(c *checkpoint, stored *message.Record) (message.Message, error) {
	m, names := stored.Message(), RetryTopics(c.queue.Group, c.queue.Topic)
	m.Topic, m.QueueID, m.BornHost, m.StoreHost, m.Rewrite = names[0], 0, s.Host, s.Host, true
	if s.config.Load().RetryTopicV2 || strings.Contains(c.queue.Topic, "+") { // handles take a name with a plus, which an LMQ may have, for V2
		m.Topic = names[1]
	}
	p := slices.Clone(m.Properties).Set(propertyRevived, stamp(c, stored.QueueOffset)).Set(propertyOriginGroup, c.queue.Group)
	if !isRetry(c.queue.Topic) || !p.Has(propertyFirstPop) {
		p = p.Set(propertyFirstPop, strconv.FormatInt(c.PopTime, 10))
	}
	if len(p) > message.PropertiesBytesMax {
		p = p.Without(propertyOriginGroup, propertyFirstPop)
	}
	m.Properties = p
	s.redirect(c, stored, &m)
	size, err := message.RecordSize(&m)
	if err == nil && size > limit.RecordBytes {
		err = fmt.Errorf("record of %d bytes does not fit into a 16 MiB frame", size)
	}
	if err = errors.Join(err, topic.CheckExisting(m.Topic)); err != nil {
		return m, fmt.Errorf("%w: %w", store.ErrMessageIllegal, err)
	}
	return m, nil
}

// stamp is the handle of the delivery that a retry replaces, without the broker's name.
func stamp(c *checkpoint, offset int64) string {
	return handle{batchID: c.batchID}.format(c.queue.queueKey, "-", offset)
}

// finishRevival settles a message whose copy is the last record of the retry topic.
func (s *state) finishRevival(q *queue) error {
	for _, name := range RetryTopics(q.Group, q.Topic) {
		low, high := s.Store.QueueBounds(name, 0)
		if high <= low || q.inflight == 0 {
			continue
		}
		stored, release, err := logread.ReadAt(s.Store, logread.Source{Topic: name, Offset: high - 1})
		if errors.Is(err, store.ErrRecordExpired) || errors.Is(err, logread.ErrDamaged) {
			continue // the copy is unusable, so the original is still needed
		}
		if err != nil {
			return err
		}
		text, ours := strings.Clone(stored.Properties.Get(propertyRevived)), belongsTo(&stored, q.Group)
		release()
		h, err := parseHandle(text)
		c := q.checkpoints[h.batchID]
		if err != nil || c == nil || !ours {
			continue
		}
		for _, offset := range c.offsets() {
			if stamp(c, offset) == text {
				s.owe(c.ack(offset))
			}
		}
	}
	return nil
}

// belongsTo separates the retries of groups whose V1 retry topics have the same name, such as a_b on c and a on b_c.
func belongsTo(retry *message.Record, group string) bool {
	origin, ok := retry.Properties.Lookup(propertyOriginGroup)
	return !ok || string(origin) == group
}

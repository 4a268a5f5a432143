// Package unread finds the messages in a part of the CommitLog that some consumer has yet to read. Retention keeps their unexpired
// files, and the broker warns before they fill the disk or expire as dead letters.
//
// It decides from replicated state alone, so a replica comes to the same result as its master once it has copied the offsets.
package unread

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/consumer/offset"
	"github.com/quorate/quorate/internal/broker/messaging/lite"
	"github.com/quorate/quorate/internal/broker/messaging/pop"
	"github.com/quorate/quorate/internal/broker/messaging/visible"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/store"
	"github.com/quorate/quorate/internal/store/consumequeue"
)

// Finder is safe for concurrent use.
type Finder struct {
	Store   *store.Store
	Archive *visible.Store
	Topics  *topic.Table
	Groups  *group.Table
	Offsets pop.Lag
	Light   *lite.Engine
	// Replica reports whether topics may be missing from Topics, because they are not copied yet.
	Replica func() bool
	// ChoosesQueues reports whether a consumer group is online and may read only some queues of a topic, as with assign().
	ChoosesQueues func(group string) bool

	FullReplicas FullReplicas

	mu sync.Mutex
	// needless has, for a queue without consumers, the part of the CommitLog in which it has only messages that need none.
	needless map[consumequeue.Key]Range
}

// Range is a part of the CommitLog. To is the end of a file.
type Range struct{ From, To int64 }

// search is the state of one call.
type search struct {
	*Finder
	Range

	exact bool
	found map[reader]int64
}

// Exactly returns the backlogs in a range, the largest first. It may read the records of a topic that has no consumer group.
func (f *Finder) Exactly(ctx context.Context, r Range) (Backlogs, error) {
	return f.find(ctx, r, true)
}

// Roughly is Exactly for reports. It reads at most one record of each queue, and takes the others to be of the same kind.
func (f *Finder) Roughly(ctx context.Context, r Range) (Backlogs, error) {
	return f.find(ctx, r, false)
}

// DeadLetters is Roughly for the dead-letter topics alone.
func (f *Finder) DeadLetters(ctx context.Context, r Range) (Backlogs, error) {
	s := search{f, r, false, map[reader]int64{}}
	err := s.topics(ctx, f.Store.TopicsWithPrefix(names.DeadLetterPrefix))
	return s.backlogs(), err
}

func (f *Finder) find(ctx context.Context, r Range, exact bool) (Backlogs, error) {
	s := search{f, r, exact, map[reader]int64{}}
	if err := s.topics(ctx, f.Store.Topics()); err != nil {
		return nil, err
	}
	if err := s.lmqs(ctx); err != nil {
		return nil, fmt.Errorf("LMQs: %w", err)
	}
	return s.backlogs(), nil
}

func (s *search) backlogs() (all Backlogs) {
	for r, n := range s.found {
		if n > 0 {
			all = append(all, Backlog{r.topic, r.group, r.client, n})
		}
	}
	slices.SortFunc(all, func(a, b Backlog) int {
		return cmp.Or(cmp.Compare(b.Messages, a.Messages), cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Client, b.Client))
	})
	return all
}

// topics leaves out deleted topics, archived messages, and the broker's own topics. Those hold traces and replies, or state that its
// owner either carries forward or reports as pending.
func (s *search) topics(ctx context.Context, queues map[string][]int32) error {
	for name, ids := range queues {
		c := s.Topics.Get(name)
		if c == nil && !s.Replica() || s.Topics.System(name) || names.Is(name, names.System) || s.Archive.Has(name, s.To) {
			continue
		}
		readers, lite := s.Offsets.Readers(name), c != nil && c.Lite()
		for _, id := range ids {
			if c != nil && id >= max(c.ReadQueues, c.WriteQueues) { // an operator has confirmed that its messages are hidden
				continue
			}
			if err := cmp.Or(context.Cause(ctx), s.queue(ctx, name, id, readers, lite)); err != nil {
				return fmt.Errorf("topic %s queue %d: %w", name, id, err)
			}
		}
	}
	return nil
}

func (s *search) queue(ctx context.Context, name string, id int32, readers []offset.Reader, lite bool) error {
	positions, passed := s.positions(readers, id)
	if len(positions) > 0 {
		return s.add(name, id, positions)
	}
	if lite { // its messages are read as lite topics
		return nil
	}
	first, end, err := s.span(name, id, passed)
	if err != nil || first >= end {
		return err
	}
	if strings.HasPrefix(name, names.DeadLetterPrefix) {
		s.found[reader{topic: name}] += s.Offsets.NotResent(name, id, first, end)
		return nil
	}
	if first, err = s.firstNeeded(ctx, consumequeue.Key{Topic: name, ID: id}, first, end); err == nil {
		s.found[reader{topic: name}] += end - first
	}
	return err
}

// add counts the messages of the range that follow each position.
func (s *search) add(name string, id int32, positions map[reader]int64) error {
	first, end, err := s.span(name, id, slices.Min(slices.Collect(maps.Values(positions))))
	for r, next := range positions {
		r.topic = names.Summary(r.topic)
		s.found[r] += max(end-max(next, first), 0)
	}
	return err
}

// span returns the offsets of a queue's messages in the range, from next and its first visible message on. It reads no file for a queue that is consumed to its end.
func (s *search) span(name string, id int32, next int64) (first, end int64, err error) {
	low, high, err := s.Store.ReadQueueBounds(name, id)
	if first = max(low, next); err != nil || first >= high {
		return 0, 0, err
	}
	if end, err = s.Store.QueueFrom(name, id, s.To); err != nil || end <= first {
		return 0, 0, err
	}
	first = max(first, s.Archive.HiddenEnd(name, id))
	if from := max(s.From, s.Store.Begin()); from > 0 { // the queue's start follows the log's only after a run of retention
		low, err = s.Store.QueueFrom(name, id, from)
	}
	if first = min(max(first, low), end); err != nil || !s.Archive.Mixes(name) {
		return first, end, err
	}
	first, err = s.firstVisible(name, id, first, end)
	return first, end, err
}

// lmqs adds the backlogs of LMQs and lite topics, under the names of names.Summary.
func (s *search) lmqs(ctx context.Context) error {
	pulled := map[string]bool{}
	for _, r := range s.Offsets.ReadersOfLMQs() {
		if len(r.Pullers) == 0 || !s.Light.Serves(r.Topic) || !s.exists(r.Group) {
			continue
		}
		switch commits, err := s.commitsInIndex(r); {
		case err != nil:
			return err
		case commits:
			continue
		}
		pulled[r.Topic] = true
		if positions, _ := s.positions([]offset.Reader{r}, 0); len(positions) > 0 && !s.archivedLMQ(r.Topic) {
			if err := s.add(r.Topic, 0, positions); err != nil {
				return err
			}
		}
	}
	var failed error
	err := s.Light.EachBacklogBefore(ctx, s.To, func(queue, consumers string, next int64) {
		if (consumers != "" || !pulled[queue]) && !group.BuiltIn(consumers) && !s.archivedLMQ(queue) {
			failed = cmp.Or(failed, s.add(queue, 0, map[reader]int64{{topic: queue, group: consumers}: next}))
		}
	})
	return cmp.Or(err, failed)
}

// commitsInIndex reports whether the reader of an LMQ has a committed offset, which supersedes its pulls.
func (f *Finder) commitsInIndex(r offset.Reader) (bool, error) {
	if len(r.Pullers) == 0 || r.Pullers[0].Client != "" || !f.Light.Serves(r.Topic) {
		return false, nil
	}
	committed, err := f.Light.Committed(r.Group, r.Topic)
	return committed >= 0, err
}

// ForgetCommittedLMQs makes room for the readers of LMQs that commit nothing, because the offset table records only so many.
func (f *Finder) ForgetCommittedLMQs() error {
	for _, r := range f.Offsets.ReadersOfLMQs() {
		switch commits, err := f.commitsInIndex(r); {
		case err != nil:
			return err
		case commits:
			f.Offsets.ForgetPulls(r.Group, r.Topic)
		}
	}
	return nil
}

// archivedLMQ does not know the parent topics of a plain LMQ, which may have a shorter retention in the archive.
func (s *search) archivedLMQ(queue string) bool {
	parent, _, _ := names.SplitLiteQueue(queue)
	if parent != "" {
		return s.Archive.Has(parent, s.To)
	}
	return s.Archive.HasFile(s.To)
}

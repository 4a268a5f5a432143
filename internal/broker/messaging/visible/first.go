package visible

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/observe/ratelog"
	"github.com/quorate/quorate/internal/store"
	"github.com/quorate/quorate/internal/store/consumequeue"
)

const (
	// A maximum age moves a busy queue's start all the time. Reports accept one that is this old, and reads do not rely on it.
	localStaleness    = time.Second
	archivedStaleness = time.Minute
	// retryPause separates the attempts to search the archive.
	retryPause = 2 * time.Second
)

// found is the result of a search for a queue's first visible message.
type found struct {
	start  hiding.Start // for which it was made
	offset int64        // all before it is hidden or expired
	until  int64        // the last Start.Cutoff that needs no new search
}

// holdsFor reports whether the messages before f.offset are hidden by another start too.
func (f found) holdsFor(start hiding.Start) bool {
	return f.start.Purge == start.Purge && f.start.Cutoff <= start.Cutoff
}

// firsts remembers the searches of the queues that were read. It has no LMQs, of which there can be millions.
type firsts struct {
	due lifecycle.Signal

	mu      sync.Mutex
	byTopic map[string]map[int32]found
	wanted  map[consumequeue.Key]bool // the queues for which the archive must be searched
}

func (c *firsts) lookUp(key consumequeue.Key, start hiding.Start) (f found, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f, known = c.byTopic[key.Topic][key.ID]; !known || !f.holdsFor(start) {
		return found{}, false
	}
	return f, true
}

func (c *firsts) remember(key consumequeue.Key, f found) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byTopic == nil {
		c.byTopic = map[string]map[int32]found{}
	}
	queues := c.byTopic[key.Topic]
	if queues == nil {
		queues = map[int32]found{}
		c.byTopic[key.Topic] = queues
	}
	if other := queues[key.ID]; other.holdsFor(f.start) { // a search of the archive may have ended meanwhile
		f.offset = max(f.offset, other.offset)
	}
	queues[key.ID] = f
}

func (c *firsts) want(key consumequeue.Key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.wanted == nil {
		c.wanted = map[consumequeue.Key]bool{}
	}
	c.wanted[key] = true
	c.due.Raise()
}

func (c *firsts) takeWanted() (wanted map[consumequeue.Key]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wanted, c.wanted = c.wanted, nil
	return wanted
}

// ForgetTopic follows the deletion of a topic.
func (s *Store) ForgetTopic(name string) {
	s.firsts.mu.Lock()
	defer s.firsts.mu.Unlock()
	delete(s.firsts.byTopic, name)
}

// Truncate calls next, which truncates the CommitLog. Other messages may then get the offsets of hidden ones.
func (s *Store) Truncate(at int64, next func(int64) error) error {
	err := next(at)
	s.firsts.mu.Lock()
	defer s.firsts.mu.Unlock()
	s.firsts.byTopic = nil
	return err
}

// first returns HiddenEnd, and the queue's end. The caller has seen that the messages before hiddenEnd are hidden.
func (s *Store) first(key consumequeue.Key, start hiding.Start, hiddenEnd int64) (first, end int64) {
	low, end := s.Store.QueueBounds(key.Topic, key.ID)
	if low >= end {
		return low, end
	}
	f, known := s.firsts.lookUp(key, start)
	if !known || f.until < start.Cutoff || f.offset < hiddenEnd {
		f = s.searchLocally(key, start, max(f.offset, hiddenEnd, low), end)
	}
	return max(f.offset, low), end
}

// searchLocally searches the offsets from from to end. Where that fails, or only the archive can tell, it leaves the search to Search.
func (s *Store) searchLocally(key consumequeue.Key, start hiding.Start, from, end int64) found {
	local, f, settled := s.Store.Store, found{start, from, start.Cutoff + localStaleness.Milliseconds()}, true
	if from < end {
		here := start
		if start.End <= local.Begin() {
			here.Purge = hiding.Purge{}
		}
		offset, err := search(local, key, here)
		low, _ := local.QueueBounds(key.Topic, key.ID)
		if settled = err == nil && (offset > low || from >= low || start.Offset > local.Begin()); settled {
			f.offset = max(from, offset)
		} else {
			f.until = start.Cutoff + archivedStaleness.Milliseconds()
		}
	}
	if settled && start.Cutoff > 0 {
		stored, _ := local.StoreTime(key.Topic, key.ID, f.offset) // -1 after an error, which only brings the next search forward
		f.until = max(f.until, stored)
	}
	if !names.IsLMQ(key.Topic) {
		s.firsts.remember(key, f)
		if !settled {
			s.firsts.want(key)
		}
	}
	return f
}

// queues is the local store, or that with the archive. QueueFrom always searches the local one.
type queues interface {
	Begin() int64
	QueueFrom(topic string, queueID int32, physical int64) (int64, error)
	OffsetByTime(topic string, queueID int32, timestamp int64, upper bool) (int64, error)
	QueueEntries(topic string, queueID int32, offset int64, into []store.QueueEntry) (int, error)
}

// search returns a queue's first visible offset, or a lower one. It relies on store times that do not fall within a queue.
func search(q queues, key consumequeue.Key, start hiding.Start) (first int64, err error) {
	if start.Offset > q.Begin() {
		if first, err = q.QueueFrom(key.Topic, key.ID, start.Offset); err != nil {
			return 0, err
		}
	}
	// The Millis of a full purge is its own time, which leads to its place once that is archived.
	if start.Millis > 0 && (start.End > start.Offset || start.Offset <= q.Begin()) {
		purged, err := purgedByTime(q, key, start.Purge)
		if err != nil {
			return 0, err
		}
		first = max(first, purged)
	}
	if start.Cutoff == 0 {
		return first, nil
	}
	aged, err := q.OffsetByTime(key.Topic, key.ID, start.Cutoff, false)
	return max(first, aged), err
}

// purgedByTime returns the offset after the messages that p.Millis hides, or a lower one. A mirror stores old messages after p.End too.
func purgedByTime(q queues, key consumequeue.Key, p hiding.Purge) (int64, error) {
	offset, err := q.OffsetByTime(key.Topic, key.ID, p.Millis, false)
	if err != nil || offset == 0 {
		return 0, err
	}
	var last [1]store.QueueEntry
	switch _, err := q.QueueEntries(key.Topic, key.ID, offset-1, last[:]); {
	case err != nil || last[0].PhysicalOffset < p.End:
		return offset, err
	case p.End > q.Begin():
		return q.QueueFrom(key.Topic, key.ID, p.End)
	}
	return 0, nil
}

// Search finds the first visible messages that are archived, until ctx ends.
func (s *Store) Search(ctx context.Context) error {
	failures := ratelog.Fault(s.logger, slog.LevelWarn, "cannot find the first visible message of a queue; its lag is too high until a retry succeeds",
		"the first visible messages of queues are known again")
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.firsts.due:
		}
		var failed error
		for key := range s.firsts.takeWanted() {
			if ctx.Err() != nil {
				break
			}
			if err := s.searchArchive(key); err != nil {
				failed = err
				s.firsts.want(key)
			}
		}
		if failures.Report(ctx, failed); failed != nil {
			lifecycle.Sleep(ctx, retryPause)
		}
	}
}

func (s *Store) searchArchive(key consumequeue.Key) error {
	start := s.certain(s.start(key.Topic))
	offset, err := search(s.Store, key, start)
	if err == nil {
		s.firsts.remember(key, found{start, offset, start.Cutoff + archivedStaleness.Milliseconds()})
	}
	return err
}

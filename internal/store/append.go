package store

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/store/commitlog"
	"github.com/quorate/quorate/internal/store/consumequeue"
	"github.com/quorate/quorate/internal/store/lmq"
)

// Appended is where an append landed. For a batch: the first record's offsets and Count records.
type Appended struct {
	Begin, End     int64 // physical offsets, end exclusive
	QueueOffset    int64
	StoreTimestamp int64
	Count          int
	RecordOffsets  []int64 // physical offset of each record of a batch; nil for a single message
}

// Append assigns offsets under the append lock and copies m into the log. allowed is called under that lock before a byte
// is taken; its error is returned as it is. Append does not wait for any flush, and has the bytes written out soon. It does
// not allocate.
func (s *Store) Append(m *message.Message, allowed func() error) (Appended, error) {
	at, err := s.Stage(m, allowed)
	if err == nil {
		s.log.Kick(false)
	}
	return at, err
}

// Stage is Append without having the bytes written out: the caller calls Kick once it has no more to append at hand.
func (s *Store) Stage(m *message.Message, allowed func() error) (Appended, error) {
	if err := s.admit(m.Topic); err != nil && (!errors.Is(err, ErrDiskFull) || !s.freesDisk(m)) {
		return Appended{}, err
	}
	var at commitlog.Appended
	var err error
	if lmq.Concerns(m.Topic, m.Properties) {
		at, err = s.appendLight([]message.Message{*m}, func(ms []message.Message) (commitlog.Appended, error) {
			return s.log.Append(&ms[0], allowed, s.counter(m.Topic, m.QueueID))
		})
	} else {
		at, err = s.log.Append(m, allowed, s.counter(m.Topic, m.QueueID))
	}
	if err != nil {
		return Appended{}, appendError(err)
	}
	s.appendedBytes.Add(uint64(at.End - at.Begin))
	return Appended{Begin: at.Begin, End: at.End, QueueOffset: at.QueueOffset, StoreTimestamp: at.StoreTimestamp, Count: 1}, nil
}

// AppendBatch appends all messages of one (topic, queue) contiguously, all or none.
func (s *Store) AppendBatch(ms []message.Message, allowed func() error) (Appended, error) {
	if len(ms) == 0 {
		return Appended{}, fmt.Errorf("%w: empty batch", ErrMessageIllegal)
	}
	if err := s.admit(ms[0].Topic); err != nil {
		return Appended{}, err
	}
	offsets := make([]int64, 0, len(ms))
	write := func(ms []message.Message) (at commitlog.Appended, err error) {
		at, offsets, err = s.log.AppendBatch(ms, allowed, s.counter(ms[0].Topic, ms[0].QueueID), offsets)
		return at, err
	}
	var at commitlog.Appended
	var err error
	if concernsLight(ms) {
		at, err = s.appendLight(ms, write)
	} else {
		at, err = write(ms)
	}
	if err != nil {
		return Appended{}, appendError(err)
	}
	s.log.Kick(false)
	s.appendedBytes.Add(uint64(at.End - at.Begin))
	return Appended{
		Begin: at.Begin, End: at.End, QueueOffset: at.QueueOffset, StoreTimestamp: at.StoreTimestamp, Count: at.Count,
		RecordOffsets: offsets,
	}, nil
}

// counter returns what a queue's next record gets. While the clock is behind the log that was found at the start, a queue
// is asked once for its last store time, so that times stay in order.
func (s *Store) counter(topic string, queueID int32) *commitlog.QueueCounter {
	q := s.counters.of(topic, queueID)
	if s.clockBehind && q.Last() == 0 && q.Next() > 0 {
		last, _ := s.StoreTime(topic, queueID, q.Next()-1) // -1 if that record is unreadable, which must not block appends
		q.SetLast(max(last, 0))
	}
	return q
}

// WriteOut is commitlog.Log.WriteOut.
func (s *Store) WriteOut() { s.log.WriteOut() }

// WriteStaged is Kick for a background task. The task writes its batch itself if it can, so that it does not run ahead of the disk.
func (s *Store) WriteStaged() {
	s.log.WriteOut()
	s.log.Kick(false)
}

// Kick has what was staged written out (commitlog.Log.Kick): inline saves a lone request the hop to another goroutine.
func (s *Store) Kick(inline bool) { s.log.Kick(inline) }

// freesDisk reports whether a record may use the space above diskSpaceWarningLevelRatio. While unread messages hold the disk, that
// includes what their consumption writes: POP state, queue locks, retries, and the deliveries of delays and transactions.
func (s *Store) freesDisk(m *message.Message) bool {
	return m.Relocation || m.Rewrite && m.StoredAt == 0 && s.draining.Load()
}

// admit checks what can be checked without the append lock.
func (s *Store) admit(topic string) error {
	if !validName(topic) {
		return fmt.Errorf("%w: topic %q is not a valid directory name", ErrMessageIllegal, topic)
	}
	return s.refusal()
}

// refusal is why nothing is appended now, or nil.
func (s *Store) refusal() error {
	if err := s.failed.Load(); err != nil {
		return *err
	}
	if err := s.diskFull.Load(); err != nil {
		return *err
	}
	return nil
}

// nameBytesMax is what a file system takes for one name.
const nameBytesMax = 255

// validName tells whether a topic can be a directory of its own.
func validName(topic string) bool {
	return topic != "" && topic != "." && topic != ".." && len(topic) <= nameBytesMax &&
		strings.IndexByte(topic, '/') < 0 && strings.IndexByte(topic, 0) < 0
}

// causes maps errors of the log to the store's; their text stays.
var causes = []struct {
	cause error
	is    []error
}{
	{commitlog.ErrDiskFull, []error{ErrNotWritable, ErrDiskFull}},
	{commitlog.ErrBusy, []error{ErrNotWritable, ErrBusy}},
	{lmq.ErrBehind, []error{ErrNotWritable, ErrBusy}},
	{lmq.ErrCorrupt, []error{ErrNotWritable, ErrBusy}},
	{commitlog.ErrWriteFailed, []error{ErrNotWritable}},
	{commitlog.ErrClosed, []error{ErrNotWritable}},
	{commitlog.ErrTooLarge, []error{ErrMessageIllegal}},
	{message.ErrPropertiesTooLong, []error{ErrPropertiesTooLong}},
	{message.ErrTopicIllegal, []error{ErrMessageIllegal}},
	{message.ErrBodyTooLong, []error{ErrMessageIllegal}},
}

func appendError(err error) error {
	for _, c := range causes {
		if errors.Is(err, c.cause) {
			return &refusedError{is: c.is, err: err}
		}
	}
	return err
}

// refusedError is an error of the log that is also one of the store's.
type refusedError struct {
	is  []error
	err error
}

func (e *refusedError) Error() string { return e.err.Error() }

func (e *refusedError) Unwrap() []error { return append([]error{e.err}, e.is...) }

// counters are the next offsets of all queues, for appends. Safe for concurrent use.
//
// A topic's counters start at the ends of its queues when the topic is first used, so a start or a promotion does no work for idle
// topics. That is correct because each record that awaits dispatch was appended through its counter, or counted with raise.
type counters struct {
	queues *consumequeue.Table

	mu     sync.RWMutex
	topics map[string]*topicCounters
}

type topicCounters struct {
	dense  []*commitlog.QueueCounter // by queue id
	sparse map[int32]*commitlog.QueueCounter
}

// transactionPrefix begins the topics of prepared messages, whose store times decide when their producer is asked.
const transactionPrefix = names.TransactionPrefix

// denseIDs bounds what one absurd queue id may cost.
const denseIDs = 4096

func (t *topicCounters) get(id int32) *commitlog.QueueCounter {
	if id >= 0 && int(id) < len(t.dense) {
		return t.dense[id]
	}
	return t.sparse[id]
}

// of returns the counter of a queue. It allocates only for a queue that it did not know.
func (c *counters) of(topic string, id int32) *commitlog.QueueCounter {
	c.mu.RLock()
	var q *commitlog.QueueCounter
	if t := c.topics[topic]; t != nil {
		q = t.get(id)
	}
	c.mu.RUnlock()
	if q == nil {
		q = c.add(topic, id)
	}
	return q
}

func (c *counters) add(topic string, id int32) *commitlog.QueueCounter {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.topics[topic]
	if t == nil {
		t = c.start(topic)
		c.queues.EachOf(topic, func(q *consumequeue.Queue) {
			_, end := q.Bounds()
			t.ensure(topic, q.ID()).Set(end)
		})
	}
	return t.ensure(topic, id)
}

// start gives a topic counters that all stand at 0. c.mu is held.
func (c *counters) start(topic string) *topicCounters {
	if c.topics == nil {
		c.topics = map[string]*topicCounters{}
	}
	t := &topicCounters{sparse: map[int32]*commitlog.QueueCounter{}}
	c.topics[strings.Clone(topic)] = t
	return t
}

func (t *topicCounters) ensure(topic string, id int32) *commitlog.QueueCounter {
	if q := t.get(id); q != nil {
		return q
	}
	q := &commitlog.QueueCounter{}
	if topic == scheduleTopic || strings.HasPrefix(topic, transactionPrefix) {
		q.FollowClock()
	}
	if id < 0 || id >= denseIDs {
		t.sparse[id] = q
		return q
	}
	if n := int(id) + 1; n > len(t.dense) {
		t.dense = append(t.dense, make([]*commitlog.QueueCounter, n-len(t.dense))...)
	}
	t.dense[id] = q
	return q
}

// raise makes a counter stand at next at least. Nothing appends meanwhile.
func (c *counters) raise(topic []byte, id int32, next int64) {
	c.mu.RLock()
	var q *commitlog.QueueCounter
	if t := c.topics[string(topic)]; t != nil {
		q = t.get(id)
	}
	c.mu.RUnlock()
	if q == nil {
		q = c.add(string(topic), id)
	}
	if q.Next() < next {
		q.Set(next)
	}
}

// forget makes a topic's queues begin at 0, even while their deletion is in progress.
func (c *counters) forget(topic string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.start(topic)
}

// reset makes every counter start again at the end of its queue.
func (c *counters) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.topics = nil
}

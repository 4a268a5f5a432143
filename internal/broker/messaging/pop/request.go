package pop

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker/backup/archive"
	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/filter"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/store"
	"github.com/quorate/quorate/internal/store/lmq"
)

const (
	attemptBytesMax = 255
	// responseBytesMax bounds the messages of a response, unless it has only one.
	responseBytesMax = 4 << 20
	// readsMax bounds the reads of one queue in one attempt while a filter rejects everything.
	readsMax = 64
)

// request is what pop, peek and notification have in common.
type request struct {
	subscription
	pollKind

	attempt string
	filter  *filter.Filter

	queues  []queueKey // of the topic, from a random one on
	retries []queueKey // of the retry topics
	absent  []queueKey // retry queues that have had no message yet
	retryAt int64

	byPriority bool // queues are sorted from the highest priority down
}

func errNoTopic(name string) error {
	return protocol.Errorf(protocol.TopicNotExist, "topic %.255q does not exist, apply first please%s", name, names.LMQAdvice(name))
}

func isTrue(b *bool) bool { return b != nil && *b }

// prepare validates a request and compiles its filter.
func (s *shared) prepare(r *request, expressionType string) (err error) {
	if len(r.group) > group.NameBytesMax {
		return protocol.Errorf(protocol.SubscriptionGroupNotExist, "consumer group name exceeds %d bytes", group.NameBytesMax)
	}
	if len(r.attempt) > attemptBytesMax {
		return protocol.Errorf(protocol.InvalidParameter, "attemptId exceeds %d bytes", attemptBytesMax)
	}
	r.queueID = max(r.queueID, -1)
	if err := s.resolve(r, true); err != nil || r.expression == "" {
		return err
	}
	r.filter, err = s.Clients.Filter(expressionType, r.expression)
	return err
}

// resolve checks permissions and lists the queues to read. A waiting poll repeats it, but must not recreate a deleted group.
func (s *shared) resolve(r *request, createGroup bool) error {
	c, permission := s.Topics.Readable(r.topic), s.config.Load().BrokerPermission
	switch {
	case permission&topic.PermRead == 0:
		return protocol.Errorf(protocol.NoPermission, "brokerPermission=%d: consuming is forbidden", permission)
	case c == nil:
		return errNoTopic(r.topic)
	case strings.HasPrefix(r.topic, names.LitePrefix):
		return protocol.Errorf(protocol.InvalidParameter, "%q is a lite topic; receive it with a lite consumer", r.topic)
	case c.Mapping != nil:
		return errStatic(r.topic)
	case c.Perm&topic.PermRead == 0:
		return protocol.Errorf(protocol.NoPermission, "topic %q has no read permission", r.topic)
	case strings.HasPrefix(r.topic, topic.RevivePrefix):
		return protocol.Errorf(protocol.NoPermission, "topic %q holds the POP state and cannot be popped", r.topic)
	case r.queueID >= c.ReadQueues:
		return protocol.Errorf(protocol.InvalidParameter, "queueId %d of topic %q is illegal: it has %d read queues", r.queueID, r.topic, c.ReadQueues)
	}
	g := s.Groups.Lookup([]byte(r.group))
	if g == nil && createGroup {
		g = s.Groups.Find(r.group)
	}
	switch {
	case g == nil && createGroup:
		return s.Groups.MissingGroup(r.group)
	case g == nil:
		return protocol.Errorf(protocol.SubscriptionGroupNotExist, "subscription group %q was deleted", r.group)
	case strings.Contains(r.group, "@"):
		return protocol.Errorf(protocol.InvalidParameter, "consumer group %q cannot have the retry topic that POP needs; use a name without @", r.group)
	case !g.ConsumeEnable:
		return protocol.Errorf(protocol.NoPermission, "consumption is disabled for subscription group %q (consumeEnable=false)", r.group)
	case s.Groups.ReadForbidden([]byte(r.group), []byte(r.topic)):
		return protocol.Errorf(protocol.NoPermission, "consumer group %q has no permission to read topic %q", r.group, r.topic)
	}
	if r.queueID >= 0 {
		r.queues = append(r.queues[:0], queueKey{r.topic, r.group, r.queueID})
	} else {
		r.queues = appendQueues(r.queues[:0], r.topic, r.group, c.ReadQueues)
	}
	s.prioritize(r, c, g)
	return s.resolveRetries(r)
}

// resolveRetries lists both versions of the retry topic, so that changing enableRetryTopicV2 strands no message.
func (s *shared) resolveRetries(r *request) error {
	r.retries, r.absent = r.retries[:0], r.absent[:0]
	if r.orderly || isRetry(r.topic) {
		return nil
	}
	for _, name := range RetryTopics(r.group, r.topic) {
		first := queueKey{name, r.group, 0}
		switch c := s.Topics.Get(name); {
		case len(name) > topic.RetryNameBytesMax:
			return protocol.Errorf(protocol.InvalidParameter, "the retry topic name %q exceeds %d bytes; use a shorter group name", name, topic.RetryNameBytesMax)
		case c != nil:
			r.retries = appendQueues(r.retries, name, r.group, c.ReadQueues)
		case s.exists(first):
			r.retries = append(r.retries, first)
		default:
			r.absent = append(r.absent, first)
		}
	}
	return nil
}

func appendQueues(keys []queueKey, name, group string, count int32) []queueKey {
	keys = slices.Grow(keys, int(max(count, 0)))
	first := rand.Int32N(max(count, 1))
	for i := range count {
		keys = append(keys, queueKey{name, group, (first + i) % count})
	}
	return keys
}

// view is a queue's state at one moment, and the store.Filter for the messages that a request may receive from it.
type view struct {
	filter  *filter.Filter
	topic   string
	retryOf string // the group, in a retry queue
	next    int64
	ordered []delivery
}

func (r *request) view(key queueKey, next int64, ordered []delivery) view {
	v := view{filter: r.filter, topic: key.Topic, next: next, ordered: ordered}
	if owner, isRetry := strings.CutPrefix(key.Topic, topic.RetryPrefix); key.Topic != r.topic || isRetry && owner == r.group {
		v.retryOf = r.group
	}
	return v
}

func (v view) MatchTagsCode(code int64) bool { return v.filter.MatchTagsCode(code) }

func (v view) MatchRecord(b []byte) bool {
	if v.retryOf != "" || len(v.ordered) > 0 {
		r, err := message.DecodeRecord(b, false)
		lmq.Renumber(&r, v.topic)
		acknowledged := r.QueueOffset < v.next && indexOf(v.ordered, r.QueueOffset) < 0
		if err == nil && (acknowledged || v.retryOf != "" && !RetryFor(&r, v.retryOf)) {
			return false
		}
	}
	return v.filter.MatchRecord(b)
}

// batch is the messages read from one queue. Those from start to NextBegin that it lacks are not to be delivered.
type batch struct {
	store.GetResult

	key     queueKey
	start   int64
	records []message.Record
	repeats []int32 // of each record, in an orderly pop
	blocks  *queue  // set by an orderly pop
	missed  bool    // the message at NextBegin is archived and not cached
}

// read returns the first messages that v selects from an offset on. The caller releases the batch.
func (s *shared) read(key queueKey, v view, from int64, count int) (*batch, error) {
	var f store.Filter
	if v.filter != nil || v.retryOf != "" || len(v.ordered) > 0 {
		f = v
	}
	b := &batch{key: key, start: from}
	b.NextBegin = from
	// Only a filter makes a read stop short of the transfer limits.
	for reads := 0; reads < readsMax && b.Count < count && (f != nil || b.Count == 0); reads++ {
		var got store.GetResult
		err := s.Archive.Get(key.Topic, key.ID, b.NextBegin, count-b.Count, responseBytesMax, f, &got)
		if errors.Is(err, store.ErrBusy) {
			err = protocol.Errorf(protocol.SystemBusy, "[OVERLOAD]system busy, not enough memory for reads; retry later")
		} else if logread.Rebuilding(err) {
			err = logread.ErrRebuilding
		}
		if err != nil && b.NextBegin == from {
			return nil, err
		}
		if err != nil || got.NextBegin <= b.NextBegin || got.Status == store.OffsetFoundNull { // the next read reports an error
			b.missed = archive.Missed(err)
			break
		}
		if b.Bytes > 0 && b.Bytes+got.Bytes > responseBytesMax {
			got.Release()
			break
		}
		if b.Count == 0 {
			b.start = b.NextBegin
		}
		b.Views, b.Count, b.Bytes = append(b.Views, got.Views...), b.Count+got.Count, b.Bytes+got.Bytes
		b.NextBegin, b.MaxOffset, b.Aged = got.NextBegin, got.MaxOffset, b.Aged+got.Aged
	}
	return b, b.decode()
}

func (b *batch) decode() error {
	b.records = make([]message.Record, 0, b.Count)
	for _, v := range b.Views {
		for rest := v.Bytes; len(rest) > 0; {
			r, err := message.DecodeRecord(rest, false)
			if err != nil {
				b.Release()
				return err
			}
			lmq.Renumber(&r, b.key.Topic)
			b.records, rest = append(b.records, r), rest[r.Size:]
		}
	}
	return nil
}

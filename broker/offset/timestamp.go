package offset

import (
	"context"
	"maps"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/internal/names"
	"github.com/quorate/quorate/internal/wire/request"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// firstStartAge is how long the time of a group's first start is remembered. It covers the rebalances in which orderly members
// get their locks.
const firstStartAge = 10 * time.Minute

// The wait for a heartbeat and Starts.OffsetElsewhere together stay within the 3 s that a client waits for its offset.
const (
	heartbeatWait = 500 * time.Millisecond
	heartbeatPoll = 5 * time.Millisecond
)

// firstStartField is the field of a QUERY_CONSUMER_OFFSET response that has that time, in Unix milliseconds.
const firstStartField = "quorateFirstStart"

// Starts has the facts that decide whether a consumer starts at its own timestamp.
type Starts interface {
	// FromTimestamp reports whether a connection has set CONSUME_FROM_TIMESTAMP, and whether it is a member of the group at all.
	FromTimestamp(group string, connection uint64) (set, member bool)
	// OffsetElsewhere returns the fields of the response of another replica group in which the group has an offset for the topic, if
	// there is one. It waits for the network.
	OffsetElsewhere(ctx context.Context, group, topic string) (response protocol.ExtFields, found bool, err error)
}

// firstStarts remembers when groups with a timestamp were last seen without any offset in a topic.
type firstStarts struct {
	mu     sync.Mutex
	millis map[[2]string]int64 // by group and topic
}

// get returns 0 if the group has not started in the topic within firstStartAge.
func (s *firstStarts) get(group, topic string, now time.Time) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at := s.millis[[2]string{group, topic}]; now.Sub(time.UnixMilli(at)) < firstStartAge {
		return at
	}
	return 0
}

func (s *firstStarts) set(group, topic string, at int64, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := [2]string{group, topic}
	if _, known := s.millis[key]; !known {
		maps.DeleteFunc(s.millis, func(_ [2]string, at int64) bool { return now.Sub(time.UnixMilli(at)) >= firstStartAge })
	}
	if s.millis == nil {
		s.millis = map[[2]string]int64{}
	}
	s.millis[key] = at
}

// firstStartFields lets the masters of other replica groups see that an offset is the result of a recent first start.
func (h *Handlers) firstStartFields(group, topic string) protocol.ExtFields {
	if at := h.firstStarts.get(group, topic, h.Table.now()); at > 0 {
		return protocol.ExtFields{}.Add(firstStartField, strconv.FormatInt(at, 10))
	}
	return nil
}

// startsAtTimestamp is for a queue in which a group has no offset. It reports whether the client should search for its timestamp,
// instead of starting at 0. That is right only if the queue had messages when the group was new to the topic. Any other queue was
// added later, and a client that has restarted since then may have a timestamp after the queue's first messages. In doubt the result
// is false, which skips nothing.
func (h *Handlers) startsAtTimestamp(ctx context.Context, c remoting.Call[protocol.QueryConsumerOffsetRequest]) bool {
	group, topic, queue := c.Header.ConsumerGroup, c.Header.Topic, c.Header.QueueID
	if h.Starts == nil || !h.searchesByTime(c.Command.Language, topic) || !h.fromTimestamp(ctx, c) {
		return false
	}
	now := h.Table.now()
	if len(h.Table.Offsets(group, topic)) == 0 {
		if !c.Yield() {
			return false
		}
		elsewhere, found, err := h.Starts.OffsetElsewhere(ctx, group, topic)
		c.Resume()
		if err != nil {
			h.Logger.Warn("cannot check whether the consumer group is new to the topic; it may start at the first message instead of its timestamp",
				"consumer_group", group, "topic", topic, "queue_id", queue, "error", err)
			return false
		}
		if !found {
			h.firstStarts.set(group, topic, now.UnixMilli(), now)
			return true
		}
		if at, err := strconv.ParseInt(elsewhere.Get(firstStartField), 10, 64); err == nil {
			h.firstStarts.set(group, topic, at, now)
		}
	}
	stored := h.Queues.StoreTime(topic, queue, 0)
	return stored > 0 && stored < h.firstStarts.get(group, topic, now)
}

// fromTimestamp waits briefly for the heartbeat of a Go client. That client sends its first heartbeats to one broker after the other,
// and already queries the offsets of all brokers when the first one has notified it. Nothing depends on the result in an empty queue.
func (h *Handlers) fromTimestamp(ctx context.Context, c remoting.Call[protocol.QueryConsumerOffsetRequest]) bool {
	r := c.Header
	set, member := h.Starts.FromTimestamp(r.ConsumerGroup, c.Conn.ID())
	if member || !request.FromGoClient(c.Command) {
		return set
	}
	if _, end := h.Queues.QueueBounds(r.Topic, r.QueueID); end <= 0 || !c.Yield() {
		return false
	}
	defer c.Resume()
	ctx, cancel := context.WithTimeout(ctx, heartbeatWait)
	defer cancel()
	for !member && lifecycle.Sleep(ctx, heartbeatPoll) {
		set, member = h.Starts.FromTimestamp(r.ConsumerGroup, c.Conn.ID())
	}
	return set
}

// searchesByTime reports whether a client is known to answer QUERY_NOT_FOUND with a search in this queue. In a retry topic it would go
// to the end instead. The parts of a static topic's queue are queried one by one, also by other brokers.
func (h *Handlers) searchesByTime(language protocol.Language, topic string) bool {
	return (language == protocol.Java || language == protocol.Go) && !strings.HasPrefix(topic, names.RetryPrefix) &&
		!h.isLMQ(topic) && (h.Static == nil || !h.Static(topic))
}

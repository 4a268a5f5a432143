package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/cluster/mirrored"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
)

const (
	// pullGroup exists on every broker. The mirror commits no offset for it.
	pullGroup = "TOOLS_CONSUMER"
	// pullCount and pullBytes bound one pull. The source's own limits are usually lower.
	pullCount, pullBytes = 1024, 1 << 20
	// requestsAtOnce bounds the concurrent requests for queue ends and consumer offsets.
	requestsAtOnce = 8

	flagSuspend, flagSubscription = 2, 4
)

// queueKey names a queue of the source.
type queueKey struct {
	topic string
	id    int32
}

func (k queueKey) String() string { return fmt.Sprintf("%s/%d", k.topic, k.id) }

// source reads one replica group.
type source struct {
	group

	groups   []string // whose offsets are copied, if routes is set
	excluded []string

	// These are set by copier.refresh.
	closing *mirrored.Closing
	quorate bool // it serves the mirror's requests, and can refuse sends
	lmqs    int32
}

// catalog is the source's list of topics.
type catalog struct {
	topics  map[string]protocol.TopicConfig // that are copied under their own names
	pending map[string]protocol.TopicConfig // of delays, timers and transactions
	omitted []omission
	version int64
}

func (c catalog) omits(topic string) bool {
	return slices.ContainsFunc(c.omitted, func(o omission) bool { return o.name == topic })
}

func (c catalog) has(topic string) bool {
	_, copied := c.topics[topic]
	return copied || c.omits(topic)
}

func (s *source) catalog(ctx context.Context) (catalog, error) {
	c := catalog{topics: map[string]protocol.TopicConfig{}, pending: map[string]protocol.TopicConfig{}}
	table, err := s.topicTable(ctx)
	if err != nil {
		return c, err
	}
	c.version = table.DataVersion.Counter
	for name, t := range table.TopicConfigTable {
		kind := ""
		switch {
		case slices.Contains(mirrored.PendingTopics[:], name):
			c.pending[name] = t
			continue
		case !s.isUserTopic(name) || name == mirrored.TryLiteTopic:
			continue
		case table.TopicQueueMappingDetailMap[name] != nil:
			kind = "static"
		case t.Attributes["message.type"] == "LITE":
			kind = "lite"
		case t.Attributes["cleanup.policy"] == "COMPACTION":
			kind = "compacted"
		case slices.Contains(s.excluded, name):
			kind = "excluded"
		default:
			c.topics[name] = t
			continue
		}
		c.omitted = append(c.omitted, omission{name, kind + " topic " + name})
	}
	if s.lmqs > 0 {
		c.omitted = append(c.omitted, omission{names.LMQPrefix, fmt.Sprintf("the index of %d LMQs", s.lmqs)})
	}
	slices.SortFunc(c.omitted, func(a, b omission) int { return cmp.Compare(a.name, b.name) })
	return c, nil
}

// topicTable has only what routes show if topics were named.
func (s *source) topicTable(ctx context.Context) (table protocol.TopicConfigSerializeWrapper, err error) {
	if len(s.routes) == 0 {
		if table, err = s.admin.TopicTable(ctx, s.master()); admin.Is(err, protocol.RequestCodeNotSupported) {
			err = refusef("the source does not list its topics; name them with --topics, and the consumer groups with --groups: %w", err)
		}
		return table, err
	}
	table, err = s.admin.TopicTable(ctx, s.master()) // for the attributes, if the source shows them
	if err != nil && !permanent(err) {
		return table, err
	}
	all := table.TopicConfigTable
	table.TopicConfigTable = map[string]protocol.TopicConfig{}
	for _, name := range s.namedTopics() {
		if all != nil {
			if t, ok := all[name]; ok {
				table.TopicConfigTable[name] = t
			}
			continue
		}
		route, err := s.admin.Route(ctx, name)
		if err != nil && (!admin.Is(err, protocol.TopicNotExist) || slices.Contains(s.routes, name)) {
			return table, err
		}
		for _, q := range route.QueueDatas {
			if q.BrokerName == s.name {
				table.TopicConfigTable[name] = protocol.TopicConfig{
					TopicName: name, ReadQueueNums: q.ReadQueueNums, WriteQueueNums: q.WriteQueueNums, Perm: protocol.PermRead | protocol.PermWrite,
				}
			}
		}
	}
	return table, nil
}

// namedTopics adds the retry and dead-letter topics of the named consumer groups.
func (s *source) namedTopics() []string {
	all := slices.Clone(s.routes)
	for _, group := range s.groups {
		all = append(all, names.RetryPrefix+group, names.DeadLetterPrefix+group)
		for _, topic := range s.routes {
			all = append(all, popRetryTopics(group, topic)...)
		}
	}
	return all
}

// queueCounts returns the number of queues of every topic that is copied.
func (s *source) queueCounts(c catalog, levels int) map[string]int32 {
	counts := map[string]int32{}
	for name, t := range c.topics {
		counts[name] = max(t.ReadQueueNums, t.WriteQueueNums)
	}
	if len(s.routes) > 0 {
		return counts
	}
	for name := range c.pending {
		counts[name] = 1
	}
	counts[names.Half], counts[names.Schedule] = 1, int32(levels) // RocketMQ 4 lists the first only after a transaction check
	return counts
}

// bounds returns the first offset, the end and the last store time of every queue.
func (s *source) bounds(ctx context.Context, c catalog, counts map[string]int32) (map[queueKey]protocol.TopicOffset, error) {
	var mu sync.Mutex
	all := map[queueKey]protocol.TopicOffset{}
	g, ctx := errgroup.WithContext(ctx)
	work := make(chan string, len(counts))
	for name := range counts {
		work <- name
	}
	close(work)
	for range min(requestsAtOnce, len(counts)) {
		g.Go(func() error {
			for name := range work {
				_, listed := c.pending[name]
				queues, err := s.topicBounds(ctx, name, counts[name], listed || mirrored.Ordinary(name))
				if err != nil {
					return fmt.Errorf("read the ends of topic %s: %w", name, err)
				}
				mu.Lock()
				maps.Copy(all, queues)
				mu.Unlock()
			}
			return nil
		})
	}
	return all, g.Wait()
}

func (s *source) topicBounds(ctx context.Context, topic string, count int32, listed bool) (map[queueKey]protocol.TopicOffset, error) {
	queues := make(map[queueKey]protocol.TopicOffset, count)
	if listed {
		stats, err := s.admin.BrokerTopicStats(ctx, s.master(), topic)
		if admin.Is(err, protocol.TopicNotExist) { // deleted just now
			return queues, nil
		}
		if err != nil && (len(s.routes) == 0 || !permanent(err)) {
			return nil, err
		}
		for q, b := range stats.OffsetTable {
			if q.QueueID < count {
				queues[queueKey{topic, q.QueueID}] = b
			}
		}
	}
	for id := range count { // RocketMQ's statistics have only the write queues
		key := queueKey{topic, id}
		if _, found := queues[key]; found {
			continue
		}
		var low, end protocol.GetMaxOffsetResponse
		err := s.call(ctx, s.master(), &protocol.GetMaxOffsetRequest{Topic: topic, QueueID: id, TopicRPC: s.address()}, nil, &end, nil)
		if err == nil && end.Offset > 0 {
			err = s.call(ctx, s.master(), &protocol.GetMinOffsetRequest{Topic: topic, QueueID: id, TopicRPC: s.address()}, nil, &low, nil)
		}
		if err != nil {
			return nil, err
		}
		queues[key] = protocol.TopicOffset{MinOffset: max(low.Offset, 0), MaxOffset: max(end.Offset, 0)}
	}
	return queues, nil
}

// hidesTail reports whether a new master still hides the last messages of its predecessor. It does so until it has a lease and enough
// replicas. The result is false for a source that does not say.
func (s *source) hidesTail(ctx context.Context) (bool, error) {
	state, err := s.admin.HAState(ctx, s.master())
	if permanent(err) || absent(err) {
		return false, nil
	}
	return len(state.Epochs) > 0 && state.Dispatched < state.Epochs[len(state.Epochs)-1].Start, err
}

// address tells a proxy which replica group a request is for.
func (s *source) address() protocol.TopicRPC {
	return protocol.TopicRPC{RPC: protocol.RPC{TargetBroker: s.name}}
}

// pulled is the response to a pull.
type pulled struct {
	protocol.PullMessageResponse

	code    protocol.ResponseCode
	body    []byte
	records []message.Record // they alias body
}

// pull waits for a message if wait is positive.
func (s *source) pull(ctx context.Context, q queueKey, offset int64, count int32, wait time.Duration) (p pulled, err error) {
	req := &protocol.PullMessageRequest{
		ConsumerGroup: pullGroup, Topic: q.topic, QueueID: q.id, QueueOffset: offset, MaxMsgNums: count, MaxMsgBytes: new(int32(pullBytes)),
		SysFlag: flagSubscription, Subscription: "*", ExpressionType: protocol.ExpressionTag, TopicRPC: s.address(),
	}
	if wait > 0 {
		req.SysFlag, req.SuspendTimeoutMillis = req.SysFlag|flagSuspend, wait.Milliseconds()
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout+wait)
	defer cancel()
	addr := s.master()
	response, err := s.rpc.Invoke(ctx, addr, protocol.NewRequest(req, nil))
	if err != nil {
		return p, requestError(err, req, addr)
	}
	switch p.code, p.body = protocol.ResponseCode(response.Code), response.Body; p.code {
	case protocol.Success, protocol.PullNotFound, protocol.PullRetryImmediately, protocol.PullOffsetMoved:
		if err = protocol.DecodeHeader(response.Ext, &p.PullMessageResponse); err == nil {
			p.records, err = mirrored.Decode(p.body, false) // the target verifies the checksums
		}
	case protocol.NoPermission, protocol.InvalidParameter:
		err = protocol.Errorf(p.code, "%s; the mirror must be able to read every write queue of the topic, as the group %s", response.Remark, pullGroup)
	default:
		err = protocol.Errorf(p.code, "%s", cmp.Or(string(response.Remark), p.code.String()))
	}
	return p, requestError(err, req, addr)
}

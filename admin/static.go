package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/internal/names"
	"github.com/quorate/quorate/internal/static"
	"github.com/quorate/quorate/protocol"
)

// StaticSegment is the part of a static topic's logical queue that one physical queue holds.
type StaticSegment struct {
	Queue         int32
	Group         string // the replica group
	PhysicalQueue int32
	FirstOffset   int64 // logical; -1 while the move to Group is not finished
	Current       bool  // the last segment, which takes the queue's sends
}

// staticEntry is the response to GET_TOPIC_CONFIG with lo=true.
type staticEntry struct {
	protocol.TopicConfig

	Mapping *static.Mapping `json:"mappingDetail"`
}

// staticTopic is a static topic during a change.
type staticTopic struct {
	*static.Layout

	client  *Client
	cluster Cluster
	masters map[string]string // of all replica groups that have one
	configs map[string]protocol.TopicConfig
	model   protocol.TopicConfig // for groups that lack the topic
}

// StaticSegments lists a static topic by queue, oldest segment first.
func (c *Client) StaticSegments(ctx context.Context, topic string) ([]StaticSegment, error) {
	t, err := c.readStatic(ctx, topic, true)
	if err != nil {
		return nil, err
	}
	return t.segments(), nil
}

// PutStaticTopic creates a static topic or raises its number of queues, and places the new ones in the named replica groups.
// Repeating it finishes an interrupted change.
func (c *Client) PutStaticTopic(ctx context.Context, topic string, queues int, groups []string) ([]StaticSegment, error) {
	t, err := c.readStatic(ctx, topic, false)
	if err == nil {
		err = t.prepare(ctx, groups)
	}
	if err != nil {
		return nil, err
	}
	owners := t.owners() // they get the change first, because no later change can be planned without them
	if err := t.Grow(queues, groups); err != nil {
		return nil, err
	}
	err = t.apply(ctx, owners)
	return t.segments(), err
}

// MoveStaticTopic spreads the queues of a static topic evenly over the replica groups in to, unless that is empty. Earlier messages
// stay where they are, and readable, except in the groups named in forget. Repeating it finishes an interrupted change.
func (c *Client) MoveStaticTopic(ctx context.Context, topic string, to, forget []string) ([]StaticSegment, error) {
	t, err := c.readStatic(ctx, topic, true)
	if err == nil {
		err = t.prepare(ctx, to)
	}
	if err != nil {
		return nil, err
	}
	if len(forget) > 0 { // RocketMQ's tool may have made the last move
		if err := t.carryOffsets(ctx); err != nil {
			return nil, err
		}
	}
	for _, group := range forget { // before the move, so that it cannot drop the messages that were just written
		if err := t.Forget(group); err != nil {
			return nil, err
		}
	}
	if len(to) > 0 {
		if err := t.Move(to); err != nil {
			return nil, err
		}
	}
	if err = t.apply(ctx, t.owners()); err == nil {
		err = t.carryOffsets(ctx)
	}
	return t.segments(), err
}

func (c *Client) readStatic(ctx context.Context, topic string, mustExist bool) (*staticTopic, error) {
	info, err := c.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	t := &staticTopic{client: c, cluster: info, masters: map[string]string{}, configs: map[string]protocol.TopicConfig{}, model: NewTopic(topic)}
	held := map[string]static.Held{}
	for _, b := range info.All() {
		if Master(b) == "" {
			continue
		}
		t.masters[b.BrokerName] = Master(b)
		var entry staticEntry
		err := c.call(ctx, Master(b), &protocol.GetTopicConfigRequest{Topic: topic, TopicRPC: protocol.TopicRPC{Logical: new(true)}}, nil, nil, &entry)
		if Is(err, protocol.TopicNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		t.configs[b.BrokerName], t.model = entry.TopicConfig, entry.TopicConfig
		held[b.BrokerName] = static.Held{PhysicalQueues: max(entry.ReadQueueNums, entry.WriteQueueNums), Mapping: entry.Mapping}
	}
	if len(held) == 0 && mustExist {
		return nil, fmt.Errorf("static topic %s %w", topic, ErrNotFound)
	}
	t.Layout, err = static.Gather(topic, held)
	return t, err
}

// prepare checks that the owners and the targets can be changed, and finishes an interrupted move.
func (t *staticTopic) prepare(ctx context.Context, targets []string) error {
	for _, group := range slices.Concat(targets, t.owners(), t.sources()) {
		if t.masters[group] == "" {
			return fmt.Errorf("replica group %s has no registered master, so static topic %s cannot be changed; see quorate cluster health", group, t.Topic)
		}
	}
	if len(t.Pending()) > 0 {
		if err := t.apply(ctx, nil); err != nil {
			return err
		}
	}
	groups := slices.DeleteFunc(t.cluster.All(), func(b protocol.BrokerData) bool { return !slices.Contains(targets, b.BrokerName) })
	for _, g := range t.client.scalingStates(ctx, groups) {
		if g.err != nil {
			return fmt.Errorf("replica group %s: %w", g.name, g.err)
		}
		if mode := g.state.Mode; mode == protocol.ScalingRetiring || mode == protocol.ScalingRetired {
			return fmt.Errorf("replica group %s is %s, so it cannot get queues of static topic %s; name other groups", g.name, mode, t.Topic)
		}
	}
	return nil
}

// checkStaticMoves refuses to retire a group that an interrupted change has given queues without its knowledge. It would not wait for them.
func (v scaleView) checkStaticMoves(g *scaleGroup) error {
	known := map[string]bool{} // by topic that names g
	for _, other := range v {
		for topic, text := range other.mappings {
			m, err := static.Parse(text)
			if err != nil {
				return fmt.Errorf("static topic %s at %s: %w", topic, other.name, err)
			}
			if m.Broker = g.name; m.PhysicalQueues() > 0 {
				known[topic] = known[topic] || other == g
			}
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(known)) {
		if !known[topic] {
			return fmt.Errorf("a change of static topic %s is not finished; run `quorate topic move %[1]s`, and repeat this command", topic)
		}
	}
	return nil
}

// apply writes the layout under a new epoch, to the groups in first before the others. A moving queue is closed at its former
// owner before its next offset is chosen, so no two groups ever take its sends.
func (t *staticTopic) apply(ctx context.Context, first []string) error {
	t.NextEpoch(time.Now().UnixMilli())
	for _, group := range slices.Concat(t.owners(), t.sources()) { // nothing is written unless every copy is valid
		if err := t.MappingOf(group).Validate(); err != nil {
			return fmt.Errorf("static topic %s: %w", t.Topic, err)
		}
	}
	err := t.seal(ctx)
	written := map[string]bool{}
	for _, group := range slices.Concat(first, t.owners(), slices.Sorted(maps.Keys(t.configs))) {
		if err == nil && !written[group] {
			written[group], err = true, t.write(ctx, group)
		}
	}
	if err != nil {
		return fmt.Errorf("the change of static topic %s is not finished, and some queues may be unavailable until it is repeated: %w", t.Topic, err)
	}
	return nil
}

// seal closes the moving queues and decides where they continue.
func (t *staticTopic) seal(ctx context.Context) error {
	ends := map[protocol.MessageQueue]protocol.TopicOffset{}
	for _, group := range t.sources() {
		if err := t.write(ctx, group); err != nil {
			return err
		}
		stats, err := t.client.BrokerTopicStats(ctx, t.masters[group], t.Topic)
		if err != nil {
			return err
		}
		maps.Copy(ends, stats.OffsetTable)
	}
	for _, id := range t.Pending() {
		from := t.Queues[id].Readable().Last()
		end, ok := ends[protocol.MessageQueue{Topic: t.Topic, BrokerName: from.Broker, QueueID: from.QueueID}]
		if !ok {
			return fmt.Errorf("%s does not report the end of its queue %d", from.Broker, from.QueueID)
		}
		t.Decide(id, end.MaxOffset)
	}
	return nil
}

func (t *staticTopic) write(ctx context.Context, group string) error {
	body, err := fastjson.Marshal(t.MappingOf(group))
	if err != nil {
		return err
	}
	c, ok := t.configs[group]
	var attributes []string // a group that has the topic keeps its own
	if !ok {
		c = t.model
		for _, key := range slices.Sorted(maps.Keys(c.Attributes)) {
			attributes = append(attributes, "+"+key+"="+c.Attributes[key])
		}
	}
	t.configs[group] = c
	return t.client.call(ctx, t.masters[group], &protocol.CreateStaticTopicRequest{CreateTopicRequest: protocol.CreateTopicRequest{
		Topic: t.Topic, DefaultTopic: names.Template, ReadQueueNums: t.Physical[group], WriteQueueNums: t.Physical[group], Perm: c.Perm,
		TopicFilterType: c.TopicFilterType, TopicSysFlag: &c.TopicSysFlag, Order: c.Order, Attributes: strings.Join(attributes, ","),
	}}, body, nil, nil)
}

func (t *staticTopic) owners() (groups []string) {
	for _, q := range t.Queues {
		groups = append(groups, q.Last().Broker)
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// sources lists the groups that the moving queues leave.
func (t *staticTopic) sources() (groups []string) {
	for _, id := range t.Pending() {
		groups = append(groups, t.Queues[id].Readable().Last().Broker)
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

func (t *staticTopic) segments() (segments []StaticSegment) {
	for id, q := range t.Queues {
		for i, it := range q {
			segments = append(segments, StaticSegment{
				Queue: int32(id), Group: it.Broker, PhysicalQueue: it.QueueID, FirstOffset: it.LogicOffset, Current: i == len(q)-1,
			})
		}
	}
	return segments
}

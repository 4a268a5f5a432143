package lifetime

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

const (
	// saveTime is the interval for saving consumer offsets plus that for copying them.
	saveTime = 5*time.Second + 3*time.Second
	// noOffset is the offset of a group that has not committed one.
	noOffset = -1
)

// consumer is a pull consumer that checks where the broker lets it continue.
type consumer struct {
	*ordinary
	group, id  string
	commits    bool
	broadcasts bool

	client *remoting.Client
	queues map[slot]*progress // by topic and queue
	// hadRead holds the topics that were recreated after it had read them. It may be moved back in those.
	hadRead map[string]bool
	// reached is the highest offset that a broker may take as read, by topic and queue. It is guarded by mu.
	reached map[slot]int64
}

// progress is a consumer's state in one queue.
type progress struct {
	next    int64
	commits []commit // oldest first
	// stale means that next is an offset of a deleted topic. known means that the master has known the consumer at the deletion.
	stale, known bool
}

// commit is a request to store an offset.
type commit struct {
	period
	offset    int64
	confirmed bool
}

func (o *ordinary) newConsumer(group, id string) *consumer {
	return &consumer{ordinary: o, group: group, id: id, client: o.NewClient(), queues: map[slot]*progress{}, hadRead: map[string]bool{}, reached: map[slot]int64{}}
}

func (o *ordinary) startConsumers() {
	for _, group := range []string{runningGroup, restartingGroup, "seeking", "lagging"} {
		c := o.newConsumer(group, group)
		c.commits, o.consumers = true, append(o.consumers, c)
	}
	for _, id := range []string{"first broadcaster", "second broadcaster"} {
		c := o.newConsumer("broadcast", id)
		c.broadcasts, o.consumers = true, append(o.consumers, c)
	}
	o.consumers = append(o.consumers, o.newConsumer("checkpointing", "checkpointing"))
	o.auditor = o.newConsumer("auditor", "auditor")
	o.poppers = []*popper{newPopper(o.world, popGroup, false), {world: o.world, group: "lagging-pop", hidden: map[*entry]time.Time{}}}
}

// work lets the clients run between two events. Their last commits are sometimes saved before the next one.
func (o *ordinary) work(r *rand.Rand) {
	for range 4 + r.IntN(12) {
		o.clientStep(r)
		o.observe()
	}
	if r.IntN(5) == 0 {
		o.pass(saveTime + time.Second)
	}
}

// clientStep lets one client send or consume.
func (o *ordinary) clientStep(r *rand.Rand) {
	defer o.takeTurn()()
	topic, _ := someQueue(r)
	switch n := r.IntN(20); {
	case n < 6:
		o.burst(r, func(*request) {})
	case n < 7:
		delay := upTo(r, pick(r, 3*time.Second, 30*time.Second, 2*retentionTime))
		o.burst(r, func(q *request) { o.makeTimer(q, delay) })
	case n < 9:
		p := pick(r, o.poppers...)
		_, _ = p.pop(o.master(), topic, 1+r.Int32N(4), time.Second+upTo(r, 4*time.Second)) // noted
		p.finish(o.master, func() bool { return r.IntN(4) > 0 })
	case n < 11:
		o.startNewGroup(r, topic)
	default:
		pick(r, o.consumers...).run(r, topic)
	}
}

const newGroupPrefix = "new"

// startNewGroup starts a group at the first or the last offset of each queue.
func (o *ordinary) startNewGroup(r *rand.Rand, topic string) {
	o.newGroups++
	name, atEnd := fmt.Sprint(newGroupPrefix, o.newGroups), r.IntN(2) == 0
	c := o.newConsumer(name, name)
	defer c.disconnect()
	o.abandoned = append(o.abandoned, name)
	if c.heartbeat() != nil {
		return
	}
	for queue := range consumedTopics[topic] {
		if atEnd && !c.seek(topic, queue, func(_, end int64) int64 { return end }) {
			return
		}
		if _, err := c.pull(topic, queue, 4); err == nil && atEnd {
			o.count(startedAtEnd)
		}
	}
}

func (c *consumer) disconnect() { require.NoError(c, c.client.Close()) }

// run reads some messages from each queue of a topic, in the way of its group.
func (c *consumer) run(r *rand.Rand, topic string) {
	if c.group != runningGroup && r.IntN(2) == 0 {
		c.disconnect()
		c.client = c.NewClient()
	}
	if c.heartbeat() != nil {
		return
	}
	count := int32(32)
	if c.group == "lagging" {
		count = 1
	}
	for queue := range consumedTopics[topic] {
		p := c.progress(topic, queue)
		stored, err := c.storedOffset(topic, queue)
		if err != nil {
			return
		}
		if c.group == restartingGroup {
			p.next, p.stale = max(stored, 0), false
		}
		seeks := c.group == "seeking" || !c.commits && r.IntN(4) == 0
		if seeks && !c.seek(topic, queue, func(first, end int64) int64 { return pick(r, end, first+r.Int64N(end-first+1)) }) {
			return
		}
		if _, err := c.pull(topic, queue, count); err != nil {
			return
		}
		if seeks {
			c.count(readAfterSeek)
		}
		if c.commits && r.IntN(4) > 0 {
			c.commit(topic, queue)
		}
	}
}

func (c *consumer) progress(topic string, queue int32) *progress {
	at := slot{topic: topic, queue: queue}
	if c.queues[at] == nil {
		c.queues[at] = &progress{commits: []commit{{offset: noOffset, confirmed: true}}}
	}
	return c.queues[at]
}

func (c *consumer) request(req protocol.Request, body []byte, header any) error {
	_, err := c.callFrom(c.client, c.master(), req, body, header)
	return err
}

// heartbeat subscribes to every topic. That counts as reading them.
func (c *consumer) heartbeat() error {
	data := protocol.ConsumerData{GroupName: c.group, ConsumeType: "CONSUME_ACTIVELY", MessageModel: "CLUSTERING", ConsumeFromWhere: "CONSUME_FROM_FIRST_OFFSET"}
	for topic := range consumedTopics {
		c.progress(topic, 0)
		data.SubscriptionDataSet = append(data.SubscriptionDataSet, protocol.SubscriptionData{Topic: topic, SubString: "*"})
	}
	if c.broadcasts {
		data.MessageModel = protocol.Broadcasting
	}
	body, err := json.Marshal(protocol.HeartbeatData{ClientID: c.id, ConsumerDataSet: []protocol.ConsumerData{data}})
	require.NoError(c, err)
	return c.request(&protocol.HeartbeatRequest{}, body, nil)
}

// seek reports whether it has set the position to one that it chose from the queue's bounds.
func (c *consumer) seek(topic string, queue int32, choose func(first, end int64) int64) bool {
	var first protocol.GetMinOffsetResponse
	var end protocol.GetMaxOffsetResponse
	if c.request(&protocol.GetMinOffsetRequest{Topic: topic, QueueID: queue}, nil, &first) != nil ||
		c.request(&protocol.GetMaxOffsetRequest{Topic: topic, QueueID: queue}, nil, &end) != nil || end.Offset < first.Offset {
		return false
	}
	p := c.progress(topic, queue)
	p.next, p.stale = choose(first.Offset, end.Offset), false
	return true
}

// pull sends one request, and continues where the broker says.
func (c *consumer) pull(topic string, queue, count int32) (received []*entry, err error) {
	const withSubscription = 4
	p, addr := c.progress(topic, queue), c.master()
	from := slot{topic, queue, p.next}
	var answered func(next int64)
	if !c.commits {
		answered = c.reachUnlessAnswered(topic, queue, p.next+int64(count))
	}
	response, err := c.invokeFrom(c.client, addr, protocol.NewRequest(&protocol.PullMessageRequest{
		ConsumerGroup: c.group, Topic: topic, QueueID: queue, QueueOffset: p.next, MaxMsgNums: count, SysFlag: withSubscription,
		Subscription: "*", ExpressionType: "TAG",
	}, nil))
	if err != nil {
		return nil, err
	}
	var header protocol.PullMessageResponse
	served := []protocol.ResponseCode{protocol.Success, protocol.PullNotFound, protocol.PullRetryImmediately, protocol.PullOffsetMoved}
	if code := protocol.ResponseCode(response.Code); !slices.Contains(served, code) || protocol.DecodeHeader(response.Ext, &header) != nil {
		return nil, &protocol.Error{Code: code, Remark: string(response.Remark)}
	}
	records := c.decodeRecords(response.Body, from)
	for i := range records {
		received = append(received, c.ledger.receive(c.group, &records[i]))
	}
	if p.next = header.NextBeginOffset; !c.commits {
		answered(p.next)
	}
	to := p.next - int64(len(records))
	if to != from.offset && c != c.auditor {
		c.notef("%s is moved from %d to %d in %s/%d by %s", c.id, from.offset, to, topic, queue, addr)
	}
	switch {
	case p.stale && to == from.offset && to > 0 && c.leadsNoMore(addr):
		return received, nil // the new master checks the position once it has the client's heartbeat
	case !p.stale:
		c.checkMove(from, to, "pull at "+addr)
	case p.known: // the master may let a consumer that it does not know skip, as RocketMQ does
		c.checkMove(slot{topic, queue, 0}, to, fmt.Sprintf("pull from offset %d of the deleted topic at %s", from.offset, addr))
		if from.offset > 0 {
			c.count(movedRecreated)
		}
	}
	p.stale = false
	return received, nil
}

func (c *consumer) leadsNoMore(addr string) bool {
	c.findMaster()
	return c.master() != addr
}

// checkMove requires a reason if a consumer continues elsewhere than at its position.
func (c *consumer) checkMove(from slot, to int64, by string) {
	detail := fmt.Sprintf("%s is moved from %d to %d in %s/%d by a %s at %s", c.id, from.offset, to, from.topic, from.queue, by, clock(time.Now()))
	if to < from.offset && !c.hadRead[from.topic] {
		c.violate(positionRule, "%s", detail)
	}
	var last *entry
	c.ledger.update(func() {
		for at := from; at.offset < to; at.offset++ {
			if e := c.ledger.slots[at]; e != nil && !e.hasEarlierCopy() { // that copy may expire without the acknowledged one
				last = e
			}
		}
	})
	if last != nil {
		c.ledger.suspect(last, positionRule, fmt.Sprintf("%s, past %s", detail, last))
		c.count(passedExpired)
	}
}

func (c *consumer) commit(topic string, queue int32) {
	if time.Since(c.currentRoute().refreshed) > time.Second { // as with the defaults, a route is renewed within passOnMillis
		c.findMaster()
	}
	p, began := c.progress(topic, queue), time.Now()
	c.reach(topic, queue, p.next)
	err := c.request(&protocol.UpdateConsumerOffsetRequest{ConsumerGroup: c.group, Topic: topic, QueueID: queue, CommitOffset: p.next}, nil, nil)
	p.commits = append(p.commits, commit{period{began, time.Now()}, p.next, err == nil})
	c.notef("%s commits %d in %s/%d: %s", c.id, p.next, topic, queue, result(err))
}

// possibleOffsets lists what the master may have stored: the last commit that no crash has followed soon, and all later ones.
func (c *consumer) possibleOffsets(p *progress) (offsets []int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, sent := range slices.Backward(p.commits) {
		offsets = append(offsets, sent.offset)
		if sent.confirmed && !slices.ContainsFunc(c.crashes, func(crash period) bool {
			return !sent.from.After(crash.until) && crash.from.Sub(sent.until) <= saveTime
		}) {
			break
		}
	}
	return offsets
}

// storedOffset returns the group's offset, and checks that it is the one that the group has committed.
func (c *consumer) storedOffset(topic string, queue int32) (int64, error) {
	if !c.commits {
		return noOffset, nil
	}
	stored := protocol.QueryConsumerOffsetResponse{Offset: noOffset}
	err := c.request(&protocol.QueryConsumerOffsetRequest{ConsumerGroup: c.group, Topic: topic, QueueID: queue, SetZeroIfNotFound: new(false)}, nil, &stored)
	if err != nil && !admin.Is(err, protocol.QueryNotFound) {
		return noOffset, err
	}
	possible := c.possibleOffsets(c.progress(topic, queue))
	switch highest := slices.Max(possible); {
	case slices.Contains(possible, stored.Offset):
		if highest > 0 {
			c.count(keptCommit)
		}
	case stored.Offset > highest:
		c.checkMove(slot{topic, queue, max(highest, 0)}, stored.Offset, "change of its stored offset")
	case !c.hadRead[topic]:
		c.violate(repeatRule, "%s has the offset %d in %s/%d, and not one of %d", c.group, stored.Offset, topic, queue, possible)
	}
	return stored.Offset, nil
}

// prepareDeletion precedes a deletion of churnTopic. The master knows a consumer that is online then, or has a stored offset.
func (c *consumer) prepareDeletion(online bool) {
	known := online && c.heartbeat() == nil
	for at, p := range c.queues {
		if at.topic == churnTopic {
			c.hadRead[churnTopic] = true
			known = known || slices.Min(c.possibleOffsets(p)) > noOffset
		}
	}
	for at, p := range c.queues {
		if at.topic == churnTopic {
			*p = progress{next: p.next, commits: []commit{{offset: noOffset, confirmed: true}}, stale: true, known: known || p.stale && p.known}
		}
	}
}

// catchUp reads every queue to its end.
func (c *consumer) catchUp() (received []*entry, err error) {
	if err := c.heartbeat(); err != nil {
		return nil, fmt.Errorf("%s sends a heartbeat: %w", c.id, err)
	}
	for topic, queues := range consumedTopics {
		for queue := range queues {
			if _, err := c.storedOffset(topic, queue); err != nil {
				return received, fmt.Errorf("%s queries its offset in %s/%d: %w", c.id, topic, queue, err)
			}
			for p, before := c.progress(topic, queue), int64(noOffset); p.next != before && !c.failed(); {
				before = p.next
				batch, err := c.pull(topic, queue, 32)
				if err != nil {
					return received, fmt.Errorf("%s pulls %s/%d from %d: %w", c.id, topic, queue, before, err)
				}
				received = append(received, batch...)
			}
		}
	}
	return received, nil
}

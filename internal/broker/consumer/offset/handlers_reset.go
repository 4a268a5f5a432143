package offset

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/broker/consumer/rewind"
	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/paging"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/audit"
)

// ResetBody is the body of RESET_CONSUMER_CLIENT_OFFSET and of the answer to INVOKE_BROKER_TO_RESET_OFFSET
// (RocketMQ ResetOffsetBody).
type ResetBody struct {
	OffsetTable fastjson.Map[protocol.MessageQueue, int64] `json:"offsetTable"`
}

// resetBodyC is the list form for C++ clients (RocketMQ ResetOffsetBodyForC).
type resetBodyC struct {
	OffsetTable []queueOffset `json:"offsetTable"`
}

type queueOffset struct {
	BrokerName string `json:"brokerName"`
	QueueID    int32  `json:"queueId"`
	Topic      string `json:"topic"`
	Offset     int64  `json:"offset"`
}

// reset is INVOKE_BROKER_TO_RESET_OFFSET: to an explicit offset, or to a time (−1: the end). A server-side reset waits for
// the group's next pull. That would move only one member of a broadcasting group, so those are notified instead.
func (h *Handlers) reset(ctx context.Context, c remoting.Call[protocol.ResetOffsetRequest]) (*remoting.Reply, error) {
	r, serverSide := c.Header, h.ServerSideReset()
	if serverSide && r.RewindOnly == nil && !r.IsForce && (r.QueueID == nil || *r.QueueID < 0) {
		r.RewindOnly = new(true) // mqadmin's -f false. Java's request for one queue never sets isForce, so there it means nothing.
	}
	if (serverSide || returnsOnPull(r)) && h.Replica() {
		return nil, protocol.Errorf(protocol.SystemError, "Can not reset offset in slave broker")
	}
	move := Move{Group: r.Group, Topic: r.Topic, RewindOnly: r.RewindOnly != nil && *r.RewindOnly || !serverSide && !r.IsForce && !explicit(r)}
	if r.QueueID == nil || *r.QueueID < 0 {
		move.Timestamp = &r.Timestamp
	}
	targets, uncommitted, err := h.targets(r, move.RewindOnly)
	if err != nil {
		return nil, err
	}
	move.Targets = targets
	if move.RewindOnly && !r.IsForce {
		if err := h.checkUncommitted(&move, uncommitted); err != nil {
			return nil, err
		}
	}
	reply, err := paging.Reply(h.resetBody(move), nil)
	if err != nil {
		return nil, err
	}
	if err := h.audited(c.Caller(), move, func() error { return h.moveMembers(ctx, r, move, serverSide) }); err != nil {
		return nil, err
	}
	return reply, h.settle(ctx)
}

// audited makes an operator's move, and reports the offsets before and after it to the audit log.
func (h *Handlers) audited(caller any, m Move, move func() error) error {
	before, after := map[string]int64{}, map[string]int64{}
	for id, target := range m.Targets {
		key := fmt.Sprintf("offset.%s.%d", m.Topic, id)
		if have, err := h.committed(m.Group, m.Topic, id); err != nil {
			return err
		} else if after[key] = target; have >= 0 {
			before[key] = have
		}
	}
	err := move()
	if err == nil {
		audit.Changed(caller, "Group:"+m.Group, before, after)
	}
	return err
}

// checkUncommitted is for the queues in which a move may only go back and its group has no offset. Nothing shows how far the group has
// consumed there, so only the queue's start is known to skip nothing. Running broadcasting clients are compared one by one instead.
func (h *Handlers) checkUncommitted(m *Move, queues []int32) error {
	members := h.Online(m.Group)
	broadcasting := len(members) > 0 && !slices.ContainsFunc(members, func(c Consumer) bool { return !c.Broadcasting })
	static := h.Static(m.Topic)
	for _, id := range queues {
		switch minOffset, _ := h.Queues.QueueBounds(m.Topic, id); {
		case m.Targets[id] <= minOffset && (static || !broadcasting):
			m.Targets[id] = 0 // in a static topic, only a stored 0 leads into the queue's earlier items, also for a broadcasting client
		case broadcasting:
			m.unstored = append(m.unstored, id)
		default:
			return protocol.Errorf(protocol.SystemError, "group %q has no offset in topic %q queue %d, so the reset could skip messages; "+
				"use quorate group reset, which first shows what it would change", m.Group, m.Topic, id)
		}
	}
	return nil
}

func (h *Handlers) resetBody(m Move) ResetBody {
	body := ResetBody{OffsetTable: fastjson.Map[protocol.MessageQueue, int64]{}}
	for id, target := range m.Targets {
		body.OffsetTable[protocol.MessageQueue{BrokerName: h.BrokerName, QueueID: id, Topic: m.Topic}] = target
	}
	return body
}

// moveMembers is move for a group whose consumers may have positions of their own. r is the header of their notification.
func (h *Handlers) moveMembers(ctx context.Context, r *protocol.ResetOffsetRequest, m Move, serverSide bool) error {
	var broadcasters []string
	for _, member := range h.Online(m.Group) {
		if member.Broadcasting {
			broadcasters = append(broadcasters, member.ClientID)
		}
	}
	pushes := !serverSide || len(broadcasters) > 0
	if pushes {
		if err := h.push(r, h.resetBody(m), m.RewindOnly); err != nil {
			return err
		}
	}
	switch {
	case returnsOnPull(r), !pushes && m.RewindOnly && h.broadcasts(m.Group, m.Topic): // a pending reset could move a client forward
		m.set = h.Table.ReturnTo
	case pushes:
		m.set = h.Table.overwrite
	default:
		m.set = h.Table.SetReset
	}
	stored := m
	stored.Targets = maps.Clone(m.Targets)
	for _, id := range m.unstored {
		delete(stored.Targets, id)
	}
	if err := h.move(ctx, stored); err != nil {
		return err
	}
	h.resetAbsent(m, broadcasters, serverSide)
	return nil
}

// broadcasts reports whether a group's members, or its last known ones, keep their own offsets.
func (h *Handlers) broadcasts(group, topic string) bool {
	if members := h.Online(group); len(members) > 0 {
		return slices.ContainsFunc(members, func(m Consumer) bool { return m.Broadcasting })
	}
	return h.Rewinds.HasClients(rewind.Reader{Topic: topic, Group: group})
}

// resetAbsent applies a reset to the consumers that were not notified.
func (h *Handlers) resetAbsent(m Move, notified []string, serverSide bool) {
	h.Rewinds.ResetAbsent(rewind.Reader{Topic: m.Topic, Group: m.Group}, m.Targets, m.RewindOnly, notified)
	if !serverSide { // otherwise the pull that takes the reset does this
		for id, target := range m.Targets {
			h.Rewinds.ResetGroup(m.Group, rewind.Queue{Topic: m.Topic, ID: id}, target)
		}
	}
}

// returnsOnPull reports whether a reset moves a consumer only when it pulls from beyond the target. A pending reset or a notification
// would also move one forward that is behind the group's offset.
func returnsOnPull(r *protocol.ResetOffsetRequest) bool {
	return r.RewindOnly != nil && *r.RewindOnly && !r.IsForce
}

// explicit reports whether a reset names an offset rather than a time.
func explicit(r *protocol.ResetOffsetRequest) bool {
	return r.Offset != nil && *r.Offset >= 0 && r.QueueID != nil && *r.QueueID >= 0
}

// targets returns the new offsets by queue id, and the queues in which the group has no offset.
func (h *Handlers) targets(r *protocol.ResetOffsetRequest, rewindOnly bool) (targets map[int32]int64, uncommitted []int32, _ error) {
	queues, ok := h.Names.Queues(r.Topic)
	if !ok {
		return nil, nil, protocol.Errorf(protocol.TopicNotExist, "topic %q does not exist%s", r.Topic, names.LMQAdvice(r.Topic))
	}
	if !h.Names.HasGroup(r.Group) {
		return nil, nil, protocol.Errorf(protocol.SubscriptionGroupNotExist, "subscription group %q does not exist", r.Group)
	}
	targets = map[int32]int64{}
	first, end := int32(0), queues
	if r.QueueID != nil && *r.QueueID >= 0 {
		if *r.QueueID >= queues {
			return nil, nil, protocol.Errorf(protocol.SystemError, "queueId %d is outside the range 0 to %d of topic %q", *r.QueueID, queues-1, r.Topic)
		}
		first, end = *r.QueueID, *r.QueueID+1
	}
	for id := first; id < end; id++ {
		target, err := h.target(r, id)
		if err != nil {
			return nil, nil, err
		}
		have, err := h.committed(r.Group, r.Topic, id)
		if err != nil {
			return nil, nil, err
		}
		if have < 0 {
			uncommitted = append(uncommitted, id)
		} else if rewindOnly {
			target = min(target, have)
		}
		targets[id] = target
	}
	if rewindOnly {
		return targets, uncommitted, h.lowerToProgress(r.Group, r.Topic, targets)
	}
	return targets, uncommitted, nil
}

// lowerToProgress lowers the offsets that would skip messages which a group is known to have missed.
func (h *Handlers) lowerToProgress(group, topic string, offsets map[int32]int64) (err error) {
	for id, offset := range offsets {
		if offsets[id], err = h.Rewinds.LowerToProgress(group, rewind.Queue{Topic: topic, ID: id}, offset); err != nil {
			return err
		}
	}
	return nil
}

func (h *Handlers) target(r *protocol.ResetOffsetRequest, id int32) (int64, error) {
	minOffset, maxOffset, err := logread.QueueBounds(h.Queues, r.Topic, id)
	if err != nil {
		return 0, err
	}
	switch {
	case explicit(r):
		// A rewind may name an expired offset, because only the start of a static topic's item leads into the item before.
		if *r.Offset < minOffset && (r.RewindOnly == nil || !*r.RewindOnly) || *r.Offset > maxOffset {
			return 0, protocol.Errorf(protocol.SystemError, "offset %d is outside the range %d to %d of topic %q queue %d",
				*r.Offset, minOffset, maxOffset, r.Topic, id)
		}
		return *r.Offset, nil
	case r.Timestamp < 0:
		return maxOffset, nil
	default:
		offset, err := h.Queues.OffsetByTime(r.Topic, id, r.Timestamp, false)
		return max(minOffset, offset), err
	}
}

// push tells the online members, as brokers before useServerSideResetOffset do.
func (h *Handlers) push(r *protocol.ResetOffsetRequest, body ResetBody, rewindOnly bool) error {
	members := h.Online(r.Group)
	if len(members) == 0 {
		return protocol.Errorf(protocol.ConsumerNotOnline, "group %q has no online consumer to notify; start one, or set useServerSideResetOffset=true", r.Group)
	}
	object, err := fastjson.Marshal(body)
	if err != nil {
		return err
	}
	var listed resetBodyC
	targets := rewind.Targets{}
	for mq, offset := range body.OffsetTable {
		targets[mq.QueueID] = offset
		listed.OffsetTable = append(listed.OffsetTable, queueOffset{mq.BrokerName, mq.QueueID, mq.Topic, offset})
	}
	slices.SortFunc(listed.OffsetTable, func(a, b queueOffset) int { return cmp.Compare(a.QueueID, b.QueueID) })
	list, err := fastjson.Marshal(listed)
	if err != nil {
		return err
	}
	var failed error
	for _, m := range members {
		payload := object
		if m.Language == protocol.CPP {
			payload = list
		}
		notice := protocol.NewRequest(&protocol.ResetConsumerClientOffsetRequest{ResetOffsetRequest: *r}, payload)
		undo := func() {}
		if m.Broadcasting { // first, because the client may pull as soon as it is notified
			undo = h.Rewinds.ResetClient(rewind.Reader{Topic: r.Topic, Group: r.Group, Client: m.ClientID}, targets, rewindOnly)
			if rewindOnly { // a notification would also move it forward
				continue
			}
		}
		if returnsOnPull(r) {
			continue
		}
		if err := m.Oneway(notice); err != nil {
			undo()
			failed = protocol.Errorf(protocol.SystemError, "cannot notify consumer %q of the offset reset: %v; repeat the reset", m.ClientID, err)
		}
	}
	return failed
}

// correctionBody is the answer of QUERY_CORRECTION_OFFSET (RocketMQ QueryCorrectionOffsetBody).
type correctionBody struct {
	CorrectionOffsets map[int32]int64 `json:"correctionOffsets"`
}

// correct is QUERY_CORRECTION_OFFSET: per queue the smallest offset of all groups but the filtered ones; where even that lies
// beyond the compared group's offset nothing has to be corrected, which MaxInt64 says.
func (h *Handlers) correct(_ context.Context, c remoting.Call[protocol.QueryCorrectionOffsetRequest]) (*remoting.Reply, error) {
	r := c.Header
	least := map[int32]int64{}
	filtered := strings.Split(r.FilterGroups, ",")
	for _, g := range h.Table.Groups(r.Topic) {
		if slices.Contains(filtered, g) {
			continue
		}
		for id, offset := range h.Table.Offsets(g, r.Topic) {
			minOffset, _ := h.Queues.QueueBounds(r.Topic, id)
			if have, ok := least[id]; offset >= minOffset && (!ok || offset < have) {
				least[id] = offset
			}
		}
	}
	for id, compared := range h.Table.Offsets(r.CompareGroup, r.Topic) {
		if offset, ok := least[id]; ok && offset > compared {
			least[id] = math.MaxInt64
		}
	}
	return paging.Reply(correctionBody{least}, nil)
}

// timeSpanBody is the answer of QUERY_CONSUME_TIME_SPAN (RocketMQ QueryConsumeTimeSpanBody). Times are ms.
type timeSpanBody struct {
	ConsumeTimeSpanSet []timeSpan `json:"consumeTimeSpanSet"`
}

type timeSpan struct {
	MessageQueue     protocol.MessageQueue `json:"messageQueue"`
	MinTimeStamp     int64                 `json:"minTimeStamp"`
	MaxTimeStamp     int64                 `json:"maxTimeStamp"`
	ConsumeTimeStamp int64                 `json:"consumeTimeStamp"`
	DelayTime        int64                 `json:"delayTime"`
}

// timeSpan is QUERY_CONSUME_TIME_SPAN.
func (h *Handlers) timeSpan(_ context.Context, c remoting.Call[protocol.QueryConsumeTimeSpanRequest]) (*remoting.Reply, error) {
	r := c.Header
	queues, ok := h.Names.Queues(r.Topic)
	if !ok {
		return nil, protocol.Errorf(protocol.TopicNotExist, "topic %q does not exist", r.Topic)
	}
	var failed error
	storeTime := func(id int32, offset int64) int64 {
		stored, err := h.Queues.StoreTime(r.Topic, id, offset)
		failed = cmp.Or(failed, err)
		return stored
	}
	body := timeSpanBody{ConsumeTimeSpanSet: []timeSpan{}}
	for id := range queues {
		minOffset, maxOffset, err := logread.QueueBounds(h.Queues, r.Topic, id)
		if err != nil {
			return nil, err
		}
		if maxOffset <= minOffset {
			continue
		}
		span := timeSpan{
			MessageQueue: protocol.MessageQueue{BrokerName: h.BrokerName, QueueID: id, Topic: r.Topic},
			MinTimeStamp: storeTime(id, minOffset),
			MaxTimeStamp: storeTime(id, maxOffset-1),
		}
		span.ConsumeTimeStamp = span.MinTimeStamp
		have, err := h.committed(r.Group, r.Topic, id)
		if err != nil {
			return nil, err
		}
		if have = h.Filtered.Next(r.Group, r.Topic, id, have); have > minOffset {
			span.ConsumeTimeStamp = storeTime(id, min(have, maxOffset)-1)
			if have < maxOffset {
				span.DelayTime = h.Table.now().UnixMilli() - storeTime(id, have)
			}
		} else {
			span.DelayTime = h.Table.now().UnixMilli() - span.MinTimeStamp
		}
		body.ConsumeTimeSpanSet = append(body.ConsumeTimeSpanSet, span)
	}
	if failed != nil {
		return nil, failed
	}
	return paging.Reply(body, nil)
}

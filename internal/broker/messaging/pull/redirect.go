package pull

import (
	"context"
	"errors"

	"github.com/quorate/quorate/internal/broker/consumer/rewind"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/store"
)

// redirect reports whether it has taken over a pull that must continue elsewhere: after a reset, or back from a lost tail.
func (o *op) redirect() bool {
	target, ok, err := o.redirection()
	switch p := &o.place; {
	case err == nil && !ok:
		return false
	case errors.Is(err, rewind.ErrArchived):
		o.block(o.lookUpLostTail, o.run)
	case err != nil:
		o.fail(o.h.readFailed(err))
	case p.queue != nil && p.index > 0 && target <= p.item().StartOffset: // the target may be in an earlier item of a static queue
		o.away(func(ctx context.Context) error { return o.resume(ctx, p.item().LogicOffset) })
	case o.rewound:
		o.h.deps.Meter.Missed()
		o.away(func(context.Context) error {
			r := &o.result
			r.MinOffset, r.MaxOffset = o.h.deps.Queues.QueueBounds(o.topic.Name, o.view.QueueID)
			r.NextBegin, o.reply.Code, o.reply.Remark = target, protocol.PullOffsetMoved, store.OffsetReset.String()
			o.translate()
			return nil
		})
	default:
		o.moved(target, store.OffsetReset)
	}
	return true
}

func (o *op) redirection() (target int64, ok bool, err error) {
	h, v := o.h, &o.view
	if h.deps.Replica() {
		return 0, false, nil
	}
	if h.live.Load().ServerSideReset {
		target, ok = h.deps.Progress.TakeReset(o.group.Name, o.topic.Name, v.QueueID)
	}
	c := rewind.Consumer{
		Queue: rewind.Queue{Topic: o.topic.Name, ID: v.QueueID}, Group: o.group.Name, Connection: o.x.Conn.ID(), Forwarded: o.origin,
	}
	switch {
	case ok:
		h.deps.Rewinds.ResetGroup(c.Group, c.Queue, target)
		h.deps.Rewinds.Trust(c)
		h.deps.Rewinds.NotePull(c, min(target, v.QueueOffset))
		return target, true, nil
	case v.CommitOffset > v.QueueOffset && h.deps.Rewinds.Active(): // a client that was moved back may still have its old commit
		v.SysFlag &^= flagCommit
	}
	consumed := int64(-1)
	if v.SysFlag&flagCommit != 0 {
		consumed = v.CommitOffset
	}
	if target, ok, err = h.deps.Rewinds.Pull(c, v.QueueOffset, consumed); ok {
		o.rewound, o.recreated, o.reason = true, h.deps.Rewinds.Recreated(c), h.deps.Rewinds.Reason(c)
		h.deps.Rewinds.NotePull(c, target)
	} else if err == nil {
		h.deps.Rewinds.NotePull(c, v.QueueOffset)
	}
	return target, ok, err
}

// concludeMove precedes every response, and acts on one that changes the consumer's position.
func (o *op) concludeMove() {
	if o.reply.Code != protocol.PullOffsetMoved {
		return
	}
	o.reportMove()
	if o.ignoresMoves() {
		o.reply.Code = protocol.PullRetryImmediately
		return
	}
	o.h.deps.Rebalances.Moved(o.group.Name, o.x.Conn.ID(), &o.x.Command)
}

// ignoresMoves reports whether the client would answer PULL_OFFSET_MOVED with the same pull for ever. An older Java push consumer that
// is broadcasting reads its former offset from its file again. It does follow the next offset of any other response, and keeps its buffer.
// See https://github.com/apache/rocketmq/issues/7740.
func (o *op) ignoresMoves() bool {
	if c := o.x.Command; c.Language != protocol.Java || c.Version >= protocol.Version5_3_1 || o.place.physical {
		return false
	}
	g, _, _ := o.h.deps.Clients.Consumers(o.group.Name)
	return g.MessageModel == protocol.Broadcasting && g.ConsumeType == protocol.ConsumePassively
}

// reportMove records the move. A consumer that only looks for its start is left out. So are tools,
// and the parts of a static queue that another replica group holds, which records their moves itself.
func (o *op) reportMove() {
	d, p := &o.h.deps, &o.place
	m := rewind.Move{Group: o.group.Name, Topic: o.topic.Name, QueueID: o.view.QueueID, From: o.view.QueueOffset, To: o.result.NextBegin, Reason: o.reason}
	starts := m.From < 0 || m.From == 0 && d.Progress.Query(m.Group, m.Topic, m.QueueID) < 0
	if starts || m.Group == names.ResentGroup || p.queue != nil && p.item().Broker != o.topic.Mapping.Broker {
		return
	}
	if p.queue != nil {
		m.QueueID, m.From = p.id, p.offset
	}
	switch {
	case m.From == m.To:
		return
	case o.rewound:
	case o.reply.Remark == store.OffsetReset.String():
		m.Reason = rewind.Reset
	case m.From < m.To:
		m.Reason = rewind.Expired
	default:
		m.Reason = rewind.BeyondEnd
	}
	d.Moved(m)
}

// lookUpLostTail reads the archive.
func (o *op) lookUpLostTail(context.Context) error {
	if err := o.h.deps.Rewinds.LookUp(rewind.Queue{Topic: o.topic.Name, ID: o.view.QueueID}); err != nil {
		return o.h.readFailed(err)
	}
	return nil
}

// Origin returns the fields with which a former master passes on a broadcasting client's request. The master has no heartbeat of that
// client, and would treat its position as that of its group.
func (h *Handlers) Origin(x *remoting.Exchange) protocol.ExtFields {
	id, broadcasts, _ := h.deps.Rewinds.Client(rewind.Consumer{Group: x.Command.Ext.Get("consumerGroup"), Connection: x.Conn.ID()})
	if !broadcasts {
		return nil
	}
	return protocol.ExtFields{}.Add("quorateClientId", id).Add("quorateBroadcasts", "true")
}

// originOf reads the fields of a forwardedPull, or of a pull that a former master has passed on.
func originOf(ext protocol.ExtFields) rewind.Forwarded {
	const clientBytesMax, idBytesMax = 64, 255
	client, ok := ext.Lookup("quorateClient")
	if !ok {
		client, _ = ext.Lookup(protocol.FieldBornHost)
	}
	id, _ := ext.Lookup("quorateClientId")
	return rewind.Forwarded{
		Client: string(client[:min(len(client), clientBytesMax)]), ID: string(id[:min(len(id), idBytesMax)]), Broadcasts: ext.Get("quorateBroadcasts") == "true",
	}
}

package pull

import (
	"errors"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/broker/backup/archive"
	"github.com/quorate/quorate/internal/message/filter"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/store"
)

// code maps the store's status to a response code, as RocketMQ's PullMessageProcessor does.
func (o *op) code() protocol.ResponseCode {
	if o.result.Status != store.Found && !o.result.SuggestFromReplica && o.h.follows() {
		return protocol.PullRetryImmediately // at the master
	}
	if o.early {
		return protocol.PullNotFound
	}
	switch o.result.Status {
	case store.Found:
		return protocol.Success
	case store.MessageWasRemoving, store.NoMatchedMessage:
		return protocol.PullRetryImmediately
	case store.OffsetOverflowBadly:
		if o.h.follows() {
			return protocol.PullRetryImmediately // at the broker that the answer suggests
		}
		if o.h.deps.Replica() && !o.h.live.Load().OffsetCheck {
			return protocol.PullNotFound // what is ahead of this replica comes back with the master
		}
		return protocol.PullOffsetMoved
	case store.NoMatchedLogicQueue, store.NoMessageInQueue:
		if o.offset != 0 {
			return protocol.PullOffsetMoved
		}
		return protocol.PullNotFound
	case store.OffsetFoundNull, store.OffsetOverflowOne:
		return protocol.PullNotFound
	default:
		return protocol.PullOffsetMoved
	}
}

// moved tells the client to go on elsewhere.
func (o *op) moved(next int64, status store.GetStatus) {
	minOffset, maxOffset := o.h.deps.Queues.QueueBounds(o.topic.Name, o.view.QueueID)
	o.early = false
	o.result = store.GetResult{Status: status, NextBegin: next, MinOffset: minOffset, MaxOffset: maxOffset, Views: o.result.Views[:0]}
	o.respond()
}

// respond answers with the result.
func (o *op) respond() {
	h, r := o.h, &o.result
	code := o.code()
	if code == protocol.Success {
		h.deps.Meter.Pulled(o.view.ConsumerGroup, o.view.Topic, int64(r.Count), int64(r.Bytes), time.Since(o.x.Received))
	} else {
		h.deps.Meter.Missed()
	}
	if o.view.SysFlag&flagCommit == 0 {
		o.notePosition()
	}
	o.noteBacklog()
	for i := range r.Views {
		o.parts = append(o.parts, r.Views[i].Bytes)
	}
	o.reply.Code, o.reply.Remark, o.reply.Parts = code, r.Status.String(), o.parts
	o.translate()
	o.concludeMove()
	o.reply.Ext = o.header()
	if o.batch != nil { // both call written, now or later
		o.batch.Respond(o.x, &o.reply)
	} else {
		o.x.Respond(&o.reply)
	}
}

// fail answers an error; the header's four offsets are always there, since the Java client does not decode without.
func (o *op) fail(err error) {
	code, text, forbidden := protocol.SystemError, "internal error", int32(0)
	switch e := err.(type) { //nolint:errorlint // both types are made here and are not wrapped
	case *refusal:
		code, text, forbidden = e.code, e.remark, e.forbidden
	case *protocol.Error:
		code, text = e.Code, e.Remark
	default:
		if errors.Is(err, archive.ErrUnavailable) {
			text = archive.Remark(err)
		}
	}
	o.reply.Code, o.reply.Remark, o.reply.Parts = code, text, nil
	o.ext = o.header()
	if forbidden > 0 {
		o.number(keyForbidden, int64(forbidden))
	}
	if o.passedOn {
		o.ext = o.ext.Add(protocol.FieldPassedOn, protocol.PassedOnUnstored)
	}
	o.reply.Ext = o.ext
	x := o.x
	x.Respond(&o.reply)
}

// Keys of the answer (RocketMQ PullMessageResponseHeader).
var (
	keySuggest   = []byte("suggestWhichBrokerId")
	keyNext      = []byte("nextBeginOffset")
	keyMin       = []byte("minOffset")
	keyMax       = []byte("maxOffset")
	keyTopicFlag = []byte("topicSysFlag")
	keyGroupFlag = []byte("groupSysFlag")
	keyForbidden = []byte("forbiddenType")
)

func (o *op) header() protocol.ExtFields {
	o.ext, o.used = o.ext[:0], 0
	suggest := int64(0)
	if o.group != nil && o.h.live.Load().SlaveRead {
		suggest = o.group.BrokerID
		if o.result.SuggestFromReplica {
			suggest = o.group.WhichBrokerWhenSlow
		} else if o.h.follows() {
			suggest = 0
		}
	}
	o.number(keySuggest, suggest)
	o.number(keyNext, o.result.NextBegin)
	o.number(keyMin, o.result.MinOffset)
	o.number(keyMax, o.result.MaxOffset)
	if o.topic != nil && o.group != nil {
		o.number(keyTopicFlag, int64(o.topic.SysFlag))
		o.number(keyGroupFlag, int64(o.group.SysFlag))
	}
	o.staticFields()
	return o.ext
}

func (o *op) number(key []byte, v int64) {
	b := strconv.AppendInt(o.scratch[o.used:o.used:len(o.scratch)], v, 10)
	o.used += len(b)
	o.ext = append(o.ext, protocol.ExtField{Key: key, Value: b})
}

// opBufferBytesMax bounds the buffers that a pooled op keeps.
const opBufferBytesMax = 64 << 10

// written gives the messages back once the answer is on the wire, or dropped with its connection.
func (o *op) written() {
	o.quota.Close()
	for i := range o.result.Views {
		o.result.Views[i].Release()
	}
	clear(o.result.Views)
	clear(o.parts)
	o.filter.Reset()
	if cap(o.own)+o.filter.RetainedBytes() > opBufferBytesMax {
		o.own, o.filter = nil, filter.Tags{}
	}
	done := o.reply.Done
	*o = op{
		h: o.h, own: o.own[:0], filter: o.filter, result: store.GetResult{Views: o.result.Views[:0]}, parts: o.parts[:0], ext: o.ext[:0],
	}
	o.reply.Done = done
	o.h.ops.Put(o)
}

package produce

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/broker/messaging/dedup"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/replication"
	"github.com/quorate/quorate/internal/store"
)

// op is one send on its way from the request to its answer. Pooled: the buffers below grow to what sends need.
type op struct {
	h     *Handlers
	x     *remoting.Exchange
	view  protocol.SendView // aliases the request, or own after detach
	body  []byte
	born  netip.AddrPort
	topic *topic.Config // as asked for
	queue int32         // as answered, also when the message goes elsewhere
	slow  bool          // runs in a goroutine of its own, so that it may write files

	msg     message.Message
	batch   []message.Message
	entries []message.BatchEntry
	props   message.Properties // working copy
	unique  []byte             // the message's unique key, for the answer; in props
	name    []byte             // of the topic, for the meter
	own     []byte             // copy of the request, once detached
	size    int64
	due     int64        // of a timer message, in ms
	result  write.Result // while it waits to be answered
	dedup   dedup.Send
	account account
	creator topic.Creator // set only if the topic was missing
	place   place         // only for a static topic

	entryProps message.Properties // the properties of a batch's entries, one after another

	followers []follower // the later sends of the run that this one began
	sizes     []int64    // of the followers
	uniques   []byte     // their unique keys

	reply   remoting.Reply
	ext     protocol.ExtFields
	ending  jsonEnding
	scratch []byte // values of ext
}

// opBufferBytesMax bounds the buffers that a pooled op keeps.
const opBufferBytesMax = 64 << 10

func (h *Handlers) sendV1(x *remoting.Exchange) { h.send(x, protocol.DecodeSendV1) }

func (h *Handlers) sendV2(x *remoting.Exchange) { h.send(x, protocol.DecodeSendV2) }

func (h *Handlers) send(x *remoting.Exchange, decode func(protocol.ExtFields, *protocol.SendView) error) {
	o := h.ops.Get().(*op)
	o.x = x
	if err := decode(x.Command.Ext, &o.view); err != nil {
		o.refuse(err)
		return
	}
	o.body, o.born = x.Command.Body, bornHost(x, o.view.PassedOn)
	o.identify(x.Conn, &x.Command)
	o.run()
}

// run checks, converts and submits. It may be called a second time, in a goroutine, when the first try found that a topic
// or a group has to be made.
func (o *op) run() {
	switch err := o.prepare(); {
	case errors.Is(err, errNeedsFiles):
		o.detach()
	case err != nil:
		o.refuse(err)
	case o.topic.Mapping != nil:
		o.submitStatic()
	case o.view.Batch:
		o.submitBatch()
	default:
		o.submit()
	}
}

// errBusy refuses a send that would have to wait while too many bytes wait already.
var errBusy = protocol.Errorf(protocol.SystemBusy, "too many sends are waiting for topic or group creation; retry later")

// detach copies the request, which is only borrowed from the connection, and goes on in a goroutine: creating a topic
// waits for the disk, which the connection's reader must not.
func (o *op) detach() {
	v := &o.view
	size := 0
	fields := [...]*[]byte{&v.ProducerGroup, &v.Topic, &v.DefaultTopic, &v.Properties, &v.BrokerName, &v.Namespace, &o.body}
	for _, f := range fields {
		size += len(*f)
	}
	if !o.x.Keep(size) {
		o.refuse(errBusy)
		return
	}
	o.own = slices.Grow(o.own[:0], size)
	for _, f := range fields {
		start := len(o.own)
		o.own = append(o.own, *f...)
		*f = o.own[start:len(o.own):len(o.own)]
	}
	o.slow = true
	o.h.slow.Go(o.run)
}

// submit hands over a single message.
func (o *op) submit() {
	h, m := o.h, &o.msg
	live := h.live.Load()
	m.Topic, m.QueueID = o.topic.Name, o.queue
	m.Flag, m.SysFlag = o.view.Flag, message.SysFlag(o.view.SysFlag)
	m.Body = o.body
	m.BornTimestamp, m.BornHost, m.StoreHost = o.view.BornTimestamp, o.born, h.cfg.StoreHost
	m.ReconsumeTimes = o.view.ReconsumeTimes
	if o.topic.FilterType == topic.MultiTag {
		m.SysFlag |= message.FlagMultiTags
	}
	m.Properties = append(o.props[:0], o.view.Properties...)
	if err := o.redirect(); err != nil {
		if errors.Is(err, errNeedsFiles) {
			o.detach()
			return
		}
		o.refuse(err)
		return
	}
	has := o.mark(live)
	if !o.awaitTransactions(&has) {
		o.detach()
		return
	}
	if err := o.admit(live, &has); err != nil {
		o.refuse(err)
		return
	}
	o.props, o.unique = m.Properties, has.unique
	o.size = int64(len(o.body) + len(m.Properties))
	if err := o.charge(1); err != nil {
		o.refuse(err)
		return
	}
	noWait, guard := message.NoWait(has.wait), o.guardSingle(&has)
	if o.slow {
		h.deps.Writer.Submit(write.Request{Message: m, Received: o.x.Received, NoWait: noWait, Guard: guard}, o)
	} else {
		h.readingOf(o.x).stage(o, noWait, guard)
	}
}

// admit checks the features and the size of a single message, and diverts it if it has to wait.
func (o *op) admit(live *current, has *asked) error {
	m := &o.msg
	if err := o.admitLight(m, has, false); err != nil {
		return err
	}
	has.timerAllowed = true
	if err := checkFeatures(m, has); err != nil {
		return err
	}
	o.prioritize(has)
	if has.special() {
		if err := o.divert(live, has); err != nil {
			return err
		}
		*has = askedBy(m.Properties)
	}
	return checkSize(m, o.topic.Name)
}

// divert checks what only some messages ask for, and sends half messages and delayed ones to where they wait.
func (o *op) divert(live *current, has *asked) error {
	if err := o.h.deps.Tombstones.Check(o.msg.Topic); err != nil {
		return protocol.Errorf(CodeOf(&write.Error{Stage: write.Admission, Err: err}), "%v", err)
	}
	timed := has.timed(&o.msg)
	half, err := o.prepared(live, has)
	if err != nil {
		return err
	}
	if timed {
		o.due, err = o.h.deps.Timers.Admit(&o.msg)
	} else if !half {
		o.h.cfg.Levels.Park(&o.msg, o.x.Received)
	}
	return err
}

// Written answers from the completion of the write, together with the others that it completes.
func (o *op) Written(r *write.Result, g *replication.Group) {
	if g == nil || !o.h.collect(o, r, g) {
		o.tell(r, time.Now(), nil)
	}
}

// tell answers a send that was submitted, in b where there is one.
func (o *op) tell(r *write.Result, now time.Time, b *remoting.Batch) {
	h := o.h
	o.reply.Code = h.codeOf(r.Err)
	if r.Err != nil {
		o.reply.Remark = r.Err.Error()
	}
	if original := o.dedup.Original; original != nil {
		o.queue, o.due = original.QueueID, original.Due
	} else {
		o.count(r, now.Sub(o.x.Received))
	}
	if r.Stored() {
		if o.reply.Code == protocol.SystemError {
			h.deps.Logger.Error("message stored but not acknowledged", "topic", o.topic.Name, "stage", string(r.Err.Stage), "error", r.Err.Err)
		}
		o.reply.Claim = r.Claim()
		if o.delay(r) {
			return
		}
		o.respondStored(r, b)
		o.respondToFollowers(r, b)
	} else {
		h.deps.Throttle.Table.Refund(&o.account.Send)
		o.nothingStored(r.Err != nil && errors.Is(r.Err, store.ErrDiskFull))
		o.respond(b)
	}
	o.free()
}

// respondStored sends the reply with the position of r.
func (o *op) respondStored(r *write.Result, b *remoting.Batch) {
	if o.x.Command.Serialization == protocol.JSON {
		o.reply.ExtJSON, o.reply.Ext = o.headerJSON(r), nil
	} else {
		o.reply.ExtJSON, o.reply.Ext = nil, o.header(r)
	}
	o.respond(b)
}

// refuse answers before anything was appended; the remark names the stage.
func (o *op) refuse(err error) {
	o.h.deps.Meter.Refused()
	code, text := wire(err)
	o.nothingStored(errors.Is(err, store.ErrDiskFull))
	o.reply.Code, o.reply.Remark = code, string(write.Admission)+": "+text
	o.respond(nil)
	o.free()
}

func (o *op) nothingStored(full bool) {
	switch {
	case o.view.PassedOn && full:
		o.reply.Ext = diskFull
	case o.view.PassedOn:
		o.reply.Ext = unstored
	}
}

func (o *op) respond(b *remoting.Batch) {
	if b != nil {
		b.Respond(o.x, &o.reply)
	} else {
		o.x.Respond(&o.reply)
	}
}

func (o *op) free() {
	clear(o.followers)
	o.followers, o.sizes, o.uniques = o.followers[:0], o.sizes[:0], o.uniques[:0]
	clear(o.batch)
	clear(o.entries)
	o.dedup, o.result, o.reply = dedup.Send{}, write.Result{}, remoting.Reply{}
	o.batch, o.entries, o.ext = o.batch[:0], o.entries[:0], o.ext[:0]
	if cap(o.own) > opBufferBytesMax {
		o.own = nil
	}
	if cap(o.entryProps) > opBufferBytesMax {
		o.entryProps = nil
	}
	if cap(o.entries) > batchEntriesKept {
		o.batch, o.entries, o.scratch = nil, nil, nil
	}
	o.recycle()
}

// recycle is free for an op that has only checked a single send.
func (o *op) recycle() {
	o.x, o.topic, o.body, o.unique, o.slow, o.due = nil, nil, nil, nil, false, 0
	o.account.reset()
	o.creator = nil
	o.view = protocol.SendView{}
	o.msg = message.Message{}
	o.h.ops.Put(o)
}

func flagText(b bool) string {
	if b {
		return "true"
	}
	return "false"
}

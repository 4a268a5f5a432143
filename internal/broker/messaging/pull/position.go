package pull

import (
	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/consumer/offset"
	"github.com/quorate/quorate/internal/broker/consumer/rewind"
	"github.com/quorate/quorate/internal/message"
)

// notePosition tells retention how far a consumer has read whose pull commits no offset. A replica takes that from its master.
func (o *op) notePosition() {
	d, r := &o.h.deps, &o.result
	if o.early || o.h.deps.Replica() || group.BuiltIn(o.group.Name) {
		return
	}
	p := offset.Pull{Group: o.group.Name, Topic: o.topic.Name, QueueID: o.view.QueueID, From: o.view.QueueOffset, Next: r.NextBegin, Received: r.NextBegin}
	p.Lite = o.view.SysFlag&flagLite != 0
	if filters := o.sql != "" || !o.all; filters {
		p.Received = -1
		if len(r.Views) > 0 {
			p.Received = offsetAfter(r.Views[len(r.Views)-1].Bytes, r.NextBegin)
		}
	}
	c := rewind.Consumer{Group: p.Group, Connection: o.x.Conn.ID()}
	if o.place.physical {
		c.Forwarded = o.origin
	}
	p.Client = d.Rewinds.BroadcastingClient(c)
	d.Progress.NotePull(p)
}

// offsetAfter returns the queue offset after the last of some records, or otherwise if that cannot be read.
func offsetAfter(records []byte, otherwise int64) int64 {
	for size, _ := message.RecordHead(records); size > 0 && int(size) < len(records); size, _ = message.RecordHead(records) {
		records = records[size:]
	}
	last, err := message.DecodeRecord(records, false)
	if err != nil {
		return otherwise
	}
	return min(last.QueueOffset+1, otherwise)
}

package produce

import (
	"bytes"
	"context"

	"github.com/quorate/quorate/internal/broker/access/quota"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// Throttle is what sends need to obey quotas. The zero value limits nothing.
type Throttle struct {
	Table *quota.Table
	// Trusted reports whether a request may come from another broker.
	Trusted func(*remoting.Conn, *protocol.Command) bool
	// Writable fails once this master has begun to give up its lease.
	Writable func() *write.Error
}

// account is the quota state of one send.
type account struct {
	quota.Send

	limited bool
	user    []byte // a copy, because a send may outlive its request's bytes
}

func (a *account) reset() {
	a.limited = false
	a.Reset()
}

// identify notes who is charged. A proxy or former master forwards the original caller's access key, and the gate has
// verified it if authentication is on. The messages that an acting master forwards are the cluster's own writes.
func (o *op) identify(conn *remoting.Conn, cmd *protocol.Command) {
	q := &o.h.deps.Throttle
	if !q.Table.LimitsSends() || bytes.HasPrefix(o.view.ProducerGroup, []byte("InnerProducerGroup_")) && q.Trusted(conn, cmd) {
		return
	}
	o.account.limited, o.account.user = true, append(o.account.user[:0], quota.User(cmd)...)
}

// charge takes the send's tokens, or returns its refusal. A send to a retry or dead-letter topic is a consumer's send-back.
// A replica refuses for its role instead, which tells clients and proxies to look for the master.
func (o *op) charge(messages int) error {
	if !o.account.limited || redelivery(o.topic.Name) || o.h.deps.Replica() {
		return nil
	}
	if o.runTopic() == nil { // a run is admitted as a whole
		if err := o.h.deps.Throttle.Table.AdmitBytes(o.topic.Name); err != nil {
			return err
		}
	}
	caller, size := quota.Caller{Topic: o.view.Topic, User: o.account.user}, len(o.body)+len(o.view.Properties)
	return o.h.deps.Throttle.Table.Admit(&o.account.Send, caller, int64(messages), int64(size))
}

// delay reports whether the acknowledgement waits for a quota. The op then belongs to Resume. The reply's Claim has the lease
// checked again when it leaves.
func (o *op) delay(r *write.Result) bool {
	if !o.account.InDebt() || o.x.Command.Oneway() || !o.x.Yield() {
		return false
	}
	q := &o.h.deps.Throttle
	o.result = *r
	if !q.Table.Delay(&o.account.Send, o) {
		return false
	}
	if q.Writable() != nil { // a switchover may have released the others just before
		q.Table.Release()
	}
	return true
}

// Resume sends a delayed acknowledgement (quota.Response).
func (o *op) Resume(b *remoting.Batch) {
	o.respondStored(&o.result, b)
	o.free()
}

// throttleReply charges a reply message and waits for its debt, on the request's own goroutine.
func (o *op) throttleReply(ctx context.Context, conn *remoting.Conn, cmd *protocol.Command) error {
	table := o.h.deps.Throttle.Table
	o.identify(conn, cmd)
	if err := o.charge(1); err != nil {
		return err
	}
	resumed := make(signal)
	if table.Delay(&o.account.Send, resumed) {
		select {
		case <-resumed:
		case <-ctx.Done():
		}
	}
	return nil
}

// signal is a quota.Response that wakes a goroutine.
type signal chan struct{}

func (s signal) Resume(*remoting.Batch) { close(s) }

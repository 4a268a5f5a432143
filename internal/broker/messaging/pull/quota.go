package pull

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/broker/access/quota"
	"github.com/quorate/quorate/internal/broker/backup/archive"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/store"
)

// openQuota runs while the request's bytes are still valid.
func (o *op) openQuota() {
	caller := quota.Caller{Topic: names.Summary(o.view.Topic), Group: o.view.ConsumerGroup, User: quota.User(&o.x.Command)}
	o.quota = o.h.deps.Quotas.Receive(caller, o.x.Received.Add(o.waitMax()))
}

func (o *op) longPoll() bool { return o.view.SysFlag&flagSuspend != 0 }

// waitMax is how long the pull may be held. Without a long poll, only a quota holds it.
func (o *op) waitMax() time.Duration {
	switch live := o.h.live.Load(); {
	case !o.longPoll():
		return o.h.deps.Quotas.DelayMax()
	case !live.LongPolling:
		return live.ShortPolling
	}
	return min(time.Duration(o.view.SuspendTimeoutMillis)*time.Millisecond, suspendMax)
}

// read is Queues.Get within the pull's quotas. A throttled pull sees a queue that ends at its offset.
func (o *op) read(count, size int, f store.Filter) error {
	queues, id := o.h.deps.Queues, o.view.QueueID
	get := queues.Get
	if o.width > 0 {
		get, count = queues.GetWide, o.width
	}
	if o.quota == nil {
		return get(o.topic.Name, id, o.offset, count, size, f, &o.result)
	}
	low, high := queues.QueueBounds(o.topic.Name, id)
	if o.offset < low || o.offset >= high { // nothing to read, so nothing to wait for
		o.quota.Settle(0, 0)
		err := get(o.topic.Name, id, o.offset, count, size, f, &o.result)
		if err != nil || o.result.Count == 0 {
			return err
		}
		high = o.offset + int64(o.result.Count) // they arrived just now
		o.result.Release()
	}
	if count = o.quota.Allow(int(min(int64(count), high-o.offset))); count == 0 {
		o.result = store.GetResult{Status: store.OffsetOverflowOne, NextBegin: o.offset, MinOffset: low, MaxOffset: high, Views: o.result.Views[:0]}
		return nil
	}
	err := get(o.topic.Name, id, o.offset, count, size, f, &o.result)
	o.quota.Settle(o.result.Count, o.result.Bytes)
	return err
}

// getWithinQuota is get, and waits for tokens. The pull is still throttled if its time ends first.
func (o *op) getWithinQuota(ctx context.Context) error {
	err := archive.Retry(o.x.Conn.Context(), o.get(), o.get)
	for err == nil && o.quota.Throttled() && o.quota.Wait(ctx, suspendMax) {
		err = archive.Retry(o.x.Conn.Context(), o.again(), o.get)
	}
	return err
}

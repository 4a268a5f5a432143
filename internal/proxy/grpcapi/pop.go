package grpcapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/proxy/forward"
)

// initModeMax starts a new consumer group at the end of a queue, unless the whole queue is recent.
const initModeMax = 1

// delivery is a popped message.
type delivery struct {
	record    message.Record
	handle    handle
	inflated  inflated    // set by expand
	converted *pb.Message // set by convert
}

// pop takes the messages that a replica group has now.
func (r *receive) pop(ctx context.Context, broker string) ([]delivery, error) {
	h := &protocol.PopMessageRequest{
		ConsumerGroup: r.group, Topic: r.topic, QueueID: anyQueue, MaxMsgNums: int32(r.batch), InvisibleTime: r.invisible.Milliseconds(),
		InitMode: initModeMax, ExpType: r.filter.kind, Exp: r.filter.expression, Order: &r.settings.Orderly,
	}
	if r.ordered() { // a repeat after a failover then returns the same messages
		h.AttemptID = cmp.Or(r.attemptID, rand.Text())
	}
	if q := &r.service.renewals.quota; r.renew {
		if err := q.take(1); err != nil {
			return nil, err
		}
		q.give(1)
		h.MaxMsgNums = int32(max(min(r.batch, q.limit-int(q.used.Load())), 1))
	}
	if len(r.brokers) == 1 {
		if err := r.within(time.Until(deadlineOf(ctx, time.Now()))).awaitBroker(ctx, broker); err != nil {
			return nil, err
		}
	}
	size := r.service.sizeOf(source{r.subject, broker})
	r.size = size
	count, reserved, err := r.makeRoom(ctx, broker, size.width(int(h.MaxMsgNums)))
	if err != nil {
		return nil, err
	}
	h.MaxMsgNums = int32(min(count, receiveBatchMax))
	c := r.within(time.Until(deadlineOf(ctx, time.Now())))
	var stalled <-chan time.Time
	if len(r.brokers) > 1 { // a notification reports when the group is back
		c, stalled = c.atMost(detourAfter/4), time.After(2*detourAfter)
	}
	request, decode := protocol.Request(h), decodePop
	if r.lite() {
		request, decode = r.litePop(h), decodeLitePop
	}
	finish := func(o outcome) ([]delivery, error) {
		defer r.service.room.give(broker, reserved)
		found, err := decode(o, broker, r.topic)
		if err == nil {
			size.learn(found)
		}
		return found, err
	}
	cmd := c.request(request, nil)
	if count > receiveBatchMax {
		cmd.Ext = cmd.Ext.Add(protocol.FieldWidePop, strconv.Itoa(count))
	}
	done := c.start(ctx, broker, cmd)
	c.origin.session.Flush()
	select {
	case o := <-done:
		return finish(o)
	case <-stalled:
	case <-ctx.Done():
	}
	r.detach(ctx, func(context.Context, *call) {
		if late, err := finish(<-done); err == nil {
			r.release(ctx, late)
		}
	})
	return nil, cmp.Or(ctx.Err(), errSilent(broker))
}

func errSilent(broker string) error {
	return fmt.Errorf("%w (replica group %s does not respond)", forward.ErrUnavailable, broker)
}

// decodePop builds a receipt handle for each record of a POP response.
func decodePop(o outcome, broker, topic string) ([]delivery, error) {
	if responded(o.err, protocol.PollingTimeout) || responded(o.err, protocol.PullNotFound) {
		return nil, nil
	}
	if o.err != nil {
		return nil, o.err
	}
	var h protocol.PopMessageResponse
	if err := protocol.DecodeHeader(o.resp.Ext, &h); err != nil {
		return nil, fmt.Errorf("decode POP response of %s: %w", broker, err)
	}
	starts, counts := parsePopInfo(h.StartOffsetInfo), parsePopInfo(h.OrderCountInfo)
	found := make([]delivery, 0, min(strings.Count(h.MsgOffsetInfo, ",")+len(starts), protocol.WidePopMax))
	for body := o.resp.Body; len(body) > 0; {
		record, err := message.DecodeRecord(body, false)
		if err != nil {
			return nil, fmt.Errorf("decode POP response of %s: %w", broker, err)
		}
		body = body[record.Size:]
		retry := retryOf(record.Topic)
		mark, queue := strconv.FormatInt(retry, 10), strconv.Itoa(int(record.QueueID))
		if string(record.Topic) == topic {
			retry = retryNone
		}
		d := delivery{record: record, handle: handle{
			startOffset: starts[mark+" "+queue], popTime: h.PopTime, invisible: h.InvisibleTime, reviveQueue: int64(h.ReviveQueueID),
			retry: retry, broker: broker, queue: int64(record.QueueID), offset: record.QueueOffset,
		}}
		// A retry under its original topic has its own extra info. A forwarded message may have that of an earlier delivery.
		if info := record.Properties.Get(message.PopCheckpoint); info != "" {
			if own, err := parseHandle(info + " 0"); err == nil && own.popTime == h.PopTime && own.offset == record.QueueOffset {
				d.handle = own
			}
		}
		d.handle.logOffset = record.PhysicalOffset
		if len(counts) > 0 {
			count, ok := counts[mark+" qo"+queue+"%"+strconv.FormatInt(record.QueueOffset, 10)]
			if !ok {
				count = counts[mark+" "+queue]
			}
			d.record.ReconsumeTimes = cmp.Or(int32(count), record.ReconsumeTimes)
		}
		found = append(found, d)
	}
	return found, nil
}

func retryOf(topic []byte) int64 {
	switch {
	case !bytes.HasPrefix(topic, []byte(names.RetryPrefix)):
		return retryNone
	case bytes.ContainsRune(topic, '+'):
		return retryV2
	}
	return retryV1
}

// parsePopInfo reads "retry queue number;..." into numbers by "retry queue".
func parsePopInfo(info string) map[string]int64 {
	numbers := map[string]int64{}
	for entry := range strings.SplitSeq(info, ";") {
		key, digits, _ := strings.CutLast(entry, " ")
		if n, err := strconv.ParseInt(digits, 10, 64); key != "" && err == nil {
			numbers[key] = n
		}
	}
	return numbers
}

// popDeliverable is pop without the messages that the client must not or cannot get. The receive is charged for the result.
func (r *receive) popDeliverable(ctx context.Context, broker string) ([]delivery, error) {
	found, err := r.pop(ctx, broker)
	if err != nil {
		return nil, err
	}
	stored := bytesOf(found)
	if !r.memory.claim(stored) { // many POPs at once have found far more than they expected
		r.service.deps.Shed.Add(time.Now())
		r.release(ctx, found)
		return nil, errNoRoom
	}
	if found, err = r.expand(ctx, r.sift(ctx, found), stored); err != nil {
		return nil, err
	}
	return r.withhold(ctx, found), nil
}

// sift acknowledges messages whose tag matches only by hash, and dead-letters those without attempts left. It returns the others.
func (r *receive) sift(ctx context.Context, found []delivery) []delivery {
	tags := r.filter.tags()
	return slices.DeleteFunc(found, func(d delivery) bool {
		var drop func(*call, context.Context, handle) error
		switch {
		case len(tags) > 0 && !slices.Contains(tags, d.record.Properties.Get(message.Tags)):
			drop = (*call).ack
		case d.record.ReconsumeTimes > max(r.settings.RetryMaxTimes, 0) && !strings.HasPrefix(r.topic, names.DeadLetterPrefix):
			drop = (*call).deadLetter
		default:
			return false
		}
		if err := drop(r.within(time.Until(deadlineOf(ctx, time.Now()))), ctx, d.handle); err != nil {
			r.service.deps.Logger.Warn("cannot skip or dead-letter a message; retrying after its invisible duration", "topic", r.topic, "consumer_group", r.group, "error", err)
		}
		return true
	})
}

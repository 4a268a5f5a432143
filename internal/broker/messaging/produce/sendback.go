package produce

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker/core/parked"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/cluster/membership"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/protocol/request"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/store"
)

// sendBack is CONSUMER_SEND_MSG_BACK: a consumer could not process a message and asks for it again later. It goes to the
// group's retry topic by way of the delay topic, or, consumed too often, to its dead-letter queue.
func (h *Handlers) sendBack(ctx context.Context, c remoting.Call[protocol.ConsumerSendMsgBackRequest]) (*remoting.Reply, error) {
	r := c.Header
	if h.deps.Replica() {
		h.deps.Writer.RefusedByReplica()
		return nil, protocol.Errorf(protocol.SystemError, "no master available along with %s", h.cfg.StoreHost.Addr()) // as RocketMQ: its clients send a retry themselves then
	}
	g := h.deps.Groups.Find(r.Group)
	if g == nil {
		return nil, h.deps.Groups.MissingGroup(r.Group)
	}
	if live := h.live.Load(); live.BrokerPermission&topic.PermWrite == 0 {
		return nil, protocol.Errorf(protocol.NoPermission, "brokerPermission=%d: sending is forbidden", live.BrokerPermission)
	}
	if err := h.deps.Gate.SendBack(); err != nil {
		return nil, err
	}
	if g.RetryQueueNums <= 0 {
		return &remoting.Reply{}, nil
	}
	retry, err := h.writableRetryTopic(r, g.RetryQueueNums)
	if err != nil {
		return nil, err
	}
	stored, release, err := h.deps.Records.HoldRecord(ctx, r.Offset)
	if err != nil {
		return nil, h.unreadable(r.Offset, err)
	}
	defer release()
	record, err := message.DecodeRecord(stored, true)
	if err != nil {
		return nil, h.unreadable(r.Offset, err)
	}
	h.deps.Tombstones.AwaitPurge(ctx, string(record.Topic), record.Properties)
	if h.deps.Records.Hides(&record) { // after a failure, the client would send the message again
		return &remoting.Reply{}, nil
	}
	m := h.again(&record)
	level := r.DelayLevel
	limit := g.RetryMaxTimes
	if r.MaxReconsumeTimes != nil && c.Command.Version >= protocol.Version3_4_9 {
		limit = *r.MaxReconsumeTimes
		if level >= 0 {
			h.deps.Clients.Note(c.Conn.ID(), r.Group, membership.Usage{RetryLimit: new(limit)})
		}
	}
	if record.ReconsumeTimes >= limit || level < 0 {
		dead, err := ensureDeadLetter(h.deps.Topics, r.Group)
		if err != nil {
			return nil, err
		}
		m.Topic, m.QueueID = dead.Name, 0
		m.Properties = m.Properties.Set(message.DelayTimeLevel, "0")
	} else {
		if level == 0 {
			level = 3 + record.ReconsumeTimes
		}
		m.Topic, m.QueueID = retry.Name, rand.Int32N(max(retry.WriteQueues, 1))
		m.Properties = m.Properties.Set(message.DelayTimeLevel, strconv.Itoa(int(level)))
		h.cfg.Levels.Park(&m, time.Now())
	}
	result := parked.Rewrite(ctx, h.deps.Writer, write.Request{Message: &m, Received: c.Received})
	if result.Err != nil && parked.Permanent(result.Err) {
		result = h.deadLetterUnchanged(ctx, &record, r.Group, result.Err)
	}
	// A flush or a replica that did not answer in time is no success: the consumer keeps the message then, and gives it back
	// once more.
	if code := CodeOf(result.Err); code != protocol.Success {
		h.deps.Logger.Log(ctx, logLevelOf(result.Err), "cannot store message for consumer retry", "consumer_group", r.Group, "offset", r.Offset, "error", result.Err)
		return nil, protocol.Errorf(code, "%s", result.Err.Error())
	}
	h.deps.Meter.SentBack([]byte(r.Group), record.Topic)
	return &remoting.Reply{Claim: result.Claim()}, nil
}

// writableRetryTopic creates a consumer group's retry topic if it is missing.
func (h *Handlers) writableRetryTopic(r *protocol.ConsumerSendMsgBackRequest, queues int32) (*topic.Config, error) {
	if strings.Contains(r.Group, "@") {
		return nil, protocol.Errorf(protocol.InvalidParameter, "consumer group %q cannot have a retry topic; use a name without @", r.Group)
	}
	retry, err := h.deps.Topics.Ensure(topic.Config{
		Name: topic.Retry(r.Group), ReadQueues: queues, WriteQueues: queues,
		Perm: topic.PermRead | topic.PermWrite, SysFlag: unitSub(r.UnitMode),
	})
	if err != nil {
		h.deps.Logger.Error("cannot create retry topic", "consumer_group", r.Group, "error", err)
		return nil, protocol.Errorf(protocol.SystemError, "topic %q could not be created", topic.Retry(r.Group))
	}
	if retry.Perm&topic.PermWrite == 0 {
		return nil, protocol.Errorf(protocol.NoPermission, "topic %q has no write permission", retry.Name)
	}
	return retry, nil
}

// unreadable is the response to a send-back whose record could not be read.
func (h *Handlers) unreadable(offset int64, err error) error {
	if errors.Is(err, store.ErrRecordNotFound) {
		return protocol.Errorf(protocol.SystemError, "%s %d", request.NoMessageRemark, offset)
	}
	h.deps.Logger.Error("cannot read the message that a consumer sent back", "offset", offset, "error", err)
	return protocol.Errorf(protocol.SystemError, "cannot read the message at offset %d: %v", offset, err)
}

// deadLetterUnchanged moves a record with no room for the retry properties to the dead-letter queue. Refusing it would pin the
// group's offset forever.
func (h *Handlers) deadLetterUnchanged(ctx context.Context, r *message.Record, group string, cause error) write.Result {
	dead, err := ensureDeadLetter(h.deps.Topics, group)
	if err != nil {
		return write.Result{Err: &write.Error{Stage: write.Admission, Err: err}}
	}
	m := r.Message()
	m.Topic, m.QueueID, m.StoreHost = dead.Name, 0, h.cfg.StoreHost
	if !r.Properties.Has(message.RetryTopic) {
		if p := slices.Clone(r.Properties).Append(message.RetryTopic, string(r.Topic)); len(p) <= message.PropertiesBytesMax {
			m.Properties = p
		}
	}
	result := parked.Rewrite(ctx, h.deps.Writer, write.Request{Message: &m})
	if result.Stored() {
		h.deps.Parked.Report(1, "moved to "+dead.Name+" without retries (see quorate msg dlq ls)", cause)
	}
	return result
}

// again is the message that goes back: everything born with it is kept, and it remembers where it came from first.
func (h *Handlers) again(r *message.Record) message.Message {
	m := r.Message()
	m.StoreHost = h.cfg.StoreHost
	m.ReconsumeTimes = r.ReconsumeTimes + 1
	m.PreparedTransactionOffset = 0
	// The record belongs to the log: properties are changed in a copy with room for what is added.
	p := append(make(message.Properties, 0, len(r.Properties)+256), r.Properties...)
	if !p.Has(message.RetryTopic) {
		p = p.Set(message.RetryTopic, string(r.Topic))
	}
	p = p.Set(message.WaitStoreMsgOK, "false")
	if !p.Has(message.OriginMessageID) {
		p = p.Set(message.OriginMessageID, message.OffsetID(r.StoreHost, r.PhysicalOffset))
	}
	m.Properties = p
	return m
}

func unitSub(unit bool) int32 {
	if unit {
		return unitSubFlag
	}
	return 0
}

// logLevelOf is the log level of a failed write. Every switchover refuses some for lack of authority.
func logLevelOf(err *write.Error) slog.Level {
	if err.Stage == write.Authority {
		return slog.LevelInfo
	}
	return slog.LevelWarn
}

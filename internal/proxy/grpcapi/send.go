package grpcapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/proxy/forward"
)

// durabilityFields maps the fields of a send response to trailers.
var durabilityFields = [...]struct{ field, trailer string }{
	{"durability", "quorate-durability"},
	{"durableReplicas", "quorate-durable-replicas"},
	{"receivedReplicas", "quorate-received-replicas"},
	{"masterEpoch", "quorate-master-epoch"},
}

// SendMessage stores nothing unless all messages pass the proxy's checks. It returns one entry per message.
func (s *Service) SendMessage(ctx context.Context, req *pb.SendMessageRequest) (*pb.SendMessageResponse, error) {
	messages, resp := req.GetMessages(), &pb.SendMessageResponse{}
	if len(messages) == 0 {
		resp.Status = statusOf(refuse(pb.Code_MESSAGE_CORRUPTED, "no message to send; put 1 to %d into the request", entriesMax))
		return resp, nil
	}
	if len(messages) > entriesMax {
		resp.Status = statusOf(refuse(pb.Code_MESSAGE_CORRUPTED, "the request has %d messages; send 1 to %d", len(messages), entriesMax))
		return resp, nil
	}
	var all []*outgoing
	from := &connectionOf(ctx).sends
	from.pending.Add(1)
	defer from.pending.Add(-1)
	resp.Status = s.serve(ctx, subjectOf(messages[0].GetTopic(), nil), func(c *call) error {
		if err := s.admit(rpcOf(ctx), messages[0]); err != nil {
			return err
		}
		route, set, err := c.lookup(ctx)
		if err != nil {
			return err
		}
		if all, err = c.prepareAll(ctx, messages, set); err != nil {
			return err
		}
		c.sendAll(ctx, route, all, set.BodyBytesMax)
		for _, o := range all {
			resp.Entries = append(resp.Entries, &o.result)
		}
		switch err = summarize(resp.Entries); codeOf(err) {
		case pb.Code_MASTER_PERSISTENCE_TIMEOUT, pb.Code_SLAVE_PERSISTENCE_TIMEOUT, pb.Code_HA_NOT_AVAILABLE:
			return named(err)
		default:
			return err
		}
	})
	return resp, grpc.SetTrailer(ctx, rpcOf(ctx).conn.trailerOf(all))
}

func (c *call) prepareAll(ctx context.Context, messages []*pb.Message, set *settings) (_ []*outgoing, err error) {
	all, size := make([]*outgoing, len(messages)), 0
	for i, m := range messages {
		if all[i], err = c.prepare(ctx, m, set); err != nil {
			return nil, err
		}
		if size += len(all[i].body); size > c.service.cfg.RequestBytesMax {
			return nil, refuse(pb.Code_PAYLOAD_TOO_LARGE, "the decompressed bodies exceed grpcMaxInboundMessageSize=%d; split the request", c.service.cfg.RequestBytesMax)
		}
	}
	return all, nil
}

// trailer is the metadata for one durability outcome. It is immutable.
type trailer struct {
	durability [len(durabilityFields)]string
	md         metadata.MD
}

// trailerOf is durabilityOf, but reuses the result of the previous single send.
func (c *connection) trailerOf(all []*outgoing) metadata.MD {
	if len(all) != 1 {
		return durabilityOf(all)
	}
	t := c.trailer.Load()
	if t == nil || t.durability != all[0].durability {
		t = &trailer{all[0].durability, durabilityOf(all)}
		c.trailer.Store(t)
	}
	return t.md
}

// durabilityOf lists each distinct outcome among the stored messages. The trailers' values correspond by position.
func durabilityOf(all []*outgoing) metadata.MD {
	md, seen := metadata.MD{}, map[[len(durabilityFields)]string]bool{{}: true}
	for _, o := range all {
		if !seen[o.durability] {
			seen[o.durability] = true
			for i, f := range durabilityFields {
				md[f.trailer] = append(md[f.trailer], o.durability[i])
			}
		}
	}
	return md
}

// sendAll sends message groups in parallel, and the messages of each in order.
func (c *call) sendAll(ctx context.Context, route *topicRoute, all []*outgoing, batchBytesMax int) {
	if len(all) == 1 {
		c.sendInOrder(ctx, route, all, batchBytesMax)
		return
	}
	var sequences [][]*outgoing
	index := map[string]int{}
	for _, o := range all {
		if _, ok := index[o.group]; !ok || o.group == "" && !o.batchable() {
			index[o.group], sequences = len(sequences), append(sequences, nil)
		}
		sequences[index[o.group]] = append(sequences[index[o.group]], o)
	}
	inParallel(len(sequences), func(i int) { c.sendInOrder(ctx, route, sequences[i], batchBytesMax) })
}

func inParallel(n int, do func(i int)) {
	if n == 1 {
		do(0)
		return
	}
	var group errgroup.Group
	group.SetLimit(parallelMax)
	for i := range n {
		group.Go(func() error {
			do(i)
			return nil
		})
	}
	_ = group.Wait() // no function returns an error
}

// sendInOrder sets the result of every message. After a failure it does not send the rest of a message group.
func (c *call) sendInOrder(ctx context.Context, route *topicRoute, rest []*outgoing, batchBytesMax int) {
	var err error
	for len(rest) > 0 {
		n := 1
		for size := rest[0].size(); n < len(rest) && rest[0].batchable() && rest[n].batchable(); n++ {
			if size += rest[n].size(); size > batchBytesMax {
				break
			}
		}
		if err == nil || rest[0].group == "" {
			err = c.store(ctx, route, rest[:n])
		}
		if rest[0].kind == pb.MessageType_DELAY && responded(err, protocol.MessageIllegal) {
			err = refuse(pb.Code_ILLEGAL_DELIVERY_TIME, "%s", statusOf(err).GetMessage())
		}
		for _, o := range rest[:n] {
			o.result.Status = statusOf(err)
		}
		rest = rest[n:]
	}
}

// store appends a batch to one queue. It refreshes the route after a refusal and retries until the deadline.
func (c *call) store(ctx context.Context, route *topicRoute, batch []*outgoing) error {
	var unknown error // a later refusal must not hide that an attempt may be stored
	var q queue
	for attempt := 0; ; attempt++ {
		next, err := c.place(route, batch[0].group)
		if err != nil {
			return cmp.Or(unknown, err)
		}
		// A recall reaches one replica group, so a timer that may be stored must not get a copy in another.
		pinned := unknown != nil && batch[0].kind == pb.MessageType_DELAY
		if !pinned {
			q = next
		}
		movable := !pinned && batch[0].group == "" && len(route.holders) > 1
		stored, err := c.storeAt(ctx, q, batch, movable)
		if stored {
			return err
		}
		if errors.Is(err, forward.ErrUnknown) {
			unknown = err
		}
		again := unreachable(err) && !c.service.deps.Watcher.Groups()[q.broker].Down ||
			attempt < len(route.holders) && (staleRoute(err) || movable && brokerFault(err))
		if !again || time.Until(c.deadline) < retryPause || !c.service.pause(ctx, retryPause) {
			return cmp.Or(unknown, err)
		}
		if staleRoute(err) {
			if route, err = c.loadRoute(ctx); err != nil {
				return cmp.Or(unknown, err)
			}
		}
	}
}

// staleRoute reports whether a refusal can mean that the topic, its permission or its queue count has changed.
func staleRoute(err error) bool {
	return responded(err, protocol.TopicNotExist) || responded(err, protocol.NoPermission) || responded(err, protocol.InvalidParameter)
}

// brokerFault reports whether another replica group may accept the request.
func brokerFault(err error) bool {
	return unreachable(err) || responded(err, protocol.SystemError) || responded(err, protocol.SlaveNotAvailable)
}

// storeAt makes one attempt. A stored batch can still have an error, such as a flush timeout.
func (c *call) storeAt(ctx context.Context, q queue, batch []*outgoing, movable bool) (stored bool, _ error) {
	attempt, first := c, batch[0]
	if movable {
		attempt = c.atMost(detourAfter)
	}
	f := newFields()
	defer f.release()
	resp, err := f.invoke(ctx, attempt, q.broker, c.sendRequest(f, q, batch))
	if resp == nil || forward.Field(resp, "queueOffset") == nil {
		if unreachable(err) || errors.Is(err, context.DeadlineExceeded) || responded(err, protocol.SlaveNotAvailable) {
			c.service.suspect(q.broker)
		}
		return false, cmp.Or(err, fmt.Errorf("%w (the response has no offset)", forward.ErrUnknown))
	}
	offset := forward.Number(resp, "queueOffset")
	for i, o := range batch {
		o.result.Offset, o.result.TransactionId = offset+int64(i), o.result.MessageId // as RocketMQ does for every type
	}
	for i, f := range durabilityFields {
		first.durability[i] = resp.Ext.Get(f.field)
	}
	first.result.RecallHandle = resp.Ext.Get("recallHandle")
	if first.kind == pb.MessageType_TRANSACTION {
		_, logOffset, parseErr := message.ParseOffsetID(resp.Ext.Get("msgId"))
		first.result.TransactionId, err = transactionID{q.broker, offset, logOffset}.String(), cmp.Or(err, parseErr)
	}
	c.notePublished(first.kind == pb.MessageType_TRANSACTION)
	return true, err
}

func (c *call) sendRequest(f *fields, q queue, batch []*outgoing) *protocol.Command {
	first, flag := batch[0], message.TransactionNone
	if first.kind == pb.MessageType_TRANSACTION {
		flag = message.TransactionPreparedFlag
	}
	// The fields of protocol.SendMessageRequestV2. With itself as template, the topic is never created in this group alone.
	f.text("a", c.topic).text("b", c.topic).text("c", c.topic).number("d", 1)
	f.number("e", int64(q.id)).number("f", int64(flag)).number("g", first.bornMillis).number("h", 0)
	code, body := protocol.CodeSendMessageV2, first.body
	if len(batch) == 1 {
		f.bytes("i", first.properties)
	} else {
		code, body = protocol.CodeSendBatchMessage, nil
		f.text("m", "true")
		for _, o := range batch {
			body = message.AppendBatchEntry(body, message.BatchEntry{Body: o.body, Properties: o.properties})
		}
	}
	cmd := f.command(code, c)
	cmd.Body, cmd.Serialization = body, protocol.RocketMQ
	return cmd
}

// RecallMessage cancels a delayed message.
func (s *Service) RecallMessage(ctx context.Context, req *pb.RecallMessageRequest) (*pb.RecallMessageResponse, error) {
	resp := &pb.RecallMessageResponse{}
	resp.Status = s.serve(ctx, subjectOf(req.GetTopic(), nil), func(c *call) error {
		handle, err := protocol.ParseRecallHandle(req.GetRecallHandle())
		if err != nil || handle.Topic != c.topic || handle.BrokerName == "" {
			return c.unlessDenied(ctx, refuse(pb.Code_BAD_REQUEST, "invalid recall handle; pass the one from the send receipt, with the same topic"))
		}
		h := &protocol.RecallMessageRequest{ProducerGroup: c.topic, Topic: c.topic, RecallHandle: req.GetRecallHandle()}
		recalled, err := c.invoke(ctx, handle.BrokerName, c.request(h, nil))
		if err == nil {
			resp.MessageId = validText(recalled.Ext.Get("msgId"))
		}
		return err
	})
	return resp, nil
}

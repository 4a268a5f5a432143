package grpcapi

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
)

const (
	// receiveBatchMax is POP's limit.
	receiveBatchMax = 32
	// defaultRequestTimeout is that of the official clients.
	defaultRequestTimeout = 3 * time.Second
	// roundIntervalMax paces a receive that is woken repeatedly without getting a message.
	roundIntervalMax = 100 * time.Millisecond
)

var errNoMessage = refuse(pb.Code_MESSAGE_NOT_FOUND, "no new message")

// receive is one ReceiveMessage call.
type receive struct {
	*call
	settings  *settings
	brokers   []string
	filter    filter
	batch     int
	invisible time.Duration
	renew     bool
	attemptID string // the client's, with which it repeats an orderly receive
	until     time.Time

	responded bool     // a broker has accepted a POP
	failure   error    // of the last replica group that did not
	size      *popSize // of the last POP's source
	memory    charge
	unsent    *unsent // owns memory once the delivery has begun
}

// ReceiveMessage streams a status, the messages and a timestamp.
func (s *Service) ReceiveMessage(req *pb.ReceiveMessageRequest, stream pb.MessagingService_ReceiveMessageServer) (err error) {
	ctx := stream.Context()
	result := s.serve(ctx, subjectOf(req.GetMessageQueue().GetTopic(), req.GetGroup()), func(c *call) error {
		r, failed := c.newReceive(ctx, req)
		if failed != nil {
			return failed
		}
		defer r.freeMemory()
		found, failed := r.await(ctx)
		if failed != nil {
			return failed
		}
		if failed := r.startRenewal(found); failed != nil {
			r.release(ctx, found)
			return failed
		}
		err = r.deliver(ctx, stream, found)
		return nil
	})
	if result.GetCode() == pb.Code_OK {
		return err
	}
	if err := stream.Send(&pb.ReceiveMessageResponse{Content: &pb.ReceiveMessageResponse_Status{Status: result}}); err != nil {
		return err
	}
	return stream.Send(deliveryTimestamp())
}

func deliveryTimestamp() *pb.ReceiveMessageResponse {
	return &pb.ReceiveMessageResponse{Content: &pb.ReceiveMessageResponse_DeliveryTimestamp{DeliveryTimestamp: timestamppb.Now()}}
}

func (c *call) newReceive(ctx context.Context, req *pb.ReceiveMessageRequest) (*receive, error) {
	s := c.service
	c.conn.receives.Add(1)
	r := &receive{
		call: c, batch: int(req.GetBatchSize()), invisible: req.GetInvisibleDuration().AsDuration(),
		renew: req.GetAutoRenew() && s.cfg.AutoRenew, attemptID: req.GetAttemptId(), memory: charge{budget: s.deliveries},
	}
	if r.renew || req.GetAutoRenew() && r.invisible == 0 {
		r.invisible = s.cfg.Invisible
	} else if err := s.cfg.checkFirstInvisible(r.invisible); err != nil {
		return nil, err
	}
	if r.batch < 1 || len(r.attemptID) > messageIDBytesMax {
		return nil, refuse(pb.Code_BAD_REQUEST, "batch_size must be positive, and attempt_id at most %d bytes", messageIDBytesMax)
	}
	wait, err := c.waitOf(ctx, req)
	if err != nil {
		return nil, err
	}
	r.until = time.Now().Add(wait)
	if r.filter, err = filterOf(req.GetFilterExpression()); err != nil {
		return nil, err
	}
	var route *topicRoute
	if route, r.settings, err = c.lookup(ctx); err != nil {
		return nil, err
	}
	if err := r.checkLite(); err != nil {
		return nil, c.unlessDenied(ctx, err)
	}
	r.batch = min(r.batch, batchMaxOf(req.GetAutoRenew(), r.settings))
	if r.brokers = route.brokers(protocol.PermRead); len(r.brokers) == 0 {
		return nil, noQueue(c.topic, "readable")
	}
	// A push consumer has a receive at each replica group. A simple consumer has one for all, which starts at the named group.
	if i := slices.Index(r.brokers, req.GetMessageQueue().GetBroker().GetName()); i >= 0 && req.GetAutoRenew() {
		r.brokers = r.brokers[i : i+1]
	} else if i > 0 {
		r.brokers = slices.Concat(r.brokers[i:], r.brokers[:i])
	}
	return r, nil
}

// batchMaxOf returns the most messages of one receive. A push consumer has one receive in flight for each replica group, and each waits for
// an fsync, so the size bounds its rate. It asks for no more than its cache has room for.
func batchMaxOf(push bool, set *settings) int {
	if push && !set.Orderly && set.LiteParent == "" {
		return protocol.WidePopMax
	}
	return receiveBatchMax
}

// waitOf returns how long a receive may wait. The Go simple consumer states that only in its settings and its deadline.
func (c *call) waitOf(ctx context.Context, req *pb.ReceiveMessageRequest) (time.Duration, error) {
	wait, margin := req.GetLongPollingTimeout().AsDuration(), 2*responseMargin
	if wait < 0 {
		return 0, refuse(pb.Code_ILLEGAL_POLLING_TIME, "long_polling_timeout is negative; use 0 to %s", c.service.cfg.WaitMax)
	}
	if req.GetLongPollingTimeout() == nil {
		c.client.mu.Lock()
		wait, margin = cmp.Or(c.client.wait, c.service.cfg.WaitMax), cmp.Or(c.client.requestTimeout, defaultRequestTimeout)/2
		c.client.mu.Unlock()
	}
	minimum := c.service.cfg.WaitMin
	wait = max(wait, minimum)
	if at, ok := ctx.Deadline(); ok {
		left := time.Until(at)
		if minimum > 0 && left < minimum {
			return 0, refuse(pb.Code_ILLEGAL_POLLING_TIME, "The deadline time remaining is not enough for polling, please check network condition; "+
				"the await duration and the request timeout together must exceed %s (grpcClientConsumerMinLongPollingTimeoutMillis)", minimum)
		}
		wait = min(wait, left-min(margin, left/2))
	}
	return min(wait, c.service.cfg.WaitMax), nil
}

// await returns at least one message, or an error.
func (r *receive) await(ctx context.Context) ([]delivery, error) {
	s, terminated := r.service, r.client.termination()
	first := slices.DeleteFunc(slices.Clone(r.brokers), func(name string) bool { return !s.healthy(name) })
	if len(first) == 0 {
		first = r.brokers
	}
	if found, err := r.popAny(ctx, first); len(found) > 0 || err != nil {
		return found, err
	}
	key := watchKey{subject: r.subject, filter: r.filter, orderly: r.settings.Orderly}
	if r.lite() {
		key.liteClient = r.client.id
	}
	me := s.arrivals.join(key, r.brokers)
	defer s.arrivals.leave(me)
	timeout := time.NewTimer(time.Until(r.until))
	defer timeout.Stop()
	for interval := time.Millisecond; time.Now().Before(r.until); interval = min(2*interval, roundIntervalMax) {
		next := time.Now().Add(interval)
		s.arrivals.arm(me, r.call)
		select {
		case <-me.wake:
		case <-timeout.C:
			return nil, r.emptyResult()
		case <-terminated:
			return nil, r.emptyResult()
		case <-s.stopping:
			return nil, r.emptyResult()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if found, err := r.popAny(ctx, s.arrivals.fired(me)); len(found) > 0 || err != nil {
			return found, err
		}
		if !s.pause(ctx, time.Until(next)) {
			break
		}
	}
	return nil, r.emptyResult()
}

// emptyResult does not report an outage as an empty topic.
func (r *receive) emptyResult() error {
	if r.responded {
		return errNoMessage
	}
	return cmp.Or(r.failure, errNoMessage)
}

// popAny returns the messages of the first replica group that has some. A failing group does not block the others.
func (r *receive) popAny(ctx context.Context, brokers []string) ([]delivery, error) {
	var refused error
	for _, broker := range brokers {
		found, err := r.popDeliverable(ctx, broker)
		switch {
		case err == nil:
			r.responded = true
			r.noteSubscribed(r.filter)
			if len(found) > 0 {
				return found, nil
			}
		case errors.Is(err, errNoRoom): // the receive tries again while it has time
			r.failure = err
		case unreachable(err):
			r.failure = err
			r.service.suspect(broker)
		default:
			refused = err
		}
		r.memory.release()
	}
	return nil, refused
}

// startRenewal has a push consumer's messages renewed, unless they exceed the limit for that.
func (r *receive) startRenewal(found []delivery) error {
	if s := r.service; r.renew {
		if err := s.renewals.quota.take(len(found)); err != nil {
			return err
		}
		now := time.Now()
		for i := range found {
			s.renewals.add(r.call, found[i].handle, now)
		}
	}
	return nil
}

// deliver releases all messages if the stream fails, because clients discard an incomplete response.
func (r *receive) deliver(ctx context.Context, stream pb.MessagingService_ReceiveMessageServer, found []delivery) error {
	r.unsent = r.newUnsent()
	out := burst{stream: stream, codec: r.service.codec, unsent: r.unsent, encoded: make([]mem.BufferSlice, 0, len(found)+2)}
	var err error
	if r.unsent.charged() && rpcOf(ctx).request.stream.RecvCompress() != "" { // grpc-go would queue compressed copies without a charge
		err = grpc.SetSendCompressor(ctx, encoding.Identity)
	}
	if err == nil {
		err = out.add(&pb.ReceiveMessageResponse{Content: &pb.ReceiveMessageResponse_Status{Status: statusOK}})
	}
	content := &pb.ReceiveMessageResponse_Message{}
	response := &pb.ReceiveMessageResponse{Content: content}
	gzip := gzipUseOf(r.client.language, header(ctx, "x-mq-client-version"))
	for i := 0; i < len(found) && err == nil; i++ {
		content.Message = r.convert(&found[i], gzip)
		r.service.warnOversized(content.Message, gzip)
		err = out.add(response)
	}
	if err == nil {
		err = out.add(deliveryTimestamp())
	}
	if err == nil {
		err = out.send()
	}
	if err = cmp.Or(err, ctx.Err()); err != nil {
		r.release(ctx, found)
	}
	r.warnUnordered(&found[0].record)
	return err
}

func (r *receive) warnUnordered(record *message.Record) {
	if strings.HasPrefix(r.topic, names.DeadLetterPrefix) {
		return
	}
	if !r.ordered() && (r.settings.MessageType == "FIFO" || record.Properties.Has(propertyMessageGroup)) && !r.client.warned.Swap(true) {
		r.service.deps.Logger.Warn("FIFO messages are consumed without order because the consumer group is not orderly",
			"topic", r.topic, "consumer_group", r.group, "remedy", "quorate group update "+r.group+" --orderly")
	}
}

// release makes undelivered messages reappear after releaseDelay, without counting an attempt.
func (r *receive) release(ctx context.Context, found []delivery) {
	handles := make([]string, len(found))
	for i := range found {
		handles[i] = found[i].handle.String()
	}
	// The client's repeat may already hold these messages, and releasing them would give the queue a second consumer.
	repeated := r.ordered() && r.attemptID != "" && ctx.Err() != nil
	r.detach(ctx, func(ctx context.Context, c *call) {
		if repeated {
			c.service.renewals.disown(r.call)
			return
		}
		inParallel(len(handles), func(i int) {
			c.logUnreleased(c.settle(ctx, handles[i], func(h handle) error {
				_, err := c.changeInvisible(ctx, h, releaseDelay, true)
				return err
			}))
		})
	})
}

package grpcapi

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
)

const settingsBytesMax = 1 << 20

// defaultBackoffMillis are RocketMQ's 18 delay levels.
var defaultBackoffMillis = []int64{1e3, 5e3, 10e3, 30e3, 60e3, 120e3, 180e3, 240e3, 300e3, 360e3, 420e3, 480e3, 540e3, 600e3, 1200e3, 1800e3, 3600e3, 7200e3}

// applySettings checks and records a client's settings, attaches its stream, and turns the settings into the response.
func (c *call) applySettings(ctx context.Context, in *pb.Settings, t *telemetry) error {
	topics, err := topicsOf(in)
	if err != nil {
		return err
	}
	sub := in.GetSubscription()
	if c.access = accessPublish; sub != nil {
		c.access, c.group = accessConsume, sub.GetGroup().GetName()
	}
	sorted := slices.Sorted(maps.Keys(topics))
	sets, err := c.authorizeAll(ctx, sorted)
	if err != nil {
		return err
	}
	set := sets[0]
	if sub != nil {
		if err := c.checkLiteSettings(in.GetClientType(), set, topics); err != nil {
			return err
		}
		if set, err = c.orderNewGroup(ctx, sets, sorted); err != nil {
			return err
		}
	}
	cl := c.client
	cl.mu.Lock()
	if !slices.Contains(cl.streams, t) {
		cl.streams = append(cl.streams, t)
	}
	cl.kind, cl.group = in.GetClientType(), c.group
	cl.wait, cl.requestTimeout = max(sub.GetLongPollingTimeout().AsDuration(), 0), max(in.GetRequestTimeout().AsDuration(), 0)
	if sub != nil {
		cl.subscriptions, cl.version = topics, time.Now().UnixMilli()
	} else {
		for topic := range topics {
			if !cl.published[topic] && len(cl.published) < clientTopicsMax {
				cl.published[topic] = false
			}
		}
	}
	cl.mu.Unlock()
	c.register()
	c.service.completeSettings(in, set)
	adaptBackoff(in.GetBackoffPolicy(), languageOf(header(ctx, "x-mq-language")))
	return nil
}

// topicsOf validates settings and returns their topics, with filters for a consumer.
func topicsOf(in *pb.Settings) (topics map[string]filter, err error) {
	pub, sub := in.GetPublishing(), in.GetSubscription()
	_, known := pb.ClientType_name[int32(in.GetClientType())]
	switch {
	case pub == nil && sub == nil:
		return nil, refuse(pb.Code_UNRECOGNIZED_CLIENT_TYPE, "there is no publishing or subscription data in settings; set one of them")
	case !known:
		return nil, refuse(pb.Code_UNRECOGNIZED_CLIENT_TYPE, "client type %d is unknown; use a producer, a simple consumer or a push consumer", in.GetClientType())
	case len(pub.GetTopics())+len(sub.GetSubscriptions()) > clientTopicsMax || proto.Size(in) > settingsBytesMax:
		return nil, refuse(pb.Code_BAD_REQUEST, "settings exceed %d topics or %d bytes; use several clients", clientTopicsMax, settingsBytesMax)
	case sub != nil:
		err = checkGroup(sub.GetGroup().GetName())
	}
	topics = map[string]filter{}
	for _, topic := range pub.GetTopics() {
		topics[topic.GetName()], err = filter{}, cmp.Or(err, checkTopic(topic.GetName()))
	}
	for _, e := range sub.GetSubscriptions() {
		f, filterErr := filterOf(e.GetExpression())
		topics[e.GetTopic().GetName()], err = f, cmp.Or(err, checkTopic(e.GetTopic().GetName()), filterErr)
	}
	return topics, err
}

// authorizeAll checks the call's access to each topic and returns their settings, at least one. The topics need not exist.
func (c *call) authorizeAll(ctx context.Context, topics []string) ([]*settings, error) {
	if len(topics) == 0 {
		set, err := c.authorize(ctx)
		return []*settings{set}, err
	}
	sets, errs := make([]*settings, len(topics)), make([]error, len(topics))
	inParallel(len(topics), func(i int) {
		one := *c
		one.topic = topics[i]
		if _, sets[i], errs[i] = one.reload(ctx); codeOf(errs[i]) == pb.Code_TOPIC_NOT_FOUND {
			sets[i], errs[i] = one.authorize(ctx)
		}
	})
	return sets, cmp.Or(errs...)
}

func (s *Service) completeSettings(out *pb.Settings, set *settings) {
	out.Metric = &pb.Metric{}
	if pub := out.GetPublishing(); pub != nil {
		pub.MaxBodySize, pub.ValidateMessageType = int32(min(s.cfg.BodyBytesMax, set.BodyBytesMax)), s.cfg.CheckMessageType
		out.BackoffPolicy = &pb.RetryPolicy{MaxAttempts: int32(s.cfg.SendAttempts), Strategy: exponential(10, 1000, 2)}
		return
	}
	sub := out.GetSubscription()
	push := out.GetClientType() == pb.ClientType_PUSH_CONSUMER
	sub.Fifo, sub.ReceiveBatchSize = new(set.Orderly), new(int32(min(s.cfg.ReceiveBatch, batchMaxOf(push, set))))
	sub.LiteSubscriptionQuota, sub.MaxLiteTopicSize = new(set.LiteQuota), new(int32(names.LiteBytesMax))
	sub.LongPollingTimeout = durationpb.New(s.cfg.WaitMax)

	var policy struct {
		Type        string `json:"type"`
		Exponential struct {
			Initial    int64 `json:"initial"`
			Max        int64 `json:"max"`
			Multiplier int64 `json:"multiplier"`
		} `json:"exponentialRetryPolicy"`
		Customized struct {
			Next []int64 `json:"next"`
		} `json:"customizedRetryPolicy"`
	}
	if len(set.RetryPolicy) > 0 {
		if err := fastjson.Unmarshal(set.RetryPolicy, &policy); err != nil {
			s.deps.Logger.Warn("invalid groupRetryPolicy; using defaults", "consumer_group", sub.GetGroup().GetName(), "error", err)
		}
	}
	out.BackoffPolicy = &pb.RetryPolicy{MaxAttempts: min(max(set.RetryMaxTimes, 0), math.MaxInt32-1) + 1, Strategy: customized(policy.Customized.Next)}
	if e := policy.Exponential; policy.Type == "EXPONENTIAL" {
		out.BackoffPolicy.Strategy = exponential(cmp.Or(e.Initial, 5e3), cmp.Or(e.Max, 7200e3), cmp.Or(e.Multiplier, 2))
	}
}

// adaptBackoff replaces a list of delays for the Node.js client, whose language is HTTP. That client discards such a policy with
// its number of attempts, and would dead-letter a FIFO message at its first failure.
func adaptBackoff(policy *pb.RetryPolicy, language protocol.Language) {
	if delays := policy.GetCustomizedBackoff().GetNext(); len(delays) > 0 && language == protocol.HTTP {
		policy.Strategy = exponential(delays[0].AsDuration().Milliseconds(), delays[len(delays)-1].AsDuration().Milliseconds(), 2)
	}
}

func exponential(initialMillis, maxMillis, multiplier int64) *pb.RetryPolicy_ExponentialBackoff {
	return &pb.RetryPolicy_ExponentialBackoff{ExponentialBackoff: &pb.ExponentialBackoff{
		Initial: duration(initialMillis), Max: duration(maxMillis), Multiplier: float32(multiplier),
	}}
}

func customized(millis []int64) *pb.RetryPolicy_CustomizedBackoff {
	if len(millis) == 0 {
		millis = defaultBackoffMillis
	}
	backoff := &pb.CustomizedBackoff{}
	for _, n := range millis {
		backoff.Next = append(backoff.Next, duration(n))
	}
	return &pb.RetryPolicy_CustomizedBackoff{CustomizedBackoff: backoff}
}

func duration(millis int64) *durationpb.Duration {
	return durationpb.New(time.Duration(millis) * time.Millisecond)
}

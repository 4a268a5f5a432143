package views

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/cluster/inventory"
	"github.com/quorate/quorate/internal/console/cache"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/protocol/topicsize"
)

// sizeLifetime is longer than that of queue bounds, because a size needs a request of its own.
var sizeLifetime = cache.Lifetime{Min: 10 * time.Second}

// TopicSize is the bytes of a topic's records in the CommitLogs, counted once per replica group and without the archive.
type TopicSize struct {
	Bytes     int64 `json:"bytes"`
	Estimated bool  `json:"estimated" doc:"A broker is still counting its CommitLog, or runs release 0.5, which takes a sample"`
}

// measured is a topic's size, which is nil unless every broker has reported its part.
type measured struct {
	Partial

	size *TopicSize
}

// sizeOf includes the hidden messages, and those that wait for delivery.
func (v *View) sizeOf(ctx context.Context, topic string, set queueSet) (measured, error) {
	if set.first != nil || len(set.queues) == 0 {
		return measured{}, nil //nolint:nilerr // the set has a notice of its failure
	}
	var brokers []broker
	for _, q := range set.queues {
		if b := (broker{q.Broker, q.addr}); !slices.Contains(brokers, b) {
			brokers = append(brokers, b)
		}
	}
	return v.cached(ctx, sizeLifetime, keyOf("size", topic, brokers), func(ctx context.Context) (m measured, _ error) {
		read := func(b broker) (*topicsize.Size, error) {
			var response topicsize.Response
			request := &topicsize.Request{GetTopicStatsInfoRequest: protocol.GetTopicStatsInfoRequest{Topic: topic}, Size: true}
			err := inventory.Cluster{RPC: v.rpc}.Call(ctx, b.addr, request, nil, &response)
			return response.Size, except(err, protocol.TopicNotExist)
		}
		total, reported := topicsize.Size{}, 0
		for _, size := range m.gather(brokers, read) {
			if size != nil {
				total, reported = total.Plus(*size), reported+1
			}
		}
		if reported == len(brokers) {
			m.size = new(TopicSize(total))
		}
		return m, nil
	})
}

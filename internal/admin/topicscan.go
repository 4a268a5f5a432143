package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/quorate/quorate/internal/client"
	"github.com/quorate/quorate/internal/cluster/inventory"
	"github.com/quorate/quorate/internal/cluster/operation"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/protocol/topicsize"
)

// copiesMax bounds the messages with one unique key in one topic. Only repeated sends share a key.
const copiesMax = 32

// scanTopics calls read, concurrently, for each replica group of each topic. It returns the failures by topic. A broker that does
// not respond is not tried again, so it costs one timeout in all.
func (c *Client) scanTopics(ctx context.Context, topics []string, read func(topic, addr string, queues protocol.QueueData) error) map[string]error {
	var mu sync.Mutex
	failed, silent := map[string]error{}, map[string]error{}
	concurrently(topics, func(topic string) {
		route, err := c.Route(ctx, topic)
		errs := []error{err}
		for _, d := range route.QueueDatas {
			i := slices.IndexFunc(route.BrokerDatas, func(b protocol.BrokerData) bool { return b.BrokerName == d.BrokerName })
			if i < 0 {
				continue
			}
			mu.Lock()
			err := silent[d.BrokerName]
			mu.Unlock()
			if err == nil {
				err = read(topic, inventory.ReadAddr(route.BrokerDatas[i]), d)
			}
			if err != nil && !refused(err) {
				mu.Lock()
				silent[d.BrokerName] = err
				mu.Unlock()
			}
			errs = append(errs, err)
		}
		if err := errors.Join(errs...); err != nil {
			mu.Lock()
			defer mu.Unlock()
			failed[topic] = err
		}
	})
	return failed
}

// TopicSizes counts the replica groups, read queues and retained messages of topics, with a request for each. It is for brokers
// without BrokerTopics.
func (c *Client) TopicSizes(ctx context.Context, topics []string) map[string]TopicSize {
	var mu sync.Mutex
	sizes := map[string]TopicSize{}
	failed := c.scanTopics(ctx, topics, func(topic, addr string, queues protocol.QueueData) error {
		var stats protocol.TopicStatsTable
		request := &topicsize.OffsetsRequest{GetTopicStatsInfoRequest: protocol.GetTopicStatsInfoRequest{Topic: topic}, OffsetsOnly: true}
		err := c.call(ctx, addr, request, nil, nil, &stats)
		mu.Lock()
		defer mu.Unlock()
		size := sizes[topic]
		size.Brokers, size.Queues = size.Brokers+1, size.Queues+int(queues.ReadQueueNums)
		for _, o := range stats.OffsetTable {
			size.Messages += o.MaxOffset - o.MinOffset
		}
		sizes[topic] = size
		return err
	})
	for topic, err := range failed {
		sizes[topic] = TopicSize{Err: err}
	}
	return sizes
}

// FindUniqueKey searches every topic for the messages with a unique key, oldest first, and then the timer, delayed and half messages.
// It fails with ErrNotFound if there is none.
func (c *Client) FindUniqueKey(ctx context.Context, key string) ([]*client.Received, error) {
	topics, err := c.Topics(ctx)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	var found []*client.Received
	search := func(topic, addr, broker string) error {
		return c.EachWithKey(ctx, addr, broker, topic, key, copiesMax, func(m *client.Received) {
			mu.Lock()
			defer mu.Unlock()
			if m.UniqueKey == key {
				found = append(found, m)
			}
		})
	}
	topics = slices.DeleteFunc(topics, IsSystemTopic)
	failed := c.scanTopics(ctx, topics, func(topic, addr string, queues protocol.QueueData) error {
		return search(topic, addr, queues.BrokerName)
	})
	var missed error
	if i := slices.IndexFunc(topics, func(topic string) bool { return failed[topic] != nil }); i >= 0 {
		missed = fmt.Errorf("%d of %d topics were not searched, such as %s: %w", len(failed), len(topics), topics[i], failed[topics[i]])
	}
	if len(found) == 0 {
		missed = errors.Join(missed, c.searchWaiting(ctx, search))
	}
	if len(found) == 0 {
		return nil, errors.Join(fmt.Errorf("message %s %w", key, ErrNotFound), missed)
	}
	if missed != nil {
		operation.Warnf(ctx, "the message may have more copies: %v", missed)
	}
	slices.SortFunc(found, func(a, b *client.Received) int { return a.Stored.Compare(b.Stored) })
	return found, nil
}

// searchWaiting searches the topics that hold messages until their delivery. Few users may read them, so a denial is no error.
func (c *Client) searchWaiting(ctx context.Context, search func(topic, addr, broker string) error) error {
	groups, err := c.groupsOf(ctx, "")
	for _, b := range groups {
		for _, topic := range []string{names.WheelTimer, names.Schedule, names.Half} {
			if failure := search(topic, inventory.ReadAddr(b), b.BrokerName); failure != nil && !Is(failure, protocol.NoPermission) {
				err = errors.Join(err, failure)
				break
			}
		}
	}
	return err
}

package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/cluster/inventory"
	"github.com/quorate/quorate/internal/cluster/operation"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
)

// NewTopic has the defaults of updateTopic: 8 queues, read and write.
func NewTopic(name string) protocol.TopicConfig {
	return protocol.TopicConfig{
		TopicName: name, ReadQueueNums: 8, WriteQueueNums: 8, Perm: protocol.PermRead | protocol.PermWrite, TopicFilterType: "SINGLE_TAG",
	}
}

func sorted(l protocol.TopicList) []string {
	slices.Sort(l.TopicList)
	return slices.Compact(l.TopicList)
}

// Topics lists all topics that a NameServer knows. If that is denied, a client of OwnShare lists the caller's topics at the brokers.
func (c *Client) Topics(ctx context.Context) ([]string, error) {
	l, err := c.lookUp[protocol.TopicList](ctx, &protocol.GetAllTopicListFromNameServerRequest{})
	if !c.ownShare || !Is(err, protocol.NoPermission) {
		return sorted(l), err
	}
	sizes, _, missed := c.BrokerTopics(ctx)
	if missed != nil && len(sizes) == 0 {
		return nil, errors.Join(err, missed)
	} else if missed != nil {
		operation.Warnf(ctx, "some topics may be missing: %v", missed)
	}
	maps.DeleteFunc(sizes, func(_ string, size TopicSize) bool { return size.Deleted })
	return slices.Sorted(maps.Keys(sizes)), nil
}

// SystemTopics lists the topics a broker made for itself.
func (c *Client) SystemTopics(ctx context.Context, addr string) ([]string, error) {
	var l protocol.TopicList
	err := c.call(ctx, addr, &protocol.GetSystemTopicListFromBrokerRequest{}, nil, nil, &l)
	return sorted(l), err
}

// PutTopic creates or changes a topic at one broker. attributes is `+key=value,-key`, "" changes none.
func (c *Client) PutTopic(ctx context.Context, addr string, t protocol.TopicConfig, attributes string) error {
	return c.call(ctx, addr, &putTopicRequest{protocol.CreateTopicRequest{
		Topic: t.TopicName, DefaultTopic: names.Template, ReadQueueNums: t.ReadQueueNums, WriteQueueNums: t.WriteQueueNums, Perm: t.Perm,
		TopicFilterType: cmp.Or(t.TopicFilterType, "SINGLE_TAG"), TopicSysFlag: &t.TopicSysFlag, Order: t.Order, Attributes: attributes,
	}, hideUnread(ctx)}, nil, nil, nil)
}

// PutTopics creates or changes several topics at one broker in one request.
func (c *Client) PutTopics(ctx context.Context, addr string, topics []protocol.TopicConfig) error {
	body, err := fastjson.Marshal(protocol.CreateTopicListRequestBody{TopicConfigList: topics})
	if err != nil {
		return err
	}
	return c.call(ctx, addr, &putTopicsRequest{HideUnread: hideUnread(ctx)}, body, nil, nil)
}

// TopicConfig reads a topic's configuration at one broker.
func (c *Client) TopicConfig(ctx context.Context, addr, topic string) (protocol.TopicConfig, error) {
	var t protocol.TopicConfig
	err := c.call(ctx, addr, &protocol.GetTopicConfigRequest{Topic: topic}, nil, nil, &t)
	return t, err
}

// UserTopicTable is TopicTable without the topics that the broker made for itself and, unless special, without those of
// retries and dead letters (DefaultMQAdminExtImpl.getUserTopicConfig).
func (c *Client) UserTopicTable(ctx context.Context, addr string, special bool) (protocol.TopicConfigSerializeWrapper, error) {
	body, err := c.TopicTable(ctx, addr)
	if err != nil {
		return body, err
	}
	own, err := c.SystemTopics(ctx, addr)
	if err != nil {
		return body, err
	}
	maps.DeleteFunc(body.TopicConfigTable, func(name string, t protocol.TopicConfig) bool {
		groups := strings.HasPrefix(name, RetryPrefix) || strings.HasPrefix(name, DeadLetterPrefix)
		return slices.Contains(own, name) || IsSystemTopic(name) || groups && !special || t.Perm < 0 || t.Perm >= protocol.PermPriority
	})
	return body, nil
}

// DeleteTopic is RemoveTopic without the list of NameServers that get the deletion later.
func (c *Client) DeleteTopic(ctx context.Context, cluster, topic string) error {
	_, err := c.RemoveTopic(ctx, cluster, topic)
	return err
}

// BrokerTopicStats reads the bounds of a topic's queues at one broker.
func (c *Client) BrokerTopicStats(ctx context.Context, addr, topic string) (protocol.TopicStatsTable, error) {
	var body protocol.TopicStatsTable
	err := c.call(ctx, addr, &protocol.GetTopicStatsInfoRequest{Topic: topic}, nil, nil, &body)
	return body, err
}

// TopicStats reads the bounds of a topic's queues at all brokers that have it.
func (c *Client) TopicStats(ctx context.Context, topic string) (protocol.TopicStatsTable, error) {
	all := protocol.TopicStatsTable{OffsetTable: fastjson.Map[protocol.MessageQueue, protocol.TopicOffset]{}}
	r, err := c.Route(ctx, topic)
	if err != nil {
		return all, err
	}
	for _, b := range r.BrokerDatas {
		addr := inventory.ReadAddr(b)
		if addr == "" {
			continue
		}
		one, err := c.BrokerTopicStats(ctx, addr, topic)
		if err != nil {
			return all, err
		}
		maps.Copy(all.OffsetTable, one.OffsetTable)
		all.TopicPutTps += one.TopicPutTps
	}
	return all, nil
}

// Consumers lists the groups that consume or consumed a topic, at all brokers that have it.
func (c *Client) Consumers(ctx context.Context, topic string) ([]string, error) {
	r, err := c.Route(ctx, topic)
	if err != nil {
		return nil, err
	}
	var groups []string
	for _, b := range r.BrokerDatas {
		if inventory.ReadAddr(b) == "" {
			continue
		}
		var body protocol.GroupList
		if err := c.call(ctx, inventory.ReadAddr(b), &protocol.QueryTopicConsumeByWhoRequest{Topic: topic}, nil, nil, &body); err != nil {
			return nil, err
		}
		groups = append(groups, body.GroupList...)
	}
	slices.Sort(groups)
	return slices.Compact(groups), nil
}

// Producers lists the connections of a producer group at the brokers of a topic.
func (c *Client) Producers(ctx context.Context, group, topic string) ([]protocol.Connection, error) {
	r, err := c.Route(ctx, topic)
	if err != nil {
		return nil, err
	}
	var all []protocol.Connection
	var errs []error
	for _, b := range r.BrokerDatas {
		if inventory.ReadAddr(b) == "" {
			continue
		}
		var body protocol.ProducerConnection
		if err := c.call(ctx, inventory.ReadAddr(b), &protocol.GetProducerConnectionListRequest{ProducerGroup: group}, nil, nil, &body); err != nil {
			errs = append(errs, err)
			continue
		}
		all = append(all, body.ConnectionSet...)
	}
	if len(all) == 0 && errs != nil {
		return nil, fmt.Errorf("producers of %s: %w", group, errors.Join(errs...))
	}
	slices.SortFunc(all, func(a, b protocol.Connection) int { return compareNames(a.ClientID, b.ClientID) })
	return slices.Compact(all), nil // every broker lists a proxy's client with the same address
}

// IsSystemTopic tells topics of the broker from those of users (RocketMQ TopicValidator).
func IsSystemTopic(topic string) bool { return names.Is(topic, names.System) }

func compareNames(a, b string) int { return cmp.Compare(a, b) }

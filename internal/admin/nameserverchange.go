package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/internal/protocol"
)

// ChangeKV sets a key on every NameServer or, with a nil value, deletes it. later are the NameServers that did not respond; brokers
// bring them the change when they return.
func (c *Client) ChangeKV(ctx context.Context, namespace, key string, value *string) (later []string, err error) {
	targets, err := c.changeableNameServers(ctx)
	if err != nil {
		return nil, err
	}
	if value == nil {
		return c.tell(ctx, targets, &protocol.DeleteKVConfigRequest{Namespace: namespace, Key: key})
	}
	return c.tell(ctx, targets, &protocol.PutKVConfigRequest{Namespace: namespace, Key: key, Value: *value})
}

// RemoveTopic checks the caller's rights, and deletes a topic from the brokers of a cluster and then from every NameServer. If a broker
// is missed, the route is kept so that the deletion can be repeated. later is as in ChangeKV.
func (c *Client) RemoveTopic(ctx context.Context, cluster, topic string) (later []string, err error) {
	targets, err := c.checkDeletion(ctx, cluster, topic)
	if err != nil {
		return nil, err
	}
	err = c.EachMaster(ctx, cluster, func(addr string) error {
		return c.call(ctx, addr, &protocol.DeleteTopicRequest{Topic: topic}, nil, nil, nil)
	})
	if err != nil {
		return nil, err
	}
	if targets == nil {
		return nil, c.checkWithdrawn(ctx, cluster, topic)
	}
	if later, err = c.tell(ctx, targets, &protocol.DeleteTopicFromNamesrvRequest{Topic: topic, ClusterName: cluster}); err != nil {
		return later, fmt.Errorf("topic %s is deleted on the brokers; repeat the deletion to remove its route: %w", topic, err)
	}
	return later, nil
}

// checkWithdrawn fails unless the masters have removed the route of a deleted topic themselves, which release 0.5 and RocketMQ do not.
func (c *Client) checkWithdrawn(ctx context.Context, cluster, topic string) error {
	route, err := c.Route(ctx, topic)
	if err == nil && slices.ContainsFunc(route.BrokerDatas, func(b protocol.BrokerData) bool { return cluster == "" || b.Cluster == cluster }) {
		return fmt.Errorf("topic %s is deleted on the brokers, but a NameServer still has its route; repeat the deletion with the cluster key (--cluster-key-file)", topic)
	}
	if Is(err, protocol.TopicNotExist) {
		return nil
	}
	return err
}

// RemoveRetryRoutes follows the deletion of a consumer group. It removes the route of each of its retry topics that no master has any more.
func (c *Client) RemoveRetryRoutes(ctx context.Context, group string) error {
	topics, err := c.Topics(ctx)
	if refused(err) { // enableAllTopicList is off, so the retry topics of POP are not found
		topics, err = []string{RetryPrefix + group}, nil
	}
	pop := PopRetryTopics(group, "")
	for _, topic := range topics {
		if topic == RetryPrefix+group || strings.HasPrefix(topic, pop[0]) || strings.HasPrefix(topic, pop[1]) {
			err = errors.Join(err, c.removeStaleRoute(ctx, topic))
		}
	}
	return err
}

// removeStaleRoute keeps the route unless the master of each replica group in it lacks the topic.
func (c *Client) removeStaleRoute(ctx context.Context, topic string) error {
	route, err := c.Route(ctx, topic)
	if Is(err, protocol.TopicNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	for _, b := range route.BrokerDatas {
		if Master(b) == "" {
			return nil
		}
		if _, err := c.TopicConfig(ctx, Master(b), topic); !Is(err, protocol.TopicNotExist) {
			return err
		}
	}
	targets, err := c.changeableNameServers(ctx)
	if err == nil {
		_, err = c.tell(ctx, targets, &protocol.DeleteTopicFromNamesrvRequest{Topic: topic})
	}
	return err
}

// checkDeletion returns no NameServers for a caller who may not change them.
func (c *Client) checkDeletion(ctx context.Context, cluster, topic string) ([]*entryPoint, error) {
	if c.onlyGiven {
		return c.changeableNameServers(ctx)
	}
	groups, err := c.groupsOf(ctx, cluster)
	if err != nil {
		return nil, err
	}
	groups = slices.DeleteFunc(groups, func(b protocol.BrokerData) bool { return Master(b) == "" })
	var isTeam atomic.Bool // its request would only be logged as a denial
	err = firstDenial(groups, func(b protocol.BrokerData) error {
		probe, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		if id, err := c.WhoAmI(probe, Master(b)); err == nil && id.OwnShareOnly {
			isTeam.Store(true)
		}
		return c.mayAtBroker(probe, Master(b), "Delete", "Topic:"+topic)
	})
	if err != nil || isTeam.Load() {
		return nil, err
	}
	targets, err := c.changeableNameServers(ctx)
	if Is(err, protocol.NoPermission) {
		return nil, nil
	}
	return targets, err
}

// changeableNameServers returns the NameServers that a change concerns, unless one of them would deny it.
func (c *Client) changeableNameServers(ctx context.Context) (targets []*entryPoint, err error) {
	if c.onlyGiven {
		for _, addr := range c.nameServers {
			targets = append(targets, &entryPoint{addr: addr})
		}
		return targets, nil
	}
	if targets, err = c.findNameServers(ctx); err != nil {
		return nil, err
	}
	return targets, firstDenial(targets, func(e *entryPoint) error {
		if !e.reachable() {
			return nil
		}
		_, err := c.NameServerConfig(ctx, e.addr)
		// A proxy that checks users itself lets them delete routes, though not read the configuration.
		if refusal, ok := errors.AsType[*protocol.Error](err); ok && strings.Contains(refusal.Remark, "through this proxy") {
			return nil
		}
		return err
	})
}

// tell sends a change to the NameServers. Missing one is an error unless brokers will bring it the change.
func (c *Client) tell(ctx context.Context, targets []*entryPoint, req protocol.Request) (later []string, err error) {
	errs := gather(targets, func(e *entryPoint) error {
		if !e.reachable() {
			return e.err
		}
		return c.call(ctx, e.addr, req, nil, nil, nil)
	})
	if c.onlyGiven || !slices.Contains(errs, nil) {
		return nil, errors.Join(errs...)
	}
	var carried []string
	for i, e := range targets {
		for _, a := range e.announced(protocol.RoleBroker) {
			if errs[i] == nil {
				carried = append(carried, a.NameServers...)
			}
		}
	}
	var missed []error
	for i, e := range targets {
		switch {
		case errs[i] == nil:
		case !refused(errs[i]) && (slices.Contains(carried, e.addr) || e.given && len(carried) > 0):
			later = append(later, e.addr) // an address that only the caller has is another name for one of those, or serves no routes
		default:
			missed = append(missed, errs[i])
		}
	}
	if len(missed) > 0 {
		err = fmt.Errorf("%w\n%w: done on %d of %d NameServers; repeat the command for the others", errors.Join(missed...), ErrIncomplete,
			len(targets)-len(missed)-len(later), len(targets))
	}
	return later, err
}

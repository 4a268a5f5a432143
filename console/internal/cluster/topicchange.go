package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/protocol"
)

// A new topic reaches the NameServer shortly after the broker has responded.
const (
	routeWait = 10 * time.Second
	routePoll = 25 * time.Millisecond
)

// ErrExists means that the object to create is already there.
var ErrExists = errors.New("already exists")

// TopicCreation is the input of CreateTopic.
type TopicCreation struct {
	Body struct {
		Name    string `json:"name" maxLength:"127" pattern:"^[%|a-zA-Z0-9_-]+$" patternDescription:"letters, digits and - _ % |"`
		Queues  int32  `json:"queues,omitempty" minimum:"1" maximum:"1024" default:"8" doc:"Per replica group"`
		Type    string `json:"type,omitempty" enum:"NORMAL,FIFO,DELAY,TRANSACTION,PRIORITY,LITE"`
		Cluster string `json:"cluster,omitempty" doc:"Every cluster of the NameServer by default"`

		RetentionHours int64 `json:"retentionHours,omitempty" minimum:"0" maximum:"2000000" doc:"Needs tieredStoreUrl; 0 for the broker's default"`
	}
}

// Subject names the topic in the audit log.
func (c *TopicCreation) Subject() string { return c.Body.Name }

// TopicChange is the input of UpdateTopic.
type TopicChange struct {
	TopicRef

	Body struct {
		Broker      string `json:"broker,omitempty" doc:"The replica group to change"`
		AllBrokers  bool   `json:"allBrokers,omitempty" doc:"Change every replica group that has the topic; a partial change is an error"`
		ReadQueues  int32  `json:"readQueues" minimum:"1" maximum:"1024"`
		WriteQueues int32  `json:"writeQueues" minimum:"1" maximum:"1024"`
		Readable    bool   `json:"readable"`
		Writable    bool   `json:"writable"`

		RetentionHours *int64 `json:"retentionHours,omitempty" minimum:"0" maximum:"2000000" doc:"Unchanged if absent; 0 for the broker's default"`
	}
}

// CreateTopic creates a topic on every master that lacks it, so it can be repeated after a partial failure.
func (v *View) CreateTopic(ctx context.Context, in *TopicCreation) (Done, error) {
	config, attributes := admin.NewTopic(in.Body.Name), ""
	config.ReadQueueNums, config.WriteQueueNums = in.Body.Queues, in.Body.Queues
	if in.Body.Type != "" {
		attributes = "+" + messageTypeAttribute + "=" + in.Body.Type
	}
	if in.Body.RetentionHours > 0 {
		attributes = strings.TrimPrefix(attributes+","+admin.RetentionChange(in.Body.RetentionHours), ",")
	}
	route, err := v.admin.Route(ctx, config.TopicName)
	if except(err, protocol.TopicNotExist) != nil {
		return Done{}, err
	}
	if err := v.requireSameSettings(ctx, in, route); err != nil {
		return Done{}, err
	}
	created := 0
	err = v.admin.EachMaster(ctx, in.Body.Cluster, func(addr string) error {
		if slices.ContainsFunc(route.BrokerDatas, func(b protocol.BrokerData) bool { return admin.Master(b) == addr }) {
			return nil
		}
		created++
		return v.admin.PutTopic(ctx, addr, config, attributes)
	})
	if err != nil || created == 0 {
		return Done{}, cmp.Or(err, fmt.Errorf("topic %q %w", config.TopicName, ErrExists))
	}
	return Done{}, v.awaitRoute(ctx, config.TopicName, len(route.BrokerDatas)+created)
}

// requireSameSettings distinguishes a repeated creation from a name that is already taken.
func (v *View) requireSameSettings(ctx context.Context, in *TopicCreation, route protocol.TopicRouteData) error {
	for _, b := range readers(route.BrokerDatas) {
		config, err := v.admin.TopicConfig(ctx, b.addr, in.Body.Name)
		if err != nil {
			return err
		}
		if config.WriteQueueNums != in.Body.Queues || config.Attributes[messageTypeAttribute] != in.Body.Type {
			return fmt.Errorf("topic %q %w on %s, with another type or number of queues", in.Body.Name, ErrExists, b.name)
		}
		if admin.RetentionHours(config.Attributes) != in.Body.RetentionHours {
			return fmt.Errorf("topic %q %w on %s, with another retention", in.Body.Name, ErrExists, b.name)
		}
	}
	return nil
}

func (v *View) awaitRoute(ctx context.Context, topic string, brokers int) error {
	ctx, cancel := context.WithTimeout(ctx, routeWait)
	defer cancel()
	for {
		if route, err := v.admin.Route(ctx, topic); err == nil && len(route.BrokerDatas) >= brokers {
			return nil
		}
		if !lifecycle.Sleep(ctx, routePoll) {
			return fmt.Errorf("topic %q was created, but its route has not reached the NameServer yet: %w", topic, ctx.Err())
		}
	}
}

// UpdateTopic changes a topic's queue counts, permissions and retention at one replica group, or at all that have the topic.
func (v *View) UpdateTopic(ctx context.Context, in *TopicChange) (Done, error) {
	if in.Body.WriteQueues > in.Body.ReadQueues {
		return Done{}, invalidf("with more write queues than read queues, some messages would never be consumed")
	}
	if in.Body.AllBrokers == (in.Body.Broker != "") {
		return Done{}, invalidf("set either broker or allBrokers")
	}
	route, err := v.admin.Route(ctx, in.Topic)
	if err != nil {
		return Done{}, err
	}
	if in.Body.AllBrokers {
		return Done{}, v.updateTopicEverywhere(ctx, in, route.BrokerDatas)
	}
	addr, err := masterOf(route.BrokerDatas, in.Body.Broker)
	if err != nil {
		return Done{}, err
	}
	return Done{}, v.updateTopicAt(ctx, addr, in)
}

// updateTopicEverywhere fails unless it has reached every replica group that may have the topic. The route omits a stopped one, so
// it queries all masters of the topic's cluster instead.
func (v *View) updateTopicEverywhere(ctx context.Context, in *TopicChange, route []protocol.BrokerData) error {
	cluster, names := "", map[string]string{}
	for _, b := range route {
		names[admin.Master(b)] = b.BrokerName
		if !slices.ContainsFunc(route, func(other protocol.BrokerData) bool { return other.Cluster != b.Cluster }) {
			cluster = b.Cluster
		}
	}
	var mu sync.Mutex
	var changed []string
	err := v.admin.EachMaster(ctx, cluster, func(addr string) error {
		if err := v.updateTopicAt(ctx, addr, in); err != nil {
			return except(err, protocol.TopicNotExist)
		}
		mu.Lock()
		defer mu.Unlock()
		changed = append(changed, cmp.Or(names[addr], addr))
		return nil
	})
	switch {
	case len(changed) == 0:
		return cmp.Or(err, fmt.Errorf("topic %q %w at any master", in.Topic, admin.ErrNotFound))
	case err != nil:
		slices.Sort(changed)
		return fmt.Errorf("topic %q was changed only on %s; repeat the change once the other replica groups accept it: %w", in.Topic, strings.Join(changed, ", "), err)
	}
	return nil
}

func (v *View) updateTopicAt(ctx context.Context, addr string, in *TopicChange) error {
	config, err := v.admin.TopicConfig(ctx, addr, in.Topic)
	if err != nil {
		return err
	}
	config.ReadQueueNums, config.WriteQueueNums = in.Body.ReadQueues, in.Body.WriteQueues
	config.Perm &^= protocol.PermRead | protocol.PermWrite
	if in.Body.Readable {
		config.Perm |= protocol.PermRead
	}
	if in.Body.Writable {
		config.Perm |= protocol.PermWrite
	}
	attributes := ""
	if in.Body.RetentionHours != nil {
		attributes = admin.RetentionChange(*in.Body.RetentionHours)
	}
	return v.admin.PutTopic(ctx, addr, config, attributes)
}

// DeleteTopic deletes a topic and its messages.
func (v *View) DeleteTopic(ctx context.Context, in *TopicRef) (Done, error) {
	if _, err := v.admin.Route(ctx, in.Topic); err != nil {
		return Done{}, err
	}
	return Done{}, v.admin.DeleteTopic(ctx, "", in.Topic)
}

package views

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/admin/metachange"
	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/protocol"
)

// A new topic reaches the NameServer shortly after the broker has responded.
const (
	routeWait = 10 * time.Second
	routePoll = 25 * time.Millisecond
)

// ErrExists means that the object to create is already there.
var ErrExists = metachange.ErrExists

// TopicCreation is the input of CreateTopic.
type TopicCreation struct {
	Body struct {
		Name    string `json:"name" maxLength:"127" pattern:"^[%|a-zA-Z0-9_-]+$" patternDescription:"letters, digits and - _ % |"`
		Queues  int32  `json:"queues,omitempty" minimum:"1" maximum:"1024" default:"8" doc:"Per replica group"`
		Type    string `json:"type,omitempty" enum:"NORMAL,FIFO,DELAY,TRANSACTION,PRIORITY,LITE"`
		Cluster string `json:"cluster,omitempty" doc:"Every cluster of the NameServer by default"`

		RetentionHours int64  `json:"retentionHours,omitempty" minimum:"0" maximum:"2000000" doc:"Needs tieredStoreUrl; 0 for the broker's default"`
		MaxAge         string `json:"maxAge,omitempty" maxLength:"32" doc:"Hides older messages, such as 1h or 7d"`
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
		ReadQueues  *int32 `json:"readQueues,omitempty" minimum:"1" maximum:"1024" doc:"Unchanged if absent, like the next three"`
		WriteQueues *int32 `json:"writeQueues,omitempty" minimum:"1" maximum:"1024"`
		Readable    *bool  `json:"readable,omitempty"`
		Writable    *bool  `json:"writable,omitempty"`
		HideUnread  bool   `json:"hideUnread,omitempty" doc:"Lower the read queues even if that hides unread messages"`

		RetentionHours *int64 `json:"retentionHours,omitempty" minimum:"0" maximum:"2000000" doc:"Unchanged if absent; 0 for the broker's default"`
		MaxAge         string `json:"maxAge,omitempty" maxLength:"32" doc:"Unchanged if absent; such as 1h or 7d, or none"`
	}
}

// TopicPreview is the input of PreviewTopic. It has the fields of a TopicCreation or of a TopicChange.
type TopicPreview struct {
	TopicRef

	Create      bool   `query:"create" doc:"Preview a creation with queues, type and cluster, instead of an update"`
	Queues      int32  `query:"queues" minimum:"1" maximum:"1024" default:"8"`
	Type        string `query:"type" enum:"NORMAL,FIFO,DELAY,TRANSACTION,PRIORITY,LITE"`
	Cluster     string `query:"cluster"`
	Broker      string `query:"broker"`
	AllBrokers  bool   `query:"allBrokers"`
	ReadQueues  int32  `query:"readQueues" minimum:"1" maximum:"1024" doc:"Unchanged if absent, like the next three"`
	WriteQueues int32  `query:"writeQueues" minimum:"1" maximum:"1024"`
	Readable    string `query:"readable" enum:"true,false"`
	Writable    string `query:"writable" enum:"true,false"`

	RetentionHours int64  `query:"retentionHours" minimum:"-1" maximum:"2000000" default:"-1" doc:"Unchanged if absent; 0 for the broker's default"`
	MaxAge         string `query:"maxAge" maxLength:"32" doc:"Unchanged if absent; such as 1h or 7d, or none"`
}

// Warnings are the remarks that the commands print for the same change.
type Warnings struct {
	Warnings List[string] `json:"warnings"`
}

func warningsOf[C any](p metachange.Plan[C]) Warnings {
	return Warnings{slices.Concat(p.Notes, p.Warnings)}
}

// PreviewTopic says which messages a creation or an update would hide or reorder, and which settings would have no effect.
func (v *View) PreviewTopic(ctx context.Context, in *TopicPreview) (Warnings, error) {
	if in.Create {
		var c TopicCreation
		c.Body.Name, c.Body.Queues, c.Body.Type, c.Body.Cluster, c.Body.RetentionHours = in.Topic, in.Queues, in.Type, in.Cluster, max(in.RetentionHours, 0)
		c.Body.MaxAge = in.MaxAge
		plan, err := v.planCreation(ctx, &c)
		return warningsOf(plan), err
	}
	c := TopicChange{TopicRef: in.TopicRef}
	c.Body.Broker, c.Body.AllBrokers, c.Body.MaxAge = in.Broker, in.AllBrokers, in.MaxAge
	c.Body.ReadQueues, c.Body.WriteQueues = optional(in.ReadQueues, in.ReadQueues > 0), optional(in.WriteQueues, in.WriteQueues > 0)
	c.Body.Readable, c.Body.Writable = optional(in.Readable == "true", in.Readable != ""), optional(in.Writable == "true", in.Writable != "")
	if in.RetentionHours >= 0 {
		c.Body.RetentionHours = &in.RetentionHours
	}
	plan, _, err := v.planUpdate(ctx, &c)
	return warningsOf(plan), err
}

// optional returns nil for a query parameter that was not given.
func optional[T any](value T, given bool) *T {
	if !given {
		return nil
	}
	return &value
}

// CreateTopic creates a topic on every master that lacks it, so it can be repeated after a partial failure.
func (v *View) CreateTopic(ctx context.Context, in *TopicCreation) (Done, error) {
	route, err := v.admin.Route(ctx, in.Body.Name)
	if except(err, protocol.TopicNotExist) != nil {
		return Done{}, err
	}
	plan, err := v.planCreation(ctx, in)
	if err != nil {
		return Done{}, err
	}
	if err := plan.Apply(ctx, nil); err != nil {
		return Done{}, err
	}
	return Done{}, v.awaitRoute(ctx, in.Body.Name, len(route.BrokerDatas)+len(plan.Changes))
}

func (v *View) planCreation(ctx context.Context, in *TopicCreation) (metachange.Plan[protocol.TopicConfig], error) {
	r := metachange.TopicRequest{
		Scope: metachange.Scope{Cluster: in.Body.Cluster}, Name: in.Body.Name, Mode: metachange.Complete,
		Edit: func(t *protocol.TopicConfig) { t.ReadQueueNums, t.WriteQueueNums = in.Body.Queues, in.Body.Queues },
	}
	if in.Body.Type != "" {
		r.Attributes = "+" + metachange.TypeAttribute + "=" + in.Body.Type
	}
	if in.Body.RetentionHours > 0 {
		r.Attributes = metachange.WithAttribute(r.Attributes, admin.RetentionChange(in.Body.RetentionHours))
	}
	if err := setMaxAge(&r, in.Body.MaxAge); err != nil {
		return metachange.Plan[protocol.TopicConfig]{}, err
	}
	return metachange.PlanTopic(ctx, v.admin, r)
}

// setMaxAge adds a maximum age to a request, unless text is empty.
func setMaxAge(r *metachange.TopicRequest, text string) error {
	if text == "" {
		return nil
	}
	age, err := metachange.ParseMaxAge(text)
	if err != nil {
		return invalidf("invalid maximum age %q: %v", text, err)
	}
	r.Attributes = metachange.WithAttribute(r.Attributes, admin.MaxAgeChange(age))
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

// UpdateTopic changes a topic's queue counts, permissions, retention and maximum age at one replica group, or at all that have the topic.
func (v *View) UpdateTopic(ctx context.Context, in *TopicChange) (Done, error) {
	plan, brokerNames, err := v.planUpdate(ctx, in)
	if err != nil {
		return Done{}, err
	}
	if in.Body.HideUnread {
		ctx = admin.HidingUnread(ctx)
	}
	var changed []string
	err = plan.Apply(ctx, func(c metachange.TopicChange) error {
		changed = append(changed, cmp.Or(brokerNames[c.Addr], c.Addr))
		return nil
	})
	if err != nil && len(changed) > 0 {
		err = fmt.Errorf("topic %q was changed only on %s; repeat the change once the other replica groups accept it: %w", in.Topic, strings.Join(changed, ", "), err)
	}
	return Done{}, err
}

// planUpdate also returns the broker names by master. The route omits a stopped replica group, so a change of all of them selects
// the topic's whole cluster.
func (v *View) planUpdate(ctx context.Context, in *TopicChange) (p metachange.Plan[protocol.TopicConfig], brokerNames map[string]string, _ error) {
	if in.Body.AllBrokers == (in.Body.Broker != "") {
		return p, nil, invalidf("set either broker or allBrokers")
	}
	route, err := v.admin.Route(ctx, in.Topic)
	if err != nil {
		return p, nil, err
	}
	r := metachange.TopicRequest{Name: in.Topic, Edit: in.edit}
	if in.Body.RetentionHours != nil {
		r.Attributes = admin.RetentionChange(*in.Body.RetentionHours)
	}
	if err := setMaxAge(&r, in.Body.MaxAge); err != nil {
		return p, nil, err
	}
	brokerNames = map[string]string{}
	for _, b := range route.BrokerDatas {
		brokerNames[admin.Master(b)] = b.BrokerName
		if !slices.ContainsFunc(route.BrokerDatas, func(other protocol.BrokerData) bool { return other.Cluster != b.Cluster }) {
			r.Cluster = b.Cluster
		}
	}
	if !in.Body.AllBrokers {
		if r.Addr, err = masterOf(route.BrokerDatas, in.Body.Broker); err != nil {
			return p, nil, err
		}
	}
	p, err = metachange.PlanTopic(ctx, v.admin, r)
	unreadable := func(c metachange.TopicChange) bool { return c.After.WriteQueueNums > c.After.ReadQueueNums }
	if (in.Body.ReadQueues != nil || in.Body.WriteQueues != nil) && slices.ContainsFunc(p.Changes, unreadable) {
		return p, nil, invalidf("with more write queues than read queues, some messages would never be consumed")
	}
	return p, brokerNames, err
}

func (c *TopicChange) edit(t *protocol.TopicConfig) {
	assign(&t.ReadQueueNums, c.Body.ReadQueues)
	assign(&t.WriteQueueNums, c.Body.WriteQueues)
	for bit, on := range map[int32]*bool{protocol.PermRead: c.Body.Readable, protocol.PermWrite: c.Body.Writable} {
		switch {
		case on == nil:
		case *on:
			t.Perm |= bit
		default:
			t.Perm &^= bit
		}
	}
}

// DeleteTopic deletes a topic and its messages.
func (v *View) DeleteTopic(ctx context.Context, in *TopicRef) (Done, error) {
	if _, err := v.admin.Route(ctx, in.Topic); err != nil {
		return Done{}, err
	}
	return Done{}, v.admin.DeleteTopic(ctx, "", in.Topic)
}

package metachange

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
)

// TopicChange is the change of a topic at one master.
type TopicChange = Change[protocol.TopicConfig]

// TopicRequest creates or updates a topic.
type TopicRequest struct {
	Scope

	Name string
	Mode Mode
	// Edit sets everything but the attributes. It gets each master's configuration, or that of a new topic.
	Edit func(*protocol.TopicConfig)
	// Attributes are changes in the form +key=value,-key.
	Attributes string
}

// PlanTopic reads the masters, and changes nothing.
func PlanTopic(ctx context.Context, a *admin.Client, r TopicRequest) (p Plan[protocol.TopicConfig], _ error) {
	addrs, err := r.masters(ctx, a)
	if err != nil {
		return p, err
	}
	fresh := admin.NewTopic(r.Name)
	if r.Mode != Update {
		if err := r.inherit(ctx, a, &fresh); err != nil {
			return p, err
		}
	}
	p = Plan[protocol.TopicConfig]{admin: a, scope: r.Scope, unchanged: map[string]error{}}
	p.put = func(ctx context.Context, c TopicChange) error { return a.PutTopic(ctx, c.Addr, c.After, r.Attributes) }
	attributes, _ := admin.ParseAttributeChanges(r.Attributes) // the broker refuses a malformed list, which then changes nothing
	for _, addr := range addrs {
		c := TopicChange{Addr: addr, After: fresh}
		have, err := a.TopicConfig(ctx, addr, r.Name)
		switch {
		case r.Mode != Update && admin.Is(err, protocol.TopicNotExist, protocol.InvalidParameter): // the creation says what is wrong with a name
		case admin.Is(err, protocol.TopicNotExist):
			p.unchanged[addr], p.absent = nil, err
			continue
		case admin.Is(err, protocol.NoPermission), err != nil && r.Mode == Create:
			return p, err
		case err != nil, r.Mode == Complete:
			p.unchanged[addr] = err
			continue
		case r.Mode == Update:
			c.Before, c.After = have, have
		case !isUnusedRetryTopic(ctx, a, addr, r.Name): // scripts create it after the group, which may have done so already
			return p, fmt.Errorf("topic %s exists at %s, with %d read and %d write queues, %s; use `quorate topic update %[1]s`, or -b to create it on another broker",
				r.Name, addr, have.ReadQueueNums, have.WriteQueueNums, PermText(have.Perm))
		}
		r.Edit(&c.After)
		c.After.Attributes = altered(c.Before.Attributes, attributes)
		p.Changes = append(p.Changes, c)
	}
	if r.Mode == Complete && len(p.Changes) == 0 {
		p.absent = fmt.Errorf("topic %q %w", r.Name, ErrExists)
	}
	hours, _ := ChangedRetention(r.Attributes)
	p.Warnings, p.Notes = CheckRetention(ctx, a, p.Changes, hours)
	warnings, err := TopicWarnings(ctx, a, p.Changes)
	p.Warnings = append(p.Warnings, warnings...)
	return p, err
}

// TopicWarnings says which messages the changes of one topic would hide, delete or reorder.
func TopicWarnings(ctx context.Context, a *admin.Client, changes []TopicChange) ([]string, error) {
	if len(changes) == 0 {
		return nil, nil
	}
	all := make([]admin.TopicChange, len(changes))
	for i, c := range changes {
		all[i] = admin.TopicChange{Addr: c.Addr, Before: c.Before, After: c.After}
		if hours := admin.RetentionHours(c.After.Attributes); hours != admin.RetentionHours(c.Before.Attributes) {
			all[i].RetentionHours = &hours
		}
	}
	return a.TopicChangeWarnings(ctx, changes[0].After.TopicName, all)
}

// CheckRetention names the masters of the changes at which a retention would have no effect. Those that would delete messages
// earlier are warnings, which need the operator's consent.
func CheckRetention(ctx context.Context, a *admin.Client, changes []TopicChange, hours int64) (warnings, notes []string) {
	if hours <= 0 {
		return nil, nil
	}
	addrs := make([]string, len(changes))
	for i, c := range changes {
		addrs[i] = c.Addr
	}
	return a.CheckRetention(ctx, addrs, hours)
}

// inherit gives a new topic the order mark, the lite or priority type, a maximum age and the longest retention that it has on other replica groups,
// unless the request says otherwise. A replica group that does not respond passes nothing on.
func (r *TopicRequest) inherit(ctx context.Context, a *admin.Client, fresh *protocol.TopicConfig) error {
	route, _ := a.Route(ctx, r.Name) // empty for a topic that no replica group has
	requested, longest := r.Attributes, int64(0)
	for _, b := range route.BrokerDatas {
		other, err := a.TopicConfig(ctx, admin.Master(b), r.Name)
		if err != nil {
			continue
		}
		if r.Mode == Complete {
			if what := r.conflict(other, requested); what != "" {
				return fmt.Errorf("topic %q %w on %s, with %s", r.Name, ErrExists, b.BrokerName, what)
			}
		}
		fresh.Order, longest = fresh.Order || other.Order, max(longest, admin.RetentionHours(other.Attributes))
		r.inheritType(other.Attributes)
		if age := hiding.MaxAge(other.Attributes); age > 0 && !strings.Contains(r.Attributes, hiding.MaxAgeAttribute) {
			r.Attributes = WithAttribute(r.Attributes, admin.MaxAgeChange(age))
		}
	}
	if _, given := ChangedRetention(r.Attributes); !given && longest > 0 {
		r.Attributes = WithAttribute(r.Attributes, admin.RetentionChange(longest))
	}
	// A new topic has no attribute to remove.
	removal := func(change string) bool { return change == admin.RetentionChange(0) || change == admin.MaxAgeChange(0) }
	r.Attributes = strings.Join(slices.DeleteFunc(strings.Split(r.Attributes, ","), removal), ",")
	return nil
}

// conflict tells a repeated creation from a name that is already taken. It returns what differs, or "".
func (r *TopicRequest) conflict(have protocol.TopicConfig, attributes string) string {
	want := admin.NewTopic(r.Name)
	r.Edit(&want)
	changes, _ := admin.ParseAttributeChanges(attributes) // as in PlanTopic
	switch want.Attributes = altered(nil, changes); {
	case have.WriteQueueNums != want.WriteQueueNums, have.Attributes[TypeAttribute] != want.Attributes[TypeAttribute]:
		return "another type or number of queues"
	case admin.RetentionHours(have.Attributes) != admin.RetentionHours(want.Attributes):
		return "another retention"
	case hiding.MaxAge(have.Attributes) != hiding.MaxAge(want.Attributes):
		return "another max-age"
	}
	return ""
}

// inheritType adopts another replica group's lite or priority type. Without it, the new queues would refuse lite messages or ignore
// priorities.
func (r *TopicRequest) inheritType(other map[string]string) {
	kind := other[TypeAttribute]
	if kind != names.LiteMessageType && kind != names.PriorityMessageType || strings.Contains(r.Attributes, TypeAttribute) {
		return
	}
	for _, key := range []string{TypeAttribute, names.LiteExpiry} {
		if value := other[key]; value != "" && !strings.Contains(r.Attributes, key) {
			r.Attributes = WithAttribute(r.Attributes, "+"+key+"="+value)
		}
	}
}

// isUnusedRetryTopic reports whether a topic is a retry topic that is known never to have had a message at a broker.
func isUnusedRetryTopic(ctx context.Context, a *admin.Client, addr, topic string) bool {
	if !strings.HasPrefix(topic, admin.RetryPrefix) {
		return false
	}
	stats, err := a.BrokerTopicStats(ctx, addr, topic)
	return err == nil && !slices.ContainsFunc(slices.Collect(maps.Values(stats.OffsetTable)), func(q protocol.TopicOffset) bool { return q.MaxOffset > 0 })
}

package views

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/protocol"
)

// Settings returns what the input of an action would change, as the cluster has it now and without secrets, for the audit list.
// It is nil for a resource that does not exist or cannot be read, and for an action that changes no settings.
func (v *View) Settings(ctx context.Context, input any) any {
	switch in := input.(type) {
	case *TopicCreation:
		return v.Settings(ctx, &TopicRef{in.Body.Name})
	case *TopicChange:
		return v.Settings(ctx, &in.TopicRef)
	case *TopicRef:
		return v.atEachBroker(ctx, func(addr string) (any, error) { return v.admin.TopicConfig(ctx, addr, in.Topic) })
	case *GroupCreation:
		return v.Settings(ctx, &GroupRef{in.Body.Name})
	case *GroupChange:
		return v.Settings(ctx, &in.GroupRef)
	case *GroupRef:
		return v.atEachBroker(ctx, func(addr string) (any, error) { return v.groupConfig(ctx, addr, in.Group) })
	case *Reset:
		return v.offsetSettings(ctx, in.Group, in.Body.Topic)
	case *QuotaChange:
		return v.Settings(ctx, &QuotaRef{in.Body.Resource})
	case *QuotaRef:
		return v.atEachBroker(ctx, func(addr string) (any, error) { return v.quotaSettings(ctx, addr, in.Resource) })
	case *UserCreation:
		return v.Settings(ctx, &UserRef{in.Body.Name})
	case interface{ name() string }: // it has a UserRef
		return v.atEachBroker(ctx, func(addr string) (any, error) { return v.userSettings(ctx, addr, in.name()) })
	case *SettingsRequest:
		if status, err := v.config(in.Body.Cluster).Status(ctx); err == nil {
			values := map[string]string{}
			for key, value := range status.Values {
				values[key] = masked(key, value)
			}
			return values
		}
	}
	return nil
}

// atEachBroker returns the settings by replica group, or only once if all have the same. It leaves out the brokers that fail.
func (v *View) atEachBroker(ctx context.Context, read func(addr string) (any, error)) any {
	r, err := v.registry(ctx)
	all := map[string]any{}
	for b, settings := range new(Partial).gather(r.brokers, func(b broker) (any, error) { return read(b.addr) }) {
		all[b.name] = settings
	}
	values := slices.Collect(maps.Values(all))
	if err != nil || len(values) == 0 {
		return nil
	}
	if slices.ContainsFunc(values, func(other any) bool { return !reflect.DeepEqual(other, values[0]) }) {
		return all
	}
	return values[0]
}

func (v *View) offsetSettings(ctx context.Context, group, topic string) any {
	stats, err := v.admin.ConsumeStats(ctx, group, topic)
	if err != nil {
		return nil
	}
	offsets := map[string]int64{}
	for q, o := range stats.OffsetTable {
		offsets[fmt.Sprintf("%s.%d", q.BrokerName, q.QueueID)] = o.ConsumerOffset
	}
	return offsets
}

func (v *View) quotaSettings(ctx context.Context, addr, resource string) (*protocol.Quota, error) {
	list, err := v.admin.Quotas(ctx, addr)
	var found *protocol.Quota
	if i := slices.IndexFunc(list.Quotas, func(q protocol.Quota) bool { return q.Resource == resource }); i >= 0 {
		found = &list.Quotas[i]
	}
	return found, err
}

func (v *View) userSettings(ctx context.Context, addr, name string) (map[string]string, error) {
	user, err := v.admin.User(ctx, addr, name)
	if err != nil || user.Username == "" {
		return nil, fmt.Errorf("user %q: %w", name, admin.ErrNotFound)
	}
	rules, err := v.admin.RulesOf(ctx, addr, admin.Subject(name))
	settings := map[string]string{"userType": user.UserType, "userStatus": user.UserStatus}
	for _, r := range flattenRules([]protocol.ACLInfo{rules}) {
		settings["rule "+r.Resource] = fmt.Sprint(r.Decision, " ", slices.Concat(r.Actions, r.SourceIPs))
	}
	return settings, err
}

package cluster

import (
	"cmp"
	"context"
	"fmt"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/internal/names"
	"github.com/quorate/quorate/protocol"
)

// GroupSettings are the settings of a consumer group that the console changes. It keeps all others.
type GroupSettings struct {
	Enabled   bool  `json:"enabled" doc:"The group may consume"`
	Orderly   bool  `json:"orderly" doc:"The group consumes in order, as FIFO gRPC consumers require"`
	Broadcast bool  `json:"broadcast" doc:"Broadcast consumption is allowed"`
	RetryMax  int32 `json:"retryMax" minimum:"0" doc:"Retries before a message becomes a dead letter"`
}

func settingsOf(g protocol.SubscriptionGroupConfig) GroupSettings {
	return GroupSettings{Enabled: g.ConsumeEnable, Orderly: g.ConsumeMessageOrderly, Broadcast: g.ConsumeBroadcastEnable, RetryMax: g.RetryMaxTimes}
}

func (s GroupSettings) applyTo(g protocol.SubscriptionGroupConfig) protocol.SubscriptionGroupConfig {
	g.ConsumeEnable, g.ConsumeMessageOrderly, g.ConsumeBroadcastEnable, g.RetryMaxTimes = s.Enabled, s.Orderly, s.Broadcast, s.RetryMax
	return g
}

// GroupCreation is the input of CreateGroup.
type GroupCreation struct {
	Body struct {
		GroupSettings

		Name string `json:"name" maxLength:"255" pattern:"^[%|a-zA-Z0-9_-]+$" patternDescription:"letters, digits and - _ % |"`

		LiteParent string `json:"liteParent,omitempty" maxLength:"127" doc:"The group consumes the lite topics of this topic"`
	}
}

// Subject names the group in the audit log.
func (c *GroupCreation) Subject() string { return c.Body.Name }

// GroupChange is the input of UpdateGroup.
type GroupChange struct {
	GroupRef

	Body GroupSettings
}

// groupConfigs reads a user's group at every master, before a change. The value is nil where the group does not exist.
func (v *View) groupConfigs(ctx context.Context, group string) (byAddr map[string]*protocol.SubscriptionGroupConfig, found int, _ error) {
	if admin.IsSystemGroup(group) {
		return nil, 0, invalidf("%s is a system group, which brokers and tools depend on", group)
	}
	info, err := v.admin.Cluster(ctx) //nolint:forbidigo // EachMaster checks for stopped replica groups
	if err != nil {
		return nil, 0, err
	}
	byAddr = map[string]*protocol.SubscriptionGroupConfig{}
	for _, b := range info.All() {
		addr := admin.Master(b)
		if addr == "" {
			return nil, 0, fmt.Errorf("replica group %s has no master, so nothing was changed; retry once it has one", b.BrokerName)
		}
		config, err := v.groupConfig(ctx, addr, group)
		if err != nil {
			return nil, 0, err
		}
		if byAddr[addr] = config; config != nil {
			found++
		}
	}
	return byAddr, found, nil
}

// groupConfig returns nil for a missing group. RocketMQ creates a group that it is asked for, so there it reads the whole table.
func (v *View) groupConfig(ctx context.Context, addr, group string) (*protocol.SubscriptionGroupConfig, error) {
	if _, err := v.admin.WhoAmI(ctx, addr); admin.Is(err, protocol.RequestCodeNotSupported) {
		table, err := v.admin.GroupTable(ctx, addr)
		if config, exists := table.SubscriptionGroupTable[group]; exists {
			return &config, err
		}
		return nil, err
	}
	config, err := v.admin.GroupConfig(ctx, addr, group)
	if err != nil {
		return nil, except(err, protocol.SubscriptionGroupNotExist)
	}
	return &config, nil
}

// addSettings reports whether a broker has the group.
func (v *View) addSettings(ctx context.Context, d *GroupDetail, brokers []broker) bool {
	read := func(b broker) (*protocol.SubscriptionGroupConfig, error) {
		return cached(ctx, v, costly, keyOf("group settings", b, d.Name), func(ctx context.Context) (*protocol.SubscriptionGroupConfig, error) {
			return v.groupConfig(ctx, b.addr, d.Name)
		})
	}
	for _, config := range gather(&d.Partial, brokers, read) {
		switch {
		case config == nil:
		case d.Settings == nil:
			d.Settings, d.Lite = new(settingsOf(*config)), liteGroupOf(config)
		case *d.Settings != settingsOf(*config):
			d.SettingsDiffer = true
		}
	}
	return d.Settings != nil
}

// CreateGroup creates a consumer group on every master that lacks it, so it can be repeated after a partial failure.
func (v *View) CreateGroup(ctx context.Context, in *GroupCreation) (Done, error) {
	configs, found, err := v.groupConfigs(ctx, in.Body.Name)
	if err != nil {
		return Done{}, err
	}
	for _, config := range configs {
		if config != nil && (found == len(configs) || settingsOf(*config) != in.Body.GroupSettings || config.Attributes[names.LiteBindTopic] != in.Body.LiteParent) {
			return Done{}, fmt.Errorf("consumer group %q %w", in.Body.Name, ErrExists)
		}
	}
	return Done{}, v.admin.EachMaster(ctx, "", func(addr string) error {
		if configs[addr] != nil {
			return nil
		}
		g := in.Body.applyTo(admin.NewGroup(in.Body.Name))
		if in.Body.LiteParent != "" {
			g.Attributes["+"+names.LiteBindTopic] = in.Body.LiteParent
		}
		return v.admin.PutGroup(ctx, addr, g)
	})
}

// UpdateGroup changes a consumer group on every master that has it.
func (v *View) UpdateGroup(ctx context.Context, in *GroupChange) (Done, error) {
	return v.changeGroup(ctx, in.Group, func(addr string, config protocol.SubscriptionGroupConfig) error {
		config.Attributes = nil // a request lists changes of attributes, not their values
		return v.admin.PutGroup(ctx, addr, in.Body.applyTo(config))
	})
}

// DeleteGroup deletes a consumer group and its offsets.
func (v *View) DeleteGroup(ctx context.Context, in *GroupRef) (Done, error) {
	done, err := v.changeGroup(ctx, in.Group, func(addr string, _ protocol.SubscriptionGroupConfig) error {
		return v.admin.DeleteGroup(ctx, addr, in.Group, true)
	})
	if err != nil {
		return done, err
	}
	// The right to delete a group does not include changes at the NameServers, and a route without a topic is harmless.
	if err := except(v.admin.RemoveRetryRoutes(ctx, in.Group), protocol.NoPermission); err != nil {
		return done, fmt.Errorf("the group is deleted, but the NameServers may still list its retry topics: %w", err)
	}
	return done, nil
}

func (v *View) changeGroup(ctx context.Context, group string, change func(addr string, config protocol.SubscriptionGroupConfig) error) (Done, error) {
	configs, found, err := v.groupConfigs(ctx, group)
	if found == 0 {
		return Done{}, cmp.Or(err, fmt.Errorf("consumer group %q %w", group, admin.ErrNotFound))
	}
	return Done{}, v.admin.EachMaster(ctx, "", func(addr string) error {
		config, read := configs[addr]
		if !read {
			return fmt.Errorf("%s has just become master; retry", addr)
		}
		if config == nil {
			return nil
		}
		return change(addr, *config)
	})
}

package manage

import (
	"context"
	"maps"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/internal/names"
	"github.com/quorate/quorate/protocol"
)

// liteLagRows bounds the lite topics that group lag lists.
const liteLagRows = 20

// liteGroupChange are the flags that change a group's attributes.
type liteGroupChange struct {
	parent, attributes  string
	exclusive, wildcard bool

	warned map[string]bool
}

func (c *liteGroupChange) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&c.parent, "lite", "", "consume the lite topics of this parent topic; implies --orderly")
	f.BoolVar(&c.exclusive, "exclusive", false, "a lite topic belongs to the client that subscribed last")
	f.BoolVar(&c.wildcard, "wildcard", false, "clients receive all lite topics of the parent, without subscribing")
	f.StringVar(&c.attributes, "attributes", "", "+key=value,-key")
}

// changes returns the signed attributes of the request.
func (c *liteGroupChange) changes(cmd *cobra.Command) (map[string]string, error) {
	changes, err := admin.ParseAttributeChanges(c.attributes)
	if err != nil {
		return nil, cli.Usage(err)
	}
	set := func(flag, key, value string) {
		switch {
		case !cmd.Flags().Changed(flag):
		case strings.Contains(c.attributes, key):
			err = cli.Usagef("--%s and --attributes both change %s; give only one", flag, key)
		case value != "":
			changes["+"+key] = value
		case cmd.Name() == "update":
			changes["-"+key] = ""
		}
	}
	set("lite", names.LiteBindTopic, c.parent)
	set("exclusive", names.LiteModel, map[bool]string{true: names.LiteExclusive, false: names.LiteShared}[c.exclusive])
	set("wildcard", names.LiteWildcard, cli.Only(c.wildcard, "true"))
	return changes, err
}

// check refuses or warns about the attributes that g would have at a broker.
func (c *liteGroupChange) check(
	ctx context.Context, cmd *cobra.Command, a *admin.Client, addr string, g protocol.SubscriptionGroupConfig, changes map[string]string,
) error {
	after := map[string]string{}
	maps.Copy(after, g.Attributes)
	for signed, value := range changes {
		if after[signed[1:]] = value; signed[0] == '-' {
			delete(after, signed[1:])
		}
	}
	parent := after[names.LiteBindTopic]
	if parent == "" && (c.exclusive || c.wildcard) {
		return cli.Explained(cli.Usagef("--exclusive and --wildcard apply to a lite group; add --lite PARENT"))
	}
	if parent == "" {
		return nil
	}
	if _, wildcard := after[names.LiteWildcard]; wildcard && after[names.LiteModel] == names.LiteExclusive {
		c.warn(cmd, "a wildcard group's clients subscribe to no lite topic, so none is exclusive; use only one of --wildcard and --exclusive")
	}
	if !g.ConsumeMessageOrderly {
		c.warn(cmd, "without --orderly, push consumers may process the messages of a lite topic in parallel")
	}
	switch t, err := a.TopicConfig(ctx, addr, parent); {
	case admin.Is(err, protocol.NoPermission): // the right to change a group does not include that to read topics
	case err != nil:
		c.warn(cmd, "the parent topic is missing on a broker; run quorate topic create "+parent+" --type lite")
	case t.Attributes[messageTypeAttribute] != names.LiteMessageType:
		c.warn(cmd, "the parent topic has no lite topics, so the group receives nothing; run quorate topic update "+parent+" --type lite")
	}
	return nil
}

// warn prints a text once for all brokers.
func (c *liteGroupChange) warn(cmd *cobra.Command, text string) {
	if c.warned == nil {
		c.warned = map[string]bool{}
	}
	if !c.warned[text] {
		c.warned[text] = true
		cli.Note(cmd, "warning: %s", text)
	}
}

// liteParentOf returns the topic to which a group is bound. It is empty if no master says; the caller's own requests then report why.
func liteParentOf(ctx context.Context, a *admin.Client, group string) string {
	masters, err := a.Masters(ctx, "") //nolint:forbidigo // any master that has the group will do
	if err != nil {
		return ""
	}
	for _, addr := range masters {
		if has, err := a.HasGroup(ctx, addr, group); err != nil || !has {
			continue
		}
		if g, err := a.GroupConfig(ctx, addr, group); err == nil {
			return g.Attributes[names.LiteBindTopic]
		}
	}
	return ""
}

func showLiteLag(ctx context.Context, cmd *cobra.Command, a *admin.Client, group, parent string) error {
	backlog, err := a.LiteLag(ctx, group, parent, liteLagRows)
	if err != nil {
		return err
	}
	t := cli.NewTable("topic", "lite topic", "broker", "lag", "oldest unconsumed")
	for _, l := range backlog.Largest {
		t.Add(parent, l.LiteTopic, l.Broker, l.LagCount, cli.TimeCell(max(l.EarliestUnconsumedTimestamp, 0)))
	}
	if err := t.Print(cmd); err != nil {
		return err
	}
	cli.Note(cmd, "total lag %d in the lite topics of %s; at most the %d largest are listed", backlog.Lag, parent, liteLagRows)
	return nil
}

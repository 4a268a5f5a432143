package manage

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/protocol"
)

func NewTopicCommand() *cobra.Command {
	cmd := cli.Noun("topic", "Manage topics",
		newTopicList(), newTopicShow(), newTopicPut("create"), newTopicPut("update"), newTopicDelete(), newTopicRoute(),
		newTopicStatus(), newTopicPerm(), newTopicSpread(), newTopicMove(), newTopicMapping(), newTopicGroups())
	cli.AddTargetFlag(cmd)
	return cmd
}

// kindOf tells topics of users from those that brokers make: each has one of its own name and one of its cluster's.
func kindOf(topic string, info admin.Cluster) string {
	_, cluster := info.ClusterAddrTable[topic]
	_, broker := info.BrokerAddrTable[topic]
	switch {
	case cluster, broker:
		return "system"
	case strings.HasPrefix(topic, admin.RetryPrefix):
		return "retry"
	case strings.HasPrefix(topic, admin.DeadLetterPrefix):
		return "dead letter"
	case admin.IsSystemTopic(topic), strings.HasSuffix(topic, "_REPLY_TOPIC"):
		return "system"
	}
	return "user"
}

func newTopicShow() *cobra.Command {
	return &cobra.Command{
		Use: "show TOPIC", Short: "Show a topic's settings on each broker", Args: cli.Args(1, "TOPIC"),
		Example: "  quorate topic show orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.WithAdmin(cmd, func(ctx context.Context, a *admin.Client) error {
				r, err := a.Route(ctx, args[0])
				if err != nil {
					return err
				}
				t, cells, err := newShowTable(r, "broker", "read queues", "write queues", "perm", "order", "attributes", "retention")
				if err != nil {
					return err
				}
				for _, b := range r.BrokerDatas {
					if admin.Master(b) == "" {
						cli.Note(cmd, "warning: %s has no master and is not shown", b.BrokerName)
						continue
					}
					c, err := a.TopicConfig(ctx, admin.Master(b), args[0])
					if err != nil {
						return err
					}
					hours := admin.RetentionHours(c.Attributes)
					kept := effectiveRetention(ctx, cmd, a, admin.Master(b), hours)
					t.Add(cells(b.BrokerName, c.ReadQueueNums, c.WriteQueueNums, permText(c.Perm), c.Order, cli.OrDash(cli.JoinPairs(c.Attributes)), kept)...).
						With(cli.Fields{"perm_bits": c.Perm, "attribute_map": c.Attributes, "retention": retentionText(hours), "retention_hours": cli.OrNull(hours)})
				}
				return t.Print(cmd)
			})
		},
	}
}

func permText(perm int32) string {
	text := ""
	if perm&protocol.PermRead != 0 {
		text += "R"
	}
	if perm&protocol.PermWrite != 0 {
		text += "W"
	}
	return cli.OrDash(text)
}

func parsePerm(text string) (int32, error) {
	switch strings.ToUpper(text) {
	case "RW", "6":
		return 6, nil
	case "R", "4":
		return 4, nil
	case "W", "2":
		return 2, nil
	}
	return 0, cli.Usagef("invalid permission %q: use rw, r or w", text)
}

// topicChange are the flags of create and update.
type topicChange struct {
	queues, read, write               int32
	perm, cluster, broker, attributes string
	retention, kind, liteExpiry       string
	order, yes, static                bool
}

func newTopicPut(verb string) *cobra.Command {
	var change topicChange
	cmd := &cobra.Command{
		Use: verb + " TOPIC", Short: map[string]string{"create": "Create a topic", "update": "Update a topic"}[verb], Args: cli.Args(1, "TOPIC"),
		Example: "  quorate topic " + verb + " orders --queues 16\n  quorate topic " + verb + " orders --retention 30d\n" +
			"  quorate topic " + verb + " jobs --type priority --queues 4\n  quorate topic " + verb + " chat --type lite --lite-expiry 7d",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if _, err := parsePerm(change.perm); err != nil {
				return err
			}
			if change.queues < 1 {
				return cli.Usagef("--queues %d: a topic has at least 1 queue (to stop sends, use --perm r or --write-queues 0)", change.queues)
			}
			if cmd.Flags().Changed("retention") {
				if change.attributes, err = withRetention(change.attributes, change.retention, verb == "create"); err != nil {
					return err
				}
			}
			if err := change.addTypeAttributes(verb == "create"); err != nil {
				return err
			}
			return withAdminResults(cmd, func(ctx context.Context, a *admin.Client, r *cli.Results) error {
				if change.isStatic(ctx, cmd, a, verb, args[0]) {
					return change.putStatic(ctx, r, a, verb, args[0])
				}
				return change.put(ctx, r, a, verb, args[0])
			})
		},
	}
	f := cmd.Flags()
	f.Int32VarP(&change.queues, "queues", "q", 8, "number of read and write queues")
	f.Int32Var(&change.read, "read-queues", 8, "number of read queues")
	f.Int32Var(&change.write, "write-queues", 8, "number of write queues")
	f.StringVar(&change.perm, "perm", "rw", "rw, r or w")
	f.BoolVar(&change.order, "order", false, "mark the topic as ordered")
	f.StringVar(&change.attributes, "attributes", "", "+key=value,-key")
	f.StringVar(&change.kind, "type", "", "message type: "+strings.Join(messageTypes, ", ")+"; a priority topic has one level per queue")
	f.StringVar(&change.liteExpiry, "lite-expiry", "", "delete a lite topic this long after its last message, such as 2h or 7d, or never; brokers wait at least minLiteTTl (15m)")
	f.StringVar(&change.retention, "retention", "", "how long the archive keeps messages, in days or hours (30d, 36h), or default; needs tieredStoreUrl")
	f.BoolVarP(&change.yes, "yes", "y", false, "do not ask before hiding or reordering messages")
	if verb == "create" {
		f.BoolVar(&change.static, "static", false, "a static topic: --queues in all, which can move between replica groups")
	}
	addPlaceFlags(cmd, &change.cluster, &change.broker)
	return cmd
}

func (c *topicChange) put(ctx context.Context, r *cli.Results, a *admin.Client, verb, topic string) error {
	if verb == "create" {
		if err := c.requireAbsent(ctx, a, topic); err != nil {
			return err
		}
		if err := c.inherit(ctx, r.Cmd, a, topic); err != nil {
			return err
		}
	}
	if err := c.confirm(ctx, r.Cmd, a, topic, verb == "create", func(t *protocol.TopicConfig) error { return c.apply(r.Cmd, t) }); err != nil {
		return err
	}
	hours, retains := changedRetention(c.attributes)
	var changed []string
	err := eachHolder(ctx, a, c.cluster, c.broker, protocol.TopicNotExist, func(addr string) (err error) {
		t := admin.NewTopic(topic)
		if verb == "update" {
			if t, err = a.TopicConfig(ctx, addr, topic); err != nil {
				return err
			}
		}
		if err := c.apply(r.Cmd, &t); err != nil {
			return err
		}
		if err := a.PutTopic(ctx, addr, t, c.attributes); err != nil {
			return err
		}
		changed = append(changed, addr)
		result := cli.Fields{"topic": topic, "address": addr, "read_queues": t.ReadQueueNums, "write_queues": t.WriteQueueNums, "perm": permText(t.Perm), "order": t.Order}
		if retains {
			result["retention_hours"] = cli.OrNull(hours)
		}
		return r.Add(result, "%sd topic %s at %s: %d read and %d write queues, %s%s",
			verb, topic, addr, t.ReadQueueNums, t.WriteQueueNums, permText(t.Perm), cli.Only(retains, ", retention "+retentionText(hours)))
	})
	if hours > 0 {
		for _, warning := range a.RetentionWarnings(ctx, changed, hours) {
			cli.Note(r.Cmd, "warning: %s", warning)
		}
	}
	return err
}

// confirm warns about what edit would do to the topic's messages, and asks on a terminal. A broker that lacks the topic gets it only
// if create is set.
func (c *topicChange) confirm(ctx context.Context, cmd *cobra.Command, a *admin.Client, topic string, create bool, edit func(*protocol.TopicConfig) error) error {
	addrs, err := chosen(ctx, a, c.cluster, c.broker)
	if err != nil {
		return err
	}
	var changes []admin.TopicChange
	for _, addr := range addrs {
		change := admin.TopicChange{Addr: addr, After: admin.NewTopic(topic)}
		if !create {
			if change.Before, err = a.TopicConfig(ctx, addr, topic); admin.Is(err, protocol.NoPermission) {
				return err
			} else if err != nil {
				continue // the change skips that broker, or fails there too and reports it
			}
			change.After = change.Before
		}
		if err := edit(&change.After); err != nil {
			return err
		}
		change.After.Attributes = c.attributesAfter(change.Before.Attributes)
		if hours, given := changedRetention(c.attributes); given {
			change.RetentionHours = &hours
		}
		changes = append(changes, change)
	}
	warnings, err := a.TopicChangeWarnings(ctx, topic, changes)
	if err != nil {
		return err
	}
	return cli.ConfirmOnTerminal(cmd, c.yes, warnings...)
}

// requireAbsent refuses to create over a topic that a broker has: the defaults of create would replace its queues and permission.
func (c *topicChange) requireAbsent(ctx context.Context, a *admin.Client, topic string) error {
	addrs, err := chosen(ctx, a, c.cluster, c.broker)
	if err != nil {
		return err
	}
	for _, addr := range addrs {
		t, err := a.TopicConfig(ctx, addr, topic)
		switch {
		case admin.Is(err, protocol.TopicNotExist), admin.Is(err, protocol.InvalidParameter): // the creation says what is wrong
		case err != nil:
			return err
		case isUnusedRetryTopic(ctx, a, addr, topic): // scripts create it after group create, which may have done so already
		default:
			return fmt.Errorf("topic %s exists at %s, with %d read and %d write queues, %s; use `quorate topic update %[1]s`, or -b to create it on another broker",
				topic, addr, t.ReadQueueNums, t.WriteQueueNums, permText(t.Perm))
		}
	}
	return nil
}

// inherit gives a new topic the order mark, the lite or priority type and the longest retention that it has on other replica groups,
// unless flags say otherwise. A group that does not respond passes nothing on.
func (c *topicChange) inherit(ctx context.Context, cmd *cobra.Command, a *admin.Client, topic string) error {
	route, _ := a.Route(ctx, topic) // empty for a topic that no group has
	ordered, hours := false, int64(0)
	for _, b := range route.BrokerDatas {
		if t, err := a.TopicConfig(ctx, admin.Master(b), topic); err == nil {
			ordered, hours = ordered || t.Order, max(hours, admin.RetentionHours(t.Attributes))
			c.inheritType(t.Attributes)
		}
	}
	if _, given := changedRetention(c.attributes); hours > 0 && !given && !cmd.Flags().Changed("retention") {
		c.attributes = strings.TrimPrefix(c.attributes+","+admin.RetentionChange(hours), ",")
	}
	if ordered && !cmd.Flags().Changed("order") {
		return cmd.Flags().Set("order", "true")
	}
	return nil
}

// apply sets what was given on the command line.
func (c *topicChange) apply(cmd *cobra.Command, t *protocol.TopicConfig) (err error) {
	given := cmd.Flags().Changed
	if given("queues") {
		t.ReadQueueNums, t.WriteQueueNums = c.queues, c.queues
	}
	if given("read-queues") {
		t.ReadQueueNums = c.read
	}
	if given("write-queues") {
		t.WriteQueueNums = c.write
	}
	if given("order") {
		t.Order = c.order
	}
	if given("perm") {
		t.Perm, err = parsePerm(c.perm)
	}
	return err
}

func newTopicDelete() *cobra.Command {
	var cluster string
	var yes bool
	cmd := &cobra.Command{
		Use: "delete TOPIC", Aliases: []string{"rm"}, Short: "Delete a topic and its queues", Args: cli.Args(1, "TOPIC"),
		Example: "  quorate topic delete orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.WithAdmin(cmd, func(ctx context.Context, a *admin.Client) error {
				r, err := a.Route(ctx, args[0])
				if err != nil {
					return err
				}
				clusters := map[string]bool{}
				for _, b := range r.BrokerDatas {
					if cluster == "" || b.Cluster == cluster {
						clusters[b.Cluster] = true
					}
				}
				if len(clusters) == 0 {
					return fmt.Errorf("topic %s is not in cluster %q", args[0], cluster)
				}
				if err := cli.Confirm(cmd, yes, fmt.Sprintf("delete topic %s at %d broker(s)", args[0], len(r.BrokerDatas))); err != nil {
					return err
				}
				for name := range clusters {
					later, err := a.RemoveTopic(ctx, name, args[0])
					if noteLater(cmd, later); err != nil {
						return err
					}
				}
				return cli.Emit(cmd, cli.Fields{"topic": args[0], "deleted": true, "clusters": cli.SortedKeys(clusters)}, "deleted topic %s", args[0])
			})
		},
	}
	cmd.Flags().StringVarP(&cluster, "cluster", "c", "", "only in this cluster")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation")
	return cmd
}

func newTopicRoute() *cobra.Command {
	return &cobra.Command{
		Use: "route TOPIC", Short: "Show the brokers that serve a topic", Args: cli.Args(1, "TOPIC"),
		Example: "  quorate topic route orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.WithAdmin(cmd, func(ctx context.Context, a *admin.Client) error {
				r, err := a.Route(ctx, args[0])
				if err != nil {
					return err
				}
				t := cli.NewTable("broker", "cluster", "id", "address", "read queues", "write queues", "perm")
				for _, b := range r.BrokerDatas {
					for _, q := range r.QueueDatas {
						if q.BrokerName != b.BrokerName {
							continue
						}
						for _, id := range cli.SortedKeys(b.BrokerAddrs) {
							t.Add(b.BrokerName, b.Cluster, id, b.BrokerAddrs[id], q.ReadQueueNums, q.WriteQueueNums, permText(q.Perm)).With(cli.Fields{"perm_bits": q.Perm})
						}
					}
				}
				return t.Print(cmd)
			})
		},
	}
}

func newTopicStatus() *cobra.Command {
	return &cobra.Command{
		Use: "status TOPIC", Short: "Show the first and last offset of each queue", Args: cli.Args(1, "TOPIC"),
		Example: "  quorate topic status orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			return withReport(cmd, args[0], func(ctx context.Context, a *admin.Client) error {
				s, err := a.TopicStats(ctx, args[0])
				if err != nil {
					return err
				}
				t := cli.NewTable("broker", "queue", "min offset", "max offset", "last updated")
				for _, q := range admin.SortedQueues(s.OffsetTable) {
					st := s.OffsetTable[q]
					t.Add(q.BrokerName, q.QueueID, st.MinOffset, st.MaxOffset, cli.TimeCell(st.LastUpdateTimestamp))
				}
				return t.Print(cmd)
			})
		},
	}
}

func newTopicPerm() *cobra.Command {
	var c topicChange
	cmd := &cobra.Command{
		Use: "perm TOPIC rw|r|w", Short: "Set a topic's read and write permission", Args: cli.Args(2, "TOPIC rw|r|w"),
		Example: "  quorate topic perm orders r",
		RunE: func(cmd *cobra.Command, args []string) error {
			perm, err := parsePerm(args[1])
			if err != nil {
				return err
			}
			return withAdminResults(cmd, func(ctx context.Context, a *admin.Client, r *cli.Results) error {
				if err := c.confirm(ctx, cmd, a, args[0], false, func(t *protocol.TopicConfig) error { t.Perm = perm; return nil }); err != nil {
					return err
				}
				return eachHolder(ctx, a, c.cluster, c.broker, protocol.TopicNotExist, func(addr string) error {
					t, err := a.TopicConfig(ctx, addr, args[0])
					if err != nil {
						return err
					}
					before := permText(t.Perm)
					t.Perm = perm
					if err := a.PutTopic(ctx, addr, t, ""); err != nil {
						return err
					}
					return r.Add(cli.Fields{"topic": args[0], "address": addr, "perm": permText(perm), "previous_perm": before},
						"topic %s at %s: %s, was %s", args[0], addr, permText(perm), before)
				})
			})
		},
	}
	cmd.Flags().BoolVarP(&c.yes, "yes", "y", false, "do not ask before reordering messages")
	addPlaceFlags(cmd, &c.cluster, &c.broker)
	return cmd
}

func newTopicGroups() *cobra.Command {
	return &cobra.Command{
		Use: "groups TOPIC", Short: "List the consumer groups of a topic", Args: cli.Args(1, "TOPIC"),
		Example: "  quorate topic groups orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.WithAdmin(cmd, func(ctx context.Context, a *admin.Client) error {
				groups, err := a.Consumers(ctx, args[0])
				if err != nil {
					return err
				}
				t := cli.NewTable("group")
				for _, g := range groups {
					t.Add(g)
				}
				return t.Print(cmd)
			})
		},
	}
}

package manage

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/admin/metachange"
	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/protocol"
)

func NewTopicCommand() *cobra.Command {
	cmd := cli.Noun("topic", "Manage topics",
		newTopicList(), newTopicShow(), newTopicPut("create"), newTopicPut("update"), newTopicDelete(), newTopicPurge(), newTopicRoute(),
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
				t, cells, err := newShowTable(r, "broker", "read queues", "write queues", "perm", "order", "attributes", "retention", "max age")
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
					t.Add(cells(b.BrokerName, c.ReadQueueNums, c.WriteQueueNums, metachange.PermText(c.Perm), c.Order, cli.OrDash(cli.JoinPairs(c.Attributes)), kept, admin.MaxAgeText(c.Attributes))...).
						With(cli.Fields{
							"perm_bits": c.Perm, "attribute_map": c.Attributes, "retention": retentionText(hours), "retention_hours": cli.OrNull(hours),
							"max_age_millis": cli.OrNull(hiding.MaxAge(c.Attributes).Milliseconds()),
						})
				}
				return t.Print(cmd)
			})
		},
	}
}

func parsePerm(text string) (int32, error) {
	perm, err := metachange.ParsePerm(text)
	if err != nil {
		return 0, cli.Usagef("invalid permission %q: %w", text, err)
	}
	return perm, nil
}

// topicChange are the flags of create and update.
type topicChange struct {
	queues, read, write, permBits       int32
	perm, cluster, broker, attributes   string
	retention, maxAge, kind, liteExpiry string
	order, yes, static                  bool
}

func newTopicPut(verb string) *cobra.Command {
	var change topicChange
	cmd := &cobra.Command{
		Use: verb + " TOPIC", Short: map[string]string{"create": "Create a topic", "update": "Update a topic"}[verb], Args: cli.Args(1, "TOPIC"),
		Example: "  quorate topic " + verb + " orders --queues 16\n  quorate topic " + verb + " orders --retention 30d\n" +
			"  quorate topic " + verb + " prices --max-age 1h\n" +
			"  quorate topic " + verb + " jobs --type priority --queues 4\n  quorate topic " + verb + " chat --type lite --lite-expiry 7d",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if change.permBits, err = parsePerm(change.perm); err != nil {
				return err
			}
			if change.queues < 1 {
				return cli.Usagef("--queues %d: a topic has at least 1 queue (to stop sends, use --perm r or --write-queues 0)", change.queues)
			}
			if cmd.Flags().Changed("retention") {
				if change.attributes, err = withRetention(change.attributes, change.retention); err != nil {
					return err
				}
			}
			if cmd.Flags().Changed("max-age") {
				if change.attributes, err = withMaxAge(change.attributes, change.maxAge); err != nil {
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
	f.StringVar(&change.kind, "type", "", "message type: "+strings.Join(metachange.MessageTypes(), ", ")+"; a priority topic has one level per queue")
	f.StringVar(&change.liteExpiry, "lite-expiry", "", "delete a lite topic this long after its last message, such as 2h or 7d, or never; brokers wait at least minLiteTTl (15m)")
	f.StringVar(&change.retention, "retention", "", "how long the archive keeps messages, in days or hours (30d, 36h), or default; needs tieredStoreUrl")
	f.StringVar(&change.maxAge, "max-age", "", "hide older messages from consumers, such as 1h or 7d, or none; this frees no disk space")
	f.BoolVarP(&change.yes, "yes", "y", false, "do not ask before a change that hides, deletes or reorders messages")
	if verb == "create" {
		f.BoolVar(&change.static, "static", false, "a static topic: --queues in all, which can move between replica groups")
	}
	addPlaceFlags(cmd, &change.cluster, &change.broker)
	return cmd
}

func (c *topicChange) put(ctx context.Context, r *cli.Results, a *admin.Client, verb, topic string) error {
	request := metachange.TopicRequest{Name: topic, Mode: modeOf(verb), Attributes: c.attributes, Edit: func(t *protocol.TopicConfig) { c.apply(r.Cmd, t) }}
	return c.change(ctx, r.Cmd, a, request, func(change metachange.TopicChange) error {
		t, hours := change.After, admin.RetentionHours(change.After.Attributes)
		result := cli.Fields{
			"topic": topic, "address": change.Addr, "read_queues": t.ReadQueueNums, "write_queues": t.WriteQueueNums, "perm": metachange.PermText(t.Perm), "order": t.Order,
		}
		_, retains := metachange.ChangedRetention(c.attributes)
		if verb == "create" {
			retains = hours > 0 // also if it is inherited
		}
		if retains {
			result["retention_hours"] = cli.OrNull(hours)
		}
		age := hiding.MaxAge(t.Attributes)
		ages := age > 0 || c.maxAge != ""
		if ages {
			result["max_age_millis"] = cli.OrNull(age.Milliseconds())
		}
		return r.Add(result, "%sd topic %s at %s: %d read and %d write queues, %s%s%s",
			verb, topic, change.Addr, t.ReadQueueNums, t.WriteQueueNums, metachange.PermText(t.Perm), cli.Only(retains, ", retention "+retentionText(hours)),
			cli.Only(ages, ", max-age "+admin.MaxAgeText(t.Attributes)))
	})
}

// change applies a request to the masters that -c and -b select.
func (c *topicChange) change(ctx context.Context, cmd *cobra.Command, a *admin.Client, r metachange.TopicRequest, done func(metachange.TopicChange) error) (err error) {
	if r.Scope, err = scopeOf(ctx, a, c.cluster, c.broker); err != nil {
		return err
	}
	plan, err := metachange.PlanTopic(ctx, a, r)
	if err != nil {
		return err
	}
	if c.yes || len(plan.Warnings) > 0 { // applyPlan asks about the warnings
		ctx = admin.HidingUnread(ctx)
	}
	return applyPlan(ctx, cmd, c.yes, plan, done)
}

// apply sets what was given on the command line.
func (c *topicChange) apply(cmd *cobra.Command, t *protocol.TopicConfig) {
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
		t.Perm = c.permBits
	}
}

func newTopicDelete() *cobra.Command {
	var cluster string
	var yes bool
	cmd := &cobra.Command{
		Use: "delete TOPIC", Aliases: []string{"rm"}, Short: "Delete a topic with its messages and consumer offsets", Args: cli.Args(1, "TOPIC"),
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
							t.Add(b.BrokerName, b.Cluster, id, b.BrokerAddrs[id], q.ReadQueueNums, q.WriteQueueNums, metachange.PermText(q.Perm)).With(cli.Fields{"perm_bits": q.Perm})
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
				request := metachange.TopicRequest{Name: args[0], Edit: func(t *protocol.TopicConfig) { t.Perm = perm }}
				return c.change(ctx, cmd, a, request, func(change metachange.TopicChange) error {
					before, after := metachange.PermText(change.Before.Perm), metachange.PermText(perm)
					return r.Add(cli.Fields{"topic": args[0], "address": change.Addr, "perm": after, "previous_perm": before},
						"topic %s at %s: %s, was %s", args[0], change.Addr, after, before)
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

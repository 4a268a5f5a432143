package manage

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/client"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/protocol/static"
)

func newTopicMapping() *cobra.Command {
	return &cobra.Command{
		Use: "mapping TOPIC", Short: "Show where the queues of a static topic are", Args: cli.Args(1, "TOPIC"),
		Example: "  quorate topic mapping shuffle",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.WithAdmin(cmd, func(ctx context.Context, a *admin.Client) error {
				segments, err := a.StaticSegments(ctx, args[0])
				if err != nil {
					return err
				}
				return printSegments(cmd, segments)
			})
		},
	}
}

func newTopicMove() *cobra.Command {
	var to, forget []string
	var yes, undo bool
	cmd := &cobra.Command{
		Use: "move TOPIC", Short: "Move the queues of a static topic between replica groups", Args: cli.Args(1, "TOPIC"),
		Long: "Move the queues of a static topic between replica groups.\n\n" +
			"The queues are spread evenly over the replica groups in --to, and keep their ids, their order and their consumer offsets. Earlier\n" +
			"messages are not copied: they are read from the replica group that stored them. Without flags, it finishes an interrupted change.\n" +
			"--undo returns the queues of an interrupted move, and needs a receiver only if that may have accepted sends.",
		Example: "  quorate topic move shuffle --to broker-b,broker-c\n  quorate topic move shuffle --undo\n  quorate topic move shuffle --forget broker-a",
		RunE: func(cmd *cobra.Command, args []string) error {
			if undo && len(to)+len(forget) > 0 {
				return cli.Usagef("--undo cannot be combined with --to or --forget")
			}
			if len(forget) > 0 {
				if err := confirmStaticForget(cmd, args[0], forget, yes); err != nil {
					return err
				}
			}
			return cli.WithCluster(cmd, func(ctx context.Context, c cli.Cluster) (err error) {
				var segments []admin.StaticSegment
				if undo {
					segments, err = c.Admin.UndoStaticMove(ctx, args[0])
				} else {
					segments, err = c.Admin.MoveStaticTopic(ctx, args[0], to, forget)
				}
				if err != nil {
					return err
				}
				return printSegments(cmd, segments)
			})
		},
	}
	cmd.Flags().StringSliceVar(&to, "to", nil, "the replica groups that serve the queues afterwards")
	cmd.Flags().StringSliceVar(&forget, "forget", nil, "drop the earlier messages that these replica groups hold, so that they can be retired")
	cmd.Flags().BoolVar(&undo, "undo", false, "return the queues of an interrupted move to their former replica groups")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation")
	return cmd
}

func confirmStaticForget(cmd *cobra.Command, topic string, groups []string, yes bool) error {
	return cli.WithAdmin(cmd, func(ctx context.Context, a *admin.Client) error {
		losses, err := a.PreviewStaticForget(ctx, topic, groups)
		if err != nil {
			return err
		}
		for _, loss := range losses {
			cli.Note(cmd, "warning: %s", loss)
		}
		return cli.Confirm(cmd, yes, fmt.Sprintf("make the messages of topic %s in %s unreadable", topic, strings.Join(groups, ", ")))
	})
}

func printSegments(cmd *cobra.Command, segments []admin.StaticSegment) error {
	t := cli.NewTable("queue", "broker", "physical queue", "first offset", "state")
	for _, s := range segments {
		state := "closed"
		if s.FirstOffset < 0 {
			state = "moving"
		} else if s.Current {
			state = "open"
		}
		t.Add(s.Queue, s.Group, s.PhysicalQueue, s.FirstOffset, state)
	}
	return t.Print(cmd)
}

// isStatic reports whether a create or an update is about the logical queues of a static topic.
func (c *topicChange) isStatic(ctx context.Context, cmd *cobra.Command, a *admin.Client, verb, topic string) bool {
	if verb == "create" || !cmd.Flags().Changed("queues") {
		return c.static
	}
	route, _ := a.Route(ctx, topic) // the ordinary update reports a failure
	return len(route.TopicQueueMappingByBroker) > 0
}

// putStatic creates a static topic, or adds queues to one.
func (c *topicChange) putStatic(ctx context.Context, r *cli.Results, a *admin.Client, verb, topic string) error {
	if kind := strings.ToLower(c.kind); c.liteExpiry != "" || slices.Contains([]string{"lite", "priority", "delay", "transaction"}, kind) {
		return cli.Usagef("a static topic does not accept lite, priority, delayed or transactional messages; use an ordinary topic for them")
	}
	for _, flag := range []string{"read-queues", "write-queues", "perm", "order", "attributes", "type", "retention", "max-age"} {
		if r.Cmd.Flags().Changed(flag) {
			return cli.Usagef("--%s cannot be combined with the queues of a static topic; set it afterwards with quorate topic update", flag)
		}
	}
	var addrs []string
	for broker := range strings.SplitSeq(c.broker, ",") {
		found, err := chosen(ctx, a, c.cluster, broker)
		if err != nil {
			return err
		}
		addrs = append(addrs, found...)
	}
	info, err := a.Cluster(ctx) //nolint:forbidigo // it only names the chosen masters
	if err != nil {
		return err
	}
	var groups []string
	for _, b := range info.All() {
		if slices.Contains(addrs, admin.Master(b)) {
			groups = append(groups, b.BrokerName)
		}
	}
	defer cli.Interruptible(r.Cmd)()
	if _, err := a.PutStaticTopic(cli.WithWarnings(r.Cmd), topic, int(c.queues), groups); err != nil {
		return err
	}
	return r.Add(cli.Fields{"topic": topic, "static": true, "queues": c.queues}, "%sd static topic %s: %d queues", verb, topic, c.queues)
}

// newShowTable has a column for the logical queues if the route is of a static topic. row returns the cells of a replica group.
func newShowTable(route protocol.TopicRouteData, columns ...string) (t *cli.Table, row func(broker string, rest ...any) []any, err error) {
	mapped, err := static.ParseRoute(route.TopicQueueMappingByBroker)
	if mapped != nil {
		columns = append(columns, "static queues")
	}
	return cli.NewTable(columns...), func(broker string, rest ...any) []any {
		cells := append([]any{broker}, rest...)
		if mapped == nil {
			return cells
		}
		var ids []string
		for id, owner := range mapped.Owners {
			if owner == broker {
				ids = append(ids, fmt.Sprint(id))
			}
		}
		return append(cells, cli.OrDash(strings.Join(ids, ",")))
	}, err
}

// resolveQueue lets --queue name a logical queue of a static topic, which has no broker of its own.
func (s *messageSend) resolveQueue(ctx context.Context, cmd *cobra.Command, c *client.Client) error {
	if s.broker != "" || !cmd.Flags().Changed("queue") {
		return nil
	}
	queues, _ := c.Queues(ctx, s.message.Topic) // a topic without a route is not static
	switch {
	case len(queues) == 0 || !static.IsLogical(queues[0].BrokerName):
		return cli.Usagef("--queue %d needs --broker: queue ids are per broker, except in a static topic", s.queue)
	case s.messageGroup != "":
		return cli.Usagef("--message-group chooses the queue; omit --queue")
	case s.queue < 0 || int(s.queue) >= len(queues):
		return cli.Usagef("--queue %d: static topic %s has the queues 0 to %d", s.queue, s.message.Topic, len(queues)-1)
	}
	s.broker = queues[0].BrokerName
	return nil
}

package manage

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/admin/metachange"
	"github.com/quorate/quorate/internal/cli"
)

// topicPurge are the arguments of topic purge.
type topicPurge struct {
	topic, cluster, broker string
	beforeMillis           int64 // 0 for all messages
}

func newTopicPurge() *cobra.Command {
	var p topicPurge
	var before string
	cmd := &cobra.Command{
		Use: "purge TOPIC", Short: "Hide a topic's messages from all consumers and searches, for good", Args: cli.Args(1, "TOPIC"),
		Long: "Hide a topic's messages and their retries from all consumers and searches, for good. The topic, its consumer offsets and its dead letters stay. " +
			"Without --before, waiting timers, delayed messages and open transactions are dropped too. " +
			"A purge neither erases the messages nor frees their disk space until their CommitLog files are deleted.",
		Example: "  quorate topic purge orders --dry-run\n  quorate topic purge orders --before -2h\n  quorate topic purge '%DLQ%billing'",
		RunE: func(cmd *cobra.Command, args []string) error {
			if p.topic = args[0]; cmd.Flags().Changed("before") {
				at, err := cli.ParseTime(before)
				if err != nil {
					return err
				}
				if p.beforeMillis = at.UnixMilli(); p.beforeMillis <= 0 {
					return cli.Usagef("invalid --before %q: use a time after 1970, or omit the flag to purge all messages", before)
				}
			}
			return cli.WithAdmin(cmd, func(ctx context.Context, a *admin.Client) error { return p.run(ctx, cmd, a) })
		},
	}
	cmd.Flags().StringVar(&before, "before", "", "only the messages stored before this time, such as -2h or '2026-01-02 15:04'")
	addPlaceFlags(cmd, &p.cluster, &p.broker)
	return cli.Guard(cmd)
}

func (p *topicPurge) run(ctx context.Context, cmd *cobra.Command, a *admin.Client) error {
	scope, err := scopeOf(ctx, a, p.cluster, p.broker)
	if err != nil {
		return err
	}
	plan, err := metachange.PlanPurge(ctx, a, scope, p.topic, p.beforeMillis)
	if err != nil {
		return err
	}
	what := fmt.Sprintf("all %d message(s) of topic %s, and those that wait for delivery", plan.Hidden.Messages, p.topic)
	if p.beforeMillis > 0 {
		what = fmt.Sprintf("%d message(s) of topic %s from before %s", plan.Hidden.Messages, p.topic, cli.Millis(p.beforeMillis))
	}
	if err := cli.Approve(cmd, "purge "+what, plan.Warnings...); err != nil {
		return err
	}
	if err := plan.Apply(ctx, nil); err != nil {
		return err
	}
	addrs := make([]string, len(plan.Changes))
	for i, c := range plan.Changes {
		addrs[i] = c.Addr
	}
	return cli.Emit(cmd, cli.Fields{"topic": p.topic, "messages": plan.Hidden.Messages, "before_millis": cli.OrNull(p.beforeMillis), "addresses": addrs},
		"purged %s; they are hidden, and stay on disk until their files expire", what)
}

package manage

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/protocol"
)

func newGroupLag() *cobra.Command {
	var topic string
	cmd := &cobra.Command{
		Use: "lag GROUP", Short: "Show a consumer group's offset, lag and client per queue, or a lite group's largest lags", Args: cli.Args(1, "GROUP"),
		Example: "  quorate group lag billing --topic orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			return withReport(cmd, cmp.Or(topic, admin.RetryPrefix+args[0]), func(ctx context.Context, a *admin.Client) error {
				return showLag(ctx, cmd, a, args[0], topic)
			})
		},
	}
	cmd.Flags().StringVarP(&topic, "topic", "t", "", "only this topic")
	return cmd
}

func showLag(ctx context.Context, cmd *cobra.Command, a *admin.Client, group, topic string) error {
	if parent := liteParentOf(ctx, a, group); parent != "" && (topic == "" || topic == parent) {
		return showLiteLag(ctx, cmd, a, group, parent)
	}
	stats, err := a.ConsumeStats(ctx, group, topic)
	if err != nil && topic != "" {
		if _, missing := a.Route(ctx, topic); admin.Is(missing, protocol.TopicNotExist) {
			return missing
		}
	}
	if err != nil {
		return a.ExplainGroup(ctx, group, err)
	}
	queues := admin.SortedQueues(stats.OffsetTable)
	readers, err := a.QueueReaders(ctx, group, queues)
	cli.Warn(cmd, "the clients are not shown", err)
	t := cli.NewTable("topic", "broker", "queue", "broker offset", "consumer offset", "lag", "last consumed", "client")
	total, consumed := int64(0), false
	for _, q := range queues {
		p, r := stats.OffsetTable[q], readers[q]
		total, consumed = total+p.BrokerOffset-p.ConsumerOffset, consumed || p.ConsumerOffset > 0
		t.Add(q.Topic, q.BrokerName, q.QueueID, p.BrokerOffset, p.ConsumerOffset, p.BrokerOffset-p.ConsumerOffset, cli.TimeCell(p.LastTimestamp), readerCell(r)).
			With(cli.Fields{"clients": append([]string{}, r.Clients...), "clients_inferred": r.Inferred})
	}
	if err := t.Print(cmd); err != nil {
		return err
	}
	if !consumed {
		if exists, err := a.GroupExists(ctx, group); err == nil && !exists {
			cli.Note(cmd, "warning: %v", admin.UnknownGroup(group))
		}
	}
	cli.Note(cmd, "total lag %d, consuming %.1f messages per second", total, stats.ConsumeTps)
	return nil
}

func readerCell(r admin.QueueReaders) any {
	switch len(r.Clients) {
	case 0:
		return nil
	case 1:
		return r.Clients[0] + cli.Only(r.Inferred, " (inferred)")
	}
	return fmt.Sprintf("%s and %d more", r.Clients[0], len(r.Clients)-1)
}

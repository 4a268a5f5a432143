package manage

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/cli/terminal"
	"github.com/quorate/quorate/internal/conf/units"
)

func newTopicList() *cobra.Command {
	var all, wide bool
	cmd := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List topics with their queues, retained messages and stored bytes", Args: cli.Args(0, ""),
		Example: "  quorate topic ls\n  quorate topic ls --wide > topics.txt",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("wide") { // scripts read the kind as the rest of the line
				wide = cli.WantsJSON(cmd) || terminal.Is(cmd.OutOrStdout())
			}
			return cli.WithAdmin(cmd, func(ctx context.Context, a *admin.Client) error { return listTopics(ctx, cmd, a, all, wide) })
		},
	}
	cmd.Flags().BoolVarP(&all, "all", "a", false, "include system, retry and dead-letter topics, and with --wide the deleted topics that still have stored bytes")
	cmd.Flags().BoolVar(&wide, "wide", false, "count brokers, queues, retained messages and stored bytes (default: on a terminal and with -o json)")
	return cmd
}

func listTopics(ctx context.Context, cmd *cobra.Command, a *admin.Client, all, wide bool) error {
	info, err := a.Cluster(ctx) //nolint:forbidigo // checkComplete names the stopped replica groups
	if err != nil {
		return err
	}
	cli.Warn(cmd, "listing only the running replica groups", checkComplete(cmd, ""))
	sizes, counting, missed := a.BrokerTopics(ctx)
	topics := cli.SortedKeys(sizes)
	if missed != nil { // the NameServers also know the topics of RocketMQ's brokers, and of those that do not respond
		if topics, err = a.Topics(cli.WithWarnings(cmd)); err != nil {
			return err
		}
		sizes = nil
	}
	kind := func(topic string) string {
		return cmp.Or(cli.Only(sizes[topic].Deleted, "deleted"), kindOf(topic, info))
	}
	topics = slices.DeleteFunc(topics, func(topic string) bool {
		return !all && kind(topic) != "user" || !wide && sizes[topic].Brokers == 0 && missed == nil
	})
	if !wide {
		t := cli.NewTable("topic", "kind")
		for _, topic := range topics {
			t.Add(topic, kind(topic))
		}
		return t.Print(cmd)
	}
	if missed != nil {
		sizes = a.TopicSizes(ctx, topics)
	} else if counting {
		cli.Note(cmd, "warning: a broker is still counting, so some sizes may be too low, or hidden messages may be included; quorate topic status shows one topic's offsets")
	}
	return printTopicSizes(cmd, topics, kind, sizes)
}

func printTopicSizes(cmd *cobra.Command, topics []string, kind func(string) string, sizes map[string]admin.TopicSize) error {
	t := cli.NewTable("topic", "kind", "brokers", "queues", "messages", "size")
	var failures []error
	for _, topic := range topics {
		size := sizes[topic]
		cells := []any{topic, kind(topic), size.Brokers, size.Queues, size.Messages, nil}
		if size.Err != nil {
			failures = append(failures, size.Err)
			clear(cells[2:])
		} else if size.Bytes != nil {
			cells[5] = units.FormatSize(*size.Bytes)
		}
		t.Add(cells...).With(cli.Fields{"stored_bytes": size.Bytes})
	}
	if len(failures) > 0 {
		cli.Warn(cmd, fmt.Sprintf("%d topic(s) are not counted; the first", len(failures)), failures[0])
	}
	return t.Print(cmd)
}

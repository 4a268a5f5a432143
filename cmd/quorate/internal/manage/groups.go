package manage

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/internal/inventory"
)

func newClusterGroups() *cobra.Command {
	return &cobra.Command{
		Use: "groups", Short: "List all replica groups, including stopped ones", Args: cli.Args(0, ""),
		Long: "List the replica groups with their state: up, no_master or down. A recorded group stays in the list while it is stopped,\n" +
			"until \"quorate node retire\" or \"quorate node forget\" removes it. RocketMQ's NameServers record none.",
		Example: "  quorate cluster groups",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.WithCluster(cmd, func(ctx context.Context, c cli.Cluster) error {
				groups, err := inventory.Read(ctx, c.Cluster)
				if err != nil {
					return err
				}
				t := cli.NewTable("cluster", "broker", "state", "recorded")
				for _, g := range groups.Sorted() {
					t.Add(g.Cluster, g.BrokerName, g.State(), g.Recorded)
				}
				return t.Print(cmd)
			})
		},
	}
}

// warnOfStopped follows a report that has only the replica groups in the routes. It asks only the NameServers, which needs no rights.
func warnOfStopped(cmd *cobra.Command, _ []string) {
	if cmd.Context().Err() != nil {
		return
	}
	cli.Warn(cmd, "a stopped replica group may be missing", cli.WithCluster(cmd, func(ctx context.Context, c cli.Cluster) error {
		registered, err := inventory.Registered(ctx, c.Cluster)
		records, failed := inventory.Records(ctx, c.Cluster)
		for _, name := range cli.SortedKeys(records) {
			if err == nil && registered[name].State() == inventory.Down {
				cli.Note(cmd, "warning: replica group %s is down, so its messages are not included", name)
			}
		}
		return cmp.Or(err, failed)
	}))
}

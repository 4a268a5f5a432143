package manage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/internal/inventory"
)

func newNodeForget() *cobra.Command {
	var ids []int64
	var controllers string
	var yes bool
	cmd := &cobra.Command{
		Use: "forget NAME", Short: "Remove a stopped broker from its replica group, or a whole stopped group from the cluster", Args: cli.Args(1, "NAME"),
		Long: "Remove brokers that will not return from the cluster's records, so that \"quorate cluster health\" no longer misses them.\n" +
			"In a static group, --id removes a replica from the list that each running member keeps.\n" +
			"The brokers must be stopped. No message is deleted.",
		Example: "  quorate node forget broker-a --id 3\n  quorate node forget broker-b",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.WithCluster(cmd, func(ctx context.Context, c cli.Cluster) error {
				a := c.Admin
				if controllers == "" && len(ids) == 0 {
					return forgetGroup(ctx, cmd, c, args[0], yes)
				}
				if controllers == "" && len(ids) > 0 {
					if g := staticGroup(ctx, a, args[0]); g != nil {
						return forgetStatic(ctx, cmd, g, ids, yes)
					}
				}
				return forgetEnrolled(ctx, cmd, a, admin.SplitAddresses(controllers), args[0], ids, yes)
			})
		},
	}
	cmd.Flags().Int64SliceVar(&ids, "id", nil, "broker id, as quorate cluster health names it; repeatable (default: the whole group)")
	cmd.Flags().StringVarP(&controllers, "controller", "a", "", "Controller addresses, separated by ';' (default: those of the running brokers)")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return cmd
}

// forgetGroup removes a whole replica group, which only the NameServers may know.
func forgetGroup(ctx context.Context, cmd *cobra.Command, c cli.Cluster, name string, yes bool) error {
	plan, err := c.Admin.PlanForget(ctx, nil, name)
	if err != nil && !errors.Is(err, admin.ErrNotFound) {
		return err
	}
	groups, err := inventory.Read(ctx, c.Cluster)
	switch g := groups[name]; {
	case err != nil:
		return err
	case len(plan.IDs) == 0 && g.State() != inventory.Down:
		return fmt.Errorf("nothing was changed: replica group %s is registered; stop its brokers, or use quorate node retire", name)
	case len(plan.IDs) > 0 || !g.Recorded:
		return forgetEnrolled(ctx, cmd, c.Admin, nil, name, nil, yes)
	}
	if err := cli.ConfirmOnTerminal(cmd, yes, "commands and health checks will no longer miss replica group "+name+" or its unread messages"); err != nil {
		return err
	}
	if err := c.Admin.ForgetBrokers(ctx, nil, name); err != nil {
		return err
	}
	return cli.Emit(cmd, cli.Fields{"broker": name, "forgotten": plan.IDs}, "forgot replica group %s", name)
}

// forgetEnrolled removes brokers from the records of the Controllers.
func forgetEnrolled(ctx context.Context, cmd *cobra.Command, a *admin.Client, controllers []string, name string, ids []int64, yes bool) error {
	plan, err := a.PlanForget(ctx, controllers, name, ids...)
	if errors.Is(err, admin.ErrNotFound) {
		return fmt.Errorf("%w; name them with --controller", err)
	}
	if err != nil {
		return err
	}
	result := cli.Fields{"broker": name, "forgotten": plan.IDs}
	if len(plan.IDs) == 0 {
		cli.Note(cmd, "warning: the Controllers know no such broker; see quorate controllers status")
		if err := a.ForgetBrokers(ctx, controllers, name, ids...); err != nil { // finishes an interrupted call
			return err
		}
		return cli.Emit(cmd, result, "nothing to forget")
	}
	brokers := cli.Only(len(plan.IDs) > 1, "s") + " " + strings.Trim(fmt.Sprint(plan.IDs), "[]") + " of " + name
	warning := "the Controllers will forget broker" + brokers
	if !plan.Retired && slices.ContainsFunc(plan.IDs, func(id int64) bool { return slices.Contains(plan.InSync, id) }) {
		warning += fmt.Sprintf("; the SyncStateSet is %v, and acknowledged messages that only forgotten members have can be lost", plan.InSync)
	}
	if err := cli.ConfirmOnTerminal(cmd, yes, warning); err != nil {
		return err
	}
	if err := a.ForgetBrokers(ctx, plan.Controllers, name, ids...); err != nil {
		return err
	}
	return cli.Emit(cmd, result, "forgot broker%s", brokers)
}

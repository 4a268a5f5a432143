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
	cmd := &cobra.Command{
		Use: "forget REPLICA-GROUP", Short: "Remove a stopped broker from its replica group, or a whole stopped replica group from the cluster", Args: cli.Args(1, "REPLICA-GROUP"),
		Long: "Remove brokers that will not return from the cluster's records, so that \"quorate cluster health\" no longer misses them.\n" +
			"With static replication, --id removes a replica from the list that each running member keeps.\n" +
			"The brokers must be stopped. No message is deleted.",
		Example: "  quorate cluster forget broker-a --id 3\n  quorate cluster forget broker-b",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.WithCluster(cmd, func(ctx context.Context, c cli.Cluster) error {
				a := c.Admin
				if controllers == "" && len(ids) == 0 {
					return forgetGroup(ctx, cmd, c, args[0])
				}
				if controllers == "" && len(ids) > 0 {
					if g := staticGroup(ctx, a, args[0]); g != nil {
						return forgetStatic(ctx, cmd, g, ids)
					}
				}
				return forgetEnrolled(ctx, cmd, a, admin.SplitAddresses(controllers), args[0], ids)
			})
		},
	}
	cmd.Flags().Int64SliceVar(&ids, "id", nil, "broker id, as quorate cluster health names it; repeatable (default: the whole replica group)")
	cmd.Flags().StringVarP(&controllers, "controller", "a", "", "Controller addresses, separated by ';' (default: those of the running brokers)")
	return cli.Guard(cmd)
}

// forgetGroup removes a whole replica group, which only the NameServers may know.
func forgetGroup(ctx context.Context, cmd *cobra.Command, c cli.Cluster, name string) error {
	plan, err := c.Admin.PlanForget(ctx, nil, name)
	noControllers := errors.Is(err, admin.ErrNotFound)
	if err != nil && !noControllers {
		return err
	}
	groups, err := inventory.Read(ctx, c.Cluster)
	switch g := groups[name]; {
	case err != nil:
		return err
	case len(plan.IDs) == 0 && g.State() != inventory.Down:
		return fmt.Errorf("nothing was changed: replica group %s is registered; stop its brokers, or use quorate cluster retire", name)
	case len(plan.IDs) > 0 || !g.Recorded:
		return forgetEnrolled(ctx, cmd, c.Admin, nil, name, nil)
	case !slices.ContainsFunc(groups.Sorted(), func(other inventory.Group) bool { return other.State() != inventory.Down }):
		return fmt.Errorf("nothing was changed: no broker is running that could name the Controllers of %s; "+
			"give them with --controller or, if it has none, start another replica group first", name)
	}
	if err := cli.Approve(cmd, "forget replica group "+name, "commands and health checks will no longer miss replica group "+name+" or its unread messages"); err != nil {
		return err
	}
	if err := c.Admin.ForgetBrokers(ctx, nil, name); err != nil {
		return err
	}
	return cli.Emit(cmd, cli.Fields{"broker": name, "forgotten": plan.IDs}, "forgot replica group %s%s", name,
		cli.Only(noControllers, "; if it used Controllers, repeat the command with --controller"))
}

// forgetEnrolled removes brokers from the records of the Controllers.
func forgetEnrolled(ctx context.Context, cmd *cobra.Command, a *admin.Client, controllers []string, name string, ids []int64) error {
	plan, err := a.PlanForget(ctx, controllers, name, ids...)
	if errors.Is(err, admin.ErrNotFound) {
		return fmt.Errorf("%w; name them with --controller", err)
	}
	if err != nil {
		return err
	}
	result := cli.Fields{"broker": name, "forgotten": plan.IDs}
	if len(plan.IDs) == 0 {
		cli.Note(cmd, "warning: the Controllers know no such broker; see quorate cluster controllers status")
		if err := cli.ApproveIf(cmd, false, "remove any remaining record of "+name+" from the NameServers"); err != nil {
			return err
		}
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
	if cli.DryRun(cmd) {
		if err := a.CheckForget(ctx, name, plan); err != nil {
			return err
		}
	}
	if err := cli.Approve(cmd, "forget broker"+brokers, warning); err != nil {
		return err
	}
	if err := a.ForgetBrokers(ctx, plan.Controllers, name, ids...); err != nil {
		return err
	}
	return cli.Emit(cmd, result, "forgot broker%s", brokers)
}

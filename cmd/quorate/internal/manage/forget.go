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
				if controllers == "" && len(ids) == 0 {
					return forgetGroup(ctx, cmd, c, args[0])
				}
				if controllers == "" && len(ids) > 0 {
					if g := staticGroup(ctx, c.Admin, args[0]); g != nil {
						return forgetStatic(ctx, cmd, g, ids)
					}
				}
				return forgetEnrolled(ctx, cmd, c, admin.SplitAddresses(controllers), args[0], ids)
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
	if err != nil && !errors.Is(err, admin.ErrNotFound) {
		return err
	}
	groups, err := inventory.Read(ctx, c.Cluster)
	switch g := groups[name]; {
	case err != nil:
		return err
	case len(plan.IDs) == 0 && g.State() != inventory.Down:
		return fmt.Errorf("nothing was changed: replica group %s is registered; stop its brokers, or use quorate cluster retire", name)
	case len(plan.IDs) > 0 || !g.Recorded:
		return forgetEnrolled(ctx, cmd, c, nil, name, nil)
	}
	if err := refuseControlled(ctx, c, name); err != nil {
		return err
	}
	return forgetRecorded(ctx, cmd, c, nil, name)
}

// refuseControlled is for a replica group that the Controllers of the running brokers do not list. It fails if others may.
func refuseControlled(ctx context.Context, c cli.Cluster, name string) error {
	controlled, err := c.Has(ctx, inventory.ControlledNamespace, name)
	if err != nil || !controlled {
		return err
	}
	return cli.Explained(fmt.Errorf("nothing was changed: replica group %s ran in Controller mode, and no running broker names Controllers that list it; "+
		"add --controller ADDRESS. If its Controllers are permanently lost, first run quorate cluster kv delete %s %[1]s", name, inventory.ControlledNamespace))
}

// forgetRecorded removes a replica group that only the NameServers remember.
func forgetRecorded(ctx context.Context, cmd *cobra.Command, c cli.Cluster, controllers []string, name string) error {
	if err := cli.Approve(cmd, "forget replica group "+name, "commands and health checks will no longer miss replica group "+name+" or its unread messages"); err != nil {
		return err
	}
	if err := c.Admin.ForgetBrokers(ctx, controllers, name); err != nil {
		return err
	}
	return cli.Emit(cmd, cli.Fields{"broker": name, "forgotten": []int64{}}, "forgot replica group %s", name)
}

// forgetUnlisted handles a replica group of which the Controllers know no broker.
func forgetUnlisted(ctx context.Context, cmd *cobra.Command, c cli.Cluster, controllers []string, name string, ids []int64) error {
	if len(controllers) == 0 {
		if err := refuseControlled(ctx, c, name); err != nil {
			return err
		}
	}
	groups, err := inventory.Read(ctx, c.Cluster)
	switch g := groups[name]; {
	case err != nil && len(controllers) == 0:
		return err
	case err != nil: // Controllers can be named without any NameServer
		noteUnreadRecord(cmd, name, err)
	case g.Controlled:
		return cli.Explained(fmt.Errorf("nothing was changed: other Controllers list replica group %s; repeat the command without --controller", name))
	case g.Recorded && len(ids) > 0:
		return cli.Explained(fmt.Errorf("nothing was changed: the Controllers do not list replica group %s; "+
			"to forget a static replica, start the other members and leave out --controller; to forget the whole replica group, leave out --id", name))
	case g.Recorded:
		cli.Note(cmd, "warning: the Controllers at %s do not list %s, so only the NameServers' record is removed", strings.Join(controllers, ";"), name)
		return forgetRecorded(ctx, cmd, c, controllers, name)
	}
	return forgetNothing(ctx, cmd, c, controllers, name, ids)
}

func noteUnreadRecord(cmd *cobra.Command, name string, err error) {
	cli.Note(cmd, "warning: the NameServers may still record replica group %s; repeat the command when they respond: %v", name, err)
}

// forgetNothing finishes an interrupted command, whose brokers the Controllers have already forgotten.
func forgetNothing(ctx context.Context, cmd *cobra.Command, c cli.Cluster, controllers []string, name string, ids []int64) error {
	cli.Note(cmd, "warning: the Controllers know no such broker; see quorate cluster controllers status")
	if err := cli.ApproveIf(cmd, false, "remove any remaining record of "+name+" from the NameServers"); err != nil {
		return err
	}
	if err := c.Admin.ForgetBrokers(ctx, controllers, name, ids...); err != nil {
		return err
	}
	return cli.Emit(cmd, cli.Fields{"broker": name, "forgotten": []int64{}}, "nothing to forget")
}

// forgetEnrolled removes brokers from the records of the Controllers.
func forgetEnrolled(ctx context.Context, cmd *cobra.Command, c cli.Cluster, controllers []string, name string, ids []int64) error {
	plan, err := c.Admin.PlanForget(ctx, controllers, name)
	if errors.Is(err, admin.ErrNotFound) {
		return fmt.Errorf("%w; name them with --controller", err)
	}
	if err != nil {
		return err
	}
	listed := len(plan.IDs)
	plan.IDs = slices.DeleteFunc(plan.IDs, func(id int64) bool { return len(ids) > 0 && !slices.Contains(ids, id) })
	switch {
	case listed == 0:
		return forgetUnlisted(ctx, cmd, c, controllers, name, ids)
	case len(plan.IDs) == 0:
		return forgetNothing(ctx, cmd, c, controllers, name, ids)
	case len(plan.IDs) == listed: // the Controllers drop a replica group with its last broker, so the NameServers must too
		ids = nil
		if _, err := inventory.Records(ctx, c.Cluster); err != nil {
			noteUnreadRecord(cmd, name, err)
		}
	}
	return forgetPlanned(ctx, cmd, c.Admin, plan, name, ids)
}

// forgetPlanned removes the plan's brokers. Without ids, it also removes their replica group.
func forgetPlanned(ctx context.Context, cmd *cobra.Command, a *admin.Client, plan admin.ForgetPlan, name string, ids []int64) error {
	brokers := cli.Only(len(plan.IDs) > 1, "s") + " " + strings.Trim(fmt.Sprint(plan.IDs), "[]") + " of " + name
	warning := "the Controllers will forget broker" + brokers + cli.Only(len(ids) == 0, ", which removes the replica group")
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
	return cli.Emit(cmd, cli.Fields{"broker": name, "forgotten": plan.IDs}, "forgot broker%s", brokers)
}

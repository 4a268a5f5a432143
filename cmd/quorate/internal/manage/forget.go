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
)

func newNodeForget() *cobra.Command {
	var ids []int64
	var controllers string
	var yes bool
	cmd := &cobra.Command{
		Use: "forget NAME", Short: "Remove a stopped broker from its replica group, or a whole stopped group from the Controllers", Args: cli.Args(1, "NAME"),
		Long: "Remove brokers that will not return from the Controllers' records, so that \"quorate cluster health\" no longer misses them.\n" +
			"In a static group, --id removes a replica from the list that each running member keeps.\n" +
			"The brokers must be stopped. No message is deleted.",
		Example: "  quorate node forget broker-a --id 3\n  quorate node forget broker-b",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.WithAdmin(cmd, func(ctx context.Context, a *admin.Client) error {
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

package manage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/internal/inventory"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/protocol"
)

func newNodeForget() *cobra.Command {
	var ids []int64
	var controllers, proxy string
	cmd := &cobra.Command{
		Use: "forget {REPLICA-GROUP | --proxy ADDRESS}", Short: "Remove a stopped broker, replica group or proxy from the cluster's records",
		Args: func(cmd *cobra.Command, args []string) error {
			if proxy == "" {
				return cli.Args(1, "REPLICA-GROUP")(cmd, args)
			}
			if len(args) > 0 || len(ids) > 0 || controllers != "" {
				return cli.Usagef("--proxy cannot be combined with a replica group, --id or --controller")
			}
			return nil
		},
		Long: "Remove brokers or a proxy that will not return from the cluster's records, so that \"quorate cluster health\" no longer misses them.\n" +
			"With static replication, --id removes a replica from the list that each running member keeps.\n" +
			"The brokers must be stopped. No message is deleted. --dry-run does not check write permissions.\n" +
			"After the start of a NameServer, the command first waits up to 65 s for the running brokers to register.",
		Example: "  quorate cluster forget broker-a --id 3\n  quorate cluster forget broker-b\n  quorate cluster forget --proxy 10.0.0.3:8080",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.WithCluster(cmd, func(ctx context.Context, c cli.Cluster) error {
				if proxy != "" {
					return forgetProxy(ctx, cmd, c.Admin, proxy)
				}
				if err := awaitRegistrations(ctx, cmd, c, args[0]); err != nil {
					return err
				}
				f := forgetting{cmd: cmd, cluster: c, controllers: admin.SplitAddresses(controllers), name: args[0], ids: ids}
				if controllers == "" && len(ids) > 0 {
					if g := staticGroup(ctx, c.Admin, args[0]); g != nil {
						return f.forgetStatic(ctx, g)
					}
				}
				return f.run(ctx)
			})
		},
	}
	cmd.Flags().Int64SliceVar(&ids, "id", nil, "broker id, as quorate cluster health names it; repeatable (default: the whole replica group)")
	cmd.Flags().StringVarP(&controllers, "controller", "a", "", "Controller addresses, separated by ';' (default: those of the running brokers)")
	cmd.Flags().StringVar(&proxy, "proxy", "", "address of a proxy that is down, as quorate cluster health names it")
	return cli.Guard(cmd)
}

// forgetProxy asks no question, because a proxy has no data and is recorded again when it returns.
func forgetProxy(ctx context.Context, cmd *cobra.Command, a *admin.Client, addr string) error {
	inv, err := a.Inventory(ctx)
	if err != nil {
		return err
	}
	proxies := append(inv.Of(admin.RoleProxy), inv.LostProxies...)
	i := slices.IndexFunc(proxies, func(s admin.Server) bool { return s.Addr == addr })
	switch {
	case i < 0:
		return fmt.Errorf("proxy %q %w; quorate cluster ls lists the addresses", addr, admin.ErrNotFound)
	case proxies[i].Err == nil:
		return cli.Explained(fmt.Errorf("nothing was changed: proxy %s is running; stop it, and it leaves the list by itself", addr))
	}
	if err := cli.ApproveIf(cmd, false, "forget proxy "+addr); err != nil {
		return err
	}
	if err := a.ForgetProxy(ctx, addr); err != nil {
		return err
	}
	return cli.Emit(cmd, cli.Fields{"proxy": addr}, "forgot proxy %s; a context that names it still lists it", addr)
}

// awaitRegistrations waits while running brokers may not have registered with a restarted NameServer: those of the replica group, or
// those that know its Controllers or its retirement. A NameServer that stops responding keeps its last state. A registered master ends
// the wait, because it names its own Controllers.
func awaitRegistrations(ctx context.Context, cmd *cobra.Command, c cli.Cluster, name string) error {
	awaiting := map[string]bool{}
	note := sync.OnceFunc(func() {
		cli.Note(cmd, "a NameServer has just started; waiting up to %.0f s for the running brokers to register", inventory.RegistrationWait.Seconds())
	})
	for deadline := time.Now().Add(inventory.RegistrationWait); time.Now().Before(deadline) && ctx.Err() == nil; lifecycle.Sleep(ctx, time.Second) {
		maps.Copy(awaiting, c.Awaiting(ctx))
		if !slices.Contains(slices.Collect(maps.Values(awaiting)), true) {
			break
		}
		if groups, err := inventory.Registered(ctx, c.Cluster); err == nil && groups[name].State() == inventory.Up {
			break
		}
		note()
	}
	if ctx.Err() != nil {
		return cli.Explained(fmt.Errorf("nothing was changed: %w", context.Cause(ctx)))
	}
	return nil
}

// forgetting is a request to remove brokers from the records of the Controllers, or a replica group also from those of the NameServers.
type forgetting struct {
	cmd         *cobra.Command
	cluster     cli.Cluster
	controllers []string // empty: those of the running brokers
	name        string
	ids         []int64  // empty: the whole replica group
	warnings    []string // collected by a dry run
}

func (f *forgetting) run(ctx context.Context) error {
	plan, err := f.cluster.Admin.PlanForget(ctx, f.controllers, f.name)
	if err != nil && !errors.Is(err, admin.ErrNotFound) {
		return err
	}
	listed := len(plan.IDs)
	plan.IDs = slices.DeleteFunc(plan.IDs, func(id int64) bool { return len(f.ids) > 0 && !slices.Contains(f.ids, id) })
	switch {
	case listed == 0:
		return f.forgetUnlisted(ctx, plan.Retired, err)
	case len(plan.IDs) == 0:
		return f.forgetNothing()
	}
	return f.forgetListed(ctx, plan, len(plan.IDs) == listed)
}

// checkRegistrations is the last check before a replica group is removed. A NameServer may have restarted since awaitRegistrations,
// or not have responded to it.
func (f *forgetting) checkRegistrations(ctx context.Context, retired bool) error {
	for addr, awaiting := range f.cluster.Awaiting(ctx) {
		if awaiting {
			return cli.Explained(fmt.Errorf("nothing was changed: NameServer %s has just started, and running brokers may not have registered yet; "+
				"repeat the command in a minute", addr))
		}
	}
	groups, err := inventory.Read(ctx, f.cluster.Cluster)
	switch {
	case err != nil && retired:
		return err
	case !retired && groups[f.name].Recorded:
		return nil
	}
	return f.checkMasters(ctx, groups) // none if Controllers were named without any NameServer
}

// checkMasters is for a replica group that may be retired. The other replica groups record that, and each needs a master to drop its record.
func (f *forgetting) checkMasters(ctx context.Context, groups inventory.Groups) error {
	for _, g := range groups.Sorted() {
		switch {
		case g.BrokerName == f.name || g.State() == inventory.Up:
		case g.State() == inventory.NoMaster && len(f.retiredAddrs(ctx, g)) > 0:
			return f.refusal("is recorded as retired by " + g.BrokerName + ", which has no master; repeat the command when it has one")
		default:
			f.warn("replica group %s has no master, and may still count %s as retired; when it has one, repeat the command%s",
				g.BrokerName, f.name, cli.Only(len(f.ids) > 0, " without --id"))
		}
	}
	return nil
}

// retiredAddrs returns the addresses that g records for the retired replica group. It returns none if g does not respond.
func (f *forgetting) retiredAddrs(ctx context.Context, g inventory.Group) []string {
	var status protocol.ScalingStatus
	if f.cluster.Call(ctx, g.Reader(), &protocol.GetScalingRequest{}, nil, &status) != nil {
		return nil
	}
	return status.State.Retired[f.name]
}

// warn prints a warning. A dry run collects it instead, because its result lists all warnings.
func (f *forgetting) warn(format string, args ...any) {
	if cli.DryRun(f.cmd) {
		f.warnings = append(f.warnings, fmt.Sprintf(format, args...))
		return
	}
	cli.Note(f.cmd, "warning: "+format, args...)
}

// noteUnreadRecords only warns, because Controllers can be named without any NameServer.
func (f *forgetting) noteUnreadRecords(err error) {
	f.warn("the NameServers may still record replica group %s; when they respond, repeat the command%s: %v",
		f.name, cli.Only(len(f.ids) > 0, " without --id"), err)
}

func (f *forgetting) forgetNothing() error {
	f.warn("the Controllers know no such broker; see quorate cluster controllers status")
	return f.reportNothing()
}

func (f *forgetting) reportNothing() error {
	if err := cli.ApproveIf(f.cmd, false, "forget nothing", f.warnings...); err != nil {
		return err
	}
	return cli.Emit(f.cmd, f.result(nil, false), "nothing to forget")
}

func (f *forgetting) result(forgotten []int64, removed bool) cli.Fields {
	return cli.Fields{"broker": f.name, "forgotten": append([]int64{}, forgotten...), "replica_group_removed": removed}
}

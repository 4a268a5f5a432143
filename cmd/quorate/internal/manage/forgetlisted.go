package manage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/internal/inventory"
	"github.com/quorate/quorate/protocol"
)

// forgetListed removes the plan's brokers. The Controllers drop a replica group with its last broker, so the NameServers then do too.
func (f *forgetting) forgetListed(ctx context.Context, plan admin.ForgetPlan, last bool) (err error) {
	brokers := cli.Only(len(plan.IDs) > 1, "s") + " " + strings.Trim(fmt.Sprint(plan.IDs), "[]") + " of " + f.name
	warning := "the Controllers will forget broker" + brokers + cli.Only(last, "; this also removes the replica group, unless other brokers use its name")
	if !plan.Retired && slices.ContainsFunc(plan.IDs, func(id int64) bool { return slices.Contains(plan.InSync, id) }) {
		warning += fmt.Sprintf("; the SyncStateSet is %v, and acknowledged messages that only forgotten members have can be lost", plan.InSync)
	}
	if cli.DryRun(f.cmd) {
		if err := f.checkListed(ctx, plan, last); err != nil {
			return err
		}
	}
	if err := cli.Approve(f.cmd, "forget broker"+brokers, append([]string{warning}, f.warnings...)...); err != nil {
		return err
	}
	if last {
		if err := f.checkRegistrations(ctx, plan.Retired); err != nil {
			return err
		}
	}
	if err := f.cluster.Admin.ForgetBrokers(ctx, plan.Controllers, f.name, plan.IDs...); err != nil {
		return err
	}
	removed := false
	if last {
		if removed, err = f.removable(ctx, plan.Controllers); removed && err == nil {
			err = f.cluster.Admin.ForgetBrokers(ctx, plan.Controllers, f.name)
		}
		if err != nil {
			return fmt.Errorf("the Controllers forgot broker%s, but the replica group remains: %w", brokers, err)
		}
	}
	return cli.Emit(f.cmd, f.result(plan.IDs, removed), "forgot broker%s", brokers)
}

// checkListed makes a dry run fail where forgetListed would fail after the confirmation.
func (f *forgetting) checkListed(ctx context.Context, plan admin.ForgetPlan, last bool) error {
	if !last {
		return f.cluster.Admin.CheckForget(ctx, f.name, plan)
	}
	if err := f.checkRegistrations(ctx, plan.Retired); err != nil {
		return err
	}
	if err := f.cluster.Admin.CheckForget(ctx, f.name, plan); err != nil {
		return err
	}
	if _, err := f.removable(ctx, plan.Controllers); err != nil {
		return fmt.Errorf("the Controller at %s would forget its brokers of %s, but the replica group would remain: %w", plan.Controllers[0], f.name, err)
	}
	return nil
}

// removable reports whether the replica group's name is unused once the given Controllers have forgotten the plan's brokers. A broker may
// have joined since the plan, and others may be static or have other Controllers. A registration alone proves nothing, because that of a
// lost host takes time to expire.
func (f *forgetting) removable(ctx context.Context, controllers []string) (bool, error) {
	switch g, err := f.cluster.Admin.ReplicaGroup(ctx, f.name); {
	case errors.Is(err, admin.ErrNotFound):
	case err != nil:
		f.noteUnreadRecords(err)
		return false, ctx.Err()
	case slices.ContainsFunc(g.Members, func(m *admin.Member) bool { return m.Err == nil || admin.Is(m.Err, protocol.NoPermission) }):
		f.warn("other brokers run as %s, so the NameServers keep the replica group", f.name)
		return false, nil
	}
	switch rest, err := f.remaining(ctx, controllers); {
	case err != nil:
		return false, err
	case len(rest.IDs) > 0 && len(f.ids) > 0:
		return false, nil
	case len(rest.IDs) > 0:
		return false, cli.Explained(fmt.Errorf("the Controller at %s still lists brokers %v of %s; also run the command with --controller %[1]s",
			rest.Controllers[0], rest.IDs, f.name))
	case len(f.ids) > 0: // the id may be left over from before the replica group became static
		return f.cluster.Has(ctx, inventory.ControlledNamespace, f.name)
	}
	return true, nil
}

// remaining returns brokers of the replica group that the given Controllers, or those of the running brokers, list after the change.
func (f *forgetting) remaining(ctx context.Context, controllers []string) (admin.ForgetPlan, error) {
	if !cli.DryRun(f.cmd) {
		if rest, err := f.cluster.Admin.PlanForget(ctx, controllers, f.name); err != nil || len(rest.IDs) > 0 {
			return rest, err
		}
	}
	rest, err := f.listedElsewhere(ctx, controllers[0])
	if err != nil && len(f.controllers) > 0 { // another replica group's outage must not block a restore
		f.warn("cannot check the Controllers of the running brokers: %v", err)
		return rest, ctx.Err()
	}
	return rest, err
}

// listedElsewhere queries the Controllers of the running brokers, except the set that includes the given Controller. It identifies a set
// by its leader's advertised address, because a Controller can respond under several. A set that fails does not hide a later one.
func (f *forgetting) listedElsewhere(ctx context.Context, controller string) (admin.ForgetPlan, error) {
	a := f.cluster.Admin
	t, err := a.Topology(ctx)
	if err != nil {
		return admin.ForgetPlan{}, err
	}
	var errs []error
	for _, set := range t.Controllers {
		var addrs []string
		for _, n := range set.Nodes {
			addrs = append(addrs, n.Addr)
		}
		rest, err := a.PlanForget(ctx, addrs, f.name)
		if len(rest.IDs) > 0 {
			own, ownErr := a.ControllerMetadata(ctx, controller)
			other, otherErr := a.ControllerMetadata(ctx, rest.Controllers[0])
			if ownErr != nil || otherErr != nil || own.ControllerLeaderAddress != other.ControllerLeaderAddress {
				return rest, nil //nolint:nilerr // Controllers that cannot be identified count as another set
			}
		}
		errs = append(errs, err)
	}
	return admin.ForgetPlan{}, errors.Join(errs...)
}

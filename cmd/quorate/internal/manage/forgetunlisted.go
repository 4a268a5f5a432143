package manage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/internal/inventory"
	"github.com/quorate/quorate/protocol"
)

// forgetUnlisted handles a replica group that the Controllers do not list: it is static, already forgotten, or has other Controllers.
// notFound is the reason if there were no Controllers to query.
func (f *forgetting) forgetUnlisted(ctx context.Context, retired bool, notFound error) error {
	groups, err := inventory.Read(ctx, f.cluster.Cluster)
	if err != nil {
		if len(f.controllers) == 0 || ctx.Err() != nil {
			return err
		}
		f.noteUnreadRecords(err)
		return f.forgetNothing()
	}
	controlled, err := f.checkUnlisted(ctx)
	// NameServers of RocketMQ and of 0.3 record nothing, so they cannot show that a retired replica group was static.
	recording := slices.ContainsFunc(groups.Sorted(), func(g inventory.Group) bool { return g.Recorded })
	switch remembered := groups[f.name].Recorded || controlled || retired; {
	case err != nil:
		return err
	case notFound != nil && (!remembered || !recording):
		return fmt.Errorf("no NameServer records replica group %s, and %w; if it had Controllers, name them with --controller", f.name, notFound)
	case !remembered:
		if err := f.checkRegistrations(ctx, false); err != nil {
			return err
		}
		return f.forgetNothing()
	case len(f.ids) > 0:
		return f.refusal("has no running member, and no Controller lists it; to forget the whole replica group, leave out --id; " +
			"to forget a static replica, start the other members")
	}
	return f.forgetRecords(ctx, retired && !groups[f.name].Recorded)
}

// forgetRecords removes the replica group from the NameServers, and its retirement from the other replica groups.
func (f *forgetting) forgetRecords(ctx context.Context, retired bool) error {
	warnings := []string{"commands and health checks will no longer miss replica group " + f.name + " or its unread messages"}
	if retired {
		warnings = []string{"the retirement of " + f.name + " can no longer be undone"}
	}
	if len(f.controllers) > 0 {
		warnings = append(warnings, "the named Controllers do not list "+f.name+"; if other Controllers list it, run the command with their address too")
	}
	if cli.DryRun(f.cmd) {
		if err := f.checkRegistrations(ctx, retired); err != nil {
			return err
		}
	}
	if err := cli.Approve(f.cmd, "forget replica group "+f.name, append(warnings, f.warnings...)...); err != nil {
		return err
	}
	if err := f.checkRegistrations(ctx, retired); err != nil {
		return err
	}
	if err := f.checkStopped(ctx); err != nil { // it may have started during the question
		return err
	}
	if err := f.cluster.Admin.ForgetBrokers(ctx, f.controllers, f.name); err != nil {
		return err
	}
	return cli.Emit(f.cmd, f.result(nil, true), "forgot replica group %s", f.name)
}

// checkUnlisted fails if the replica group runs, or if other Controllers may list it. It reports whether the group ran in Controller mode.
func (f *forgetting) checkUnlisted(ctx context.Context) (controlled bool, err error) {
	if controlled, err = f.cluster.Has(ctx, inventory.ControlledNamespace, f.name); err != nil {
		return false, err
	}
	if len(f.controllers) > 0 {
		switch others, err := f.cluster.Admin.PlanForget(ctx, nil, f.name); {
		case len(others.IDs) > 0:
			return false, f.refusal("is listed by other Controllers; repeat the command without --controller")
		case controlled && err != nil && !errors.Is(err, admin.ErrNotFound):
			return false, fmt.Errorf("nothing was changed: the Controllers of the running brokers may list replica group %s: %w", f.name, err)
		}
	}
	if err := f.checkStopped(ctx); err != nil {
		return false, err
	}
	if controlled && len(f.controllers) == 0 {
		return true, f.refusal("ran in Controller mode, and no running broker names Controllers that list it; add --controller ADDRESS. " +
			"If its Controllers are permanently lost, first run quorate cluster kv delete " + inventory.ControlledNamespace + " " + f.name)
	}
	return controlled, nil
}

func (f *forgetting) checkStopped(ctx context.Context) error {
	switch groups, err := inventory.Registered(ctx, f.cluster.Cluster); {
	case err != nil:
		return err
	case groups[f.name].State() == inventory.Down:
		return f.checkRetiredStopped(ctx, groups)
	case len(f.ids) > 0:
		return f.refusal("is registered, but no Controller lists it; name its Controllers with --controller, or leave that flag out for a static replica")
	}
	return f.refusal("is registered; stop its brokers and wait until the NameServers drop them, or use quorate cluster retire")
}

// checkRetiredStopped looks for retired brokers, which run without registering. Only the other replica groups record their addresses,
// which undoing the retirement needs. A replica group that does not respond also keeps its record.
func (f *forgetting) checkRetiredStopped(ctx context.Context, registered inventory.Groups) error {
	var addrs []string
	for _, g := range registered {
		addrs = append(addrs, f.retiredAddrs(ctx, g)...)
	}
	slices.Sort(addrs)
	for _, addr := range slices.Compact(addrs) {
		switch text, err := f.cluster.Admin.BrokerConfig(ctx, addr); { // a broker that does not respond may be on a lost host
		case admin.Is(err, protocol.NoPermission):
			return fmt.Errorf("nothing was changed: cannot check whether the broker at %s belongs to replica group %s: %w", addr, f.name, err)
		case err == nil && admin.ParseConfig(text)["brokerName"] == f.name:
			return f.refusal("is retired, but its broker at " + addr + " is running; stop it first")
		}
	}
	return ctx.Err()
}

func (f *forgetting) refusal(reason string) error {
	return cli.Explained(fmt.Errorf("nothing was changed: replica group %s %s", f.name, reason))
}

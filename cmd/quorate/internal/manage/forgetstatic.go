package manage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// forgetTimeout bounds one broker's write of its list of members.
const forgetTimeout = 30 * time.Second

// staticGroup returns the named replica group if a running member shows that it has fixed roles, and otherwise nil.
func staticGroup(ctx context.Context, a *admin.Client, name string) *admin.ReplicaGroup {
	g, err := a.ReplicaGroup(ctx, name)
	if err != nil { // the Controllers may know it, and the request to them reports a fault of the NameServers
		return nil
	}
	i := slices.IndexFunc(g.Members, func(m *admin.Member) bool { return m.Err == nil })
	if i < 0 || g.Members[i].Config["enableControllerMode"] == "true" {
		return nil
	}
	return g
}

// forgetStatic removes stopped replicas from the list that each running member of a static group keeps.
func (f *forgetting) forgetStatic(ctx context.Context, g *admin.ReplicaGroup) error {
	var known []int64
	var running []string
	var unreachable error
	for _, m := range g.Members {
		switch named := slices.Contains(f.ids, m.ID); {
		case named && m.ID == admin.MasterID:
			return cli.Explained(fmt.Errorf("nothing was changed: broker 0 is the master of %s; give another broker brokerId=0 instead", g.Name))
		case named && m.Addr != "":
			return cli.Explained(fmt.Errorf("nothing was changed: broker %s is running or still registered; "+
				"stop it, and repeat the command once the NameServers have dropped it", m))
		case named:
			known = append(known, m.ID)
		case m.RouteID >= 0:
			running, unreachable = append(running, m.Addr), errors.Join(unreachable, m.Err)
		}
	}
	if len(known) == 0 {
		f.warn("the running members know no such broker; see quorate cluster ls")
		return f.reportNothing()
	}
	if unreachable != nil && cli.DryRun(f.cmd) {
		return fmt.Errorf("every registered member of %s must respond; repeat the command when they do: %w", g.Name, unreachable)
	}
	brokers := cli.Only(len(known) > 1, "s") + " " + strings.Trim(fmt.Sprint(known), "[]") + " of " + g.Name
	if err := cli.Approve(f.cmd, "forget broker"+brokers, "the running members will forget broker"+brokers+", and no longer wait for messages that only it may have"); err != nil {
		return err
	}
	for _, addr := range running {
		for _, id := range known {
			limited, cancel := context.WithTimeout(ctx, forgetTimeout)
			_, err := remoting.InvokeTyped(limited, f.cluster.RPC, addr, &protocol.ForgetMemberRequest{BrokerID: id}, nil, nil)
			cancel()
			switch {
			case admin.Is(err, protocol.RequestCodeNotSupported):
				f.warn("%s runs RocketMQ or Quorate 0.3 or older, which forgets a replica when it restarts", addr)
			case admin.Is(err, protocol.NoPermission):
				return fmt.Errorf("broker %s has not forgotten broker %d: %w", addr, id, err)
			case err != nil:
				return cli.Explained(fmt.Errorf("broker %s has not forgotten broker %d; repeat the command: %w", addr, id, err))
			}
		}
	}
	return cli.Emit(f.cmd, f.result(known, false), "forgot broker%s", brokers)
}

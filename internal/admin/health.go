package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/cluster/mirrored"
	"github.com/quorate/quorate/internal/cluster/operation"
	"github.com/quorate/quorate/internal/ha/group"
	"github.com/quorate/quorate/internal/protocol"
)

// Problem is one fault in a cluster.
type Problem struct {
	Where  string // the server or replica group
	What   string
	Remedy string
	Stops  bool // sends or reads fail because of it; otherwise it is a warning
}

// diskWarnPercent is the default of diskMaxUsedSpaceRatio.
const diskWarnPercent = 75

// Health checks every NameServer, broker and Controller, and returns the problems: interrupted commands, then errors, then warnings.
// It fails if no NameServer responds.
func (c *Client) Health(ctx context.Context) ([]Problem, error) {
	inv, err := c.Inventory(ctx)
	if err != nil {
		return nil, err
	}
	return slices.Concat(c.operationHealth(ctx, inv.Groups).Problems, c.problems(ctx, inv), c.tierHealth(ctx, inv.Groups).Problems,
		settingsHealth(inv.Groups).Problems), nil
}

func (c *Client) problems(ctx context.Context, inv Inventory) []Problem {
	t, notices := inv.Topology, inv.DenialNotices()
	all := slices.DeleteFunc(append(t.Problems(), t.Warnings()...), func(p Problem) bool { return slices.Contains(notices, p) })
	all = append(all, c.queueEndWarnings(ctx, t.Groups)...)
	all = append(all, c.scalingWarnings(ctx, t.Groups)...)
	all = append(all, c.staticProblems(ctx, t.Groups)...)
	all = append(all, c.syncWarnings(ctx, t.Groups)...)
	all = append(all, t.controllerListProblems()...)
	expired, _ := inv.certificateProblems(time.Now())
	return slices.Concat(inv.proxyProblems(), all, c.NameServerProblems(ctx, inv), expired)
}

// Problems lists outages and lost redundancy among brokers and Controllers, outages first.
func (t *Topology) Problems() []Problem {
	var all []Problem
	if t.recordsErr != nil {
		all = append(all, Problem{"NameServer", t.recordsErr.Error(), "repeat the check", false})
	}
	if len(t.members()) == 0 {
		all = append(all, Problem{
			"cluster", "no broker is registered",
			"check that a broker runs with this NameServer in namesrvAddr. In Controller mode it registers only once the Controllers have a leader: " +
				"see quorate cluster controllers status; new Controllers need controllerAutoInit=true. " +
				"A broker that waits to repair its store does not register: read its log", true,
		})
	}
	for _, g := range t.Groups {
		all = append(all, g.conditions(severityOutage)...)
		all = append(all, g.problems()...)
	}
	for _, s := range t.Controllers {
		all = append(all, s.problems()...)
	}
	slices.SortStableFunc(all, func(a, b Problem) int {
		if a.Stops != b.Stops {
			if a.Stops {
				return -1
			}
			return 1
		}
		return compareNames(a.Where, b.Where)
	})
	return slices.Compact(all)
}

func (g *ReplicaGroup) problems() (all []Problem) {
	if len(g.Members) == 0 {
		return []Problem{{
			g.Name, "the replica group is down: no master is registered, so its messages cannot be read",
			"start its brokers, or read their logs if they run; if it is retired or permanently lost, run " + operation.Command("cluster", "forget", g.Name), true,
		}}
	}
	if !g.hasMaster() {
		remedy := "start the master, or run quorate cluster ha why-not-writable ADDRESS"
		if g.Members[0].ID == MasterID && !g.Members[0].controlled() && g.Members[0].awaitsRepair() {
			remedy = "it runs, and waits to repair its store; see the condition of " + g.Members[0].Addr
		}
		all = append(all, Problem{g.Name, "no master is registered, so sends fail", remedy, true})
	}
	if n := g.Unaccounted(); n > 0 {
		all = append(all, Problem{g.Name, fmt.Sprintf("%d of %d brokers are missing", n, n+len(g.Members)), "start the replicas, or lower totalReplicas", false})
	}
	if g.listErr != nil {
		all = append(all, Problem{
			g.Name, "the master cannot list the members of its replica group: " + g.listErr.Error(),
			"repeat the check; if it fails again, see quorate cluster controllers status", false,
		})
	}
	for i, m := range g.Members {
		add := func(stops bool, what, remedy string) {
			all = append(all, Problem{g.Name + " " + cmp.Or(m.Addr, m.String()), what, remedy, stops})
		}
		switch {
		case m.Err == nil:
			if !m.awaitsRepair() && !m.checkIdentity(add) {
				g.checkReplication(m, add)
			}
			if reason := m.Runtime["readFailedReason"]; reason != "" {
				add(true, "a read failed within the last minute: "+reason, "check the disk and the broker's log")
			}
		case Is(m.Err, protocol.NoPermission):
			if !slices.ContainsFunc(g.Members[:i], func(before *Member) bool { return Is(before.Err, protocol.NoPermission) }) {
				add(false, fmt.Sprintf("the broker is running but denied the check: %v", m.Err),
					"use the credentials of a user with Get on Cluster:"+g.Cluster+" (--credentials FILE) or, without ACL, a host in allowAnonymousFrom")
			}
		case m.RouteID >= 0:
			add(m.RouteID == MasterID, fmt.Sprintf("broker %d is unreachable: %v", m.ID, m.Err),
				"start it, or check its log; if it advertises the wrong address, set brokerIP1 (standalone: --host)")
		case m.Addr != "":
			add(false, fmt.Sprintf("broker %d is down: %v", m.ID, m.Err),
				fmt.Sprintf("start it, or read its log if it keeps exiting; if its host is lost, see quorate cluster replace; "+
					"if it was retired, run quorate cluster forget %s --id %d", g.Name, m.ID))
		default:
			add(false, fmt.Sprintf("broker %d is missing: %v", m.ID, m.Err), g.missingRemedy(m))
		}
	}
	return all
}

// Warnings lists brokers that work but need attention: they are drained, their disk is filling up, or a failover would
// not work as expected.
func (t *Topology) Warnings() (all []Problem) {
	if t.routeErr != nil {
		all = append(all, Problem{"NameServer", "cannot read topic routes: " + t.routeErr.Error(), "wait if the NameServer has just started; otherwise check its log", false})
	}
	all = append(all, t.DenialNotices()...)
	for _, g := range t.Groups {
		all = append(all, g.conditions(severityWarning)...)
		all = append(all, t.failoverWarnings(g)...)
		all = append(all, g.permissionWarnings()...)
		all = append(all, g.mirrorWarnings()...)
		all = append(all, g.refillWarnings()...)
		for _, m := range g.Members {
			where := g.Name + " " + m.Addr
			all = append(all, m.diskWarnings(where)...)
			all = append(all, m.deletionWarnings(where)...)
			all = append(all, m.retentionWarnings(where)...)
			if m.HA != nil && m.HA.Drained {
				all = append(all, Problem{where, "the broker is drained, so it is elected only if no other member can be", "quorate cluster switchover --resume " + m.Addr, false})
			}
		}
	}
	return all
}

// permissionWarnings reports a write permission that was revoked on the NameServer. A brokerPermission without the write bit
// gives the same route, but is the broker's configured state.
func (g *ReplicaGroup) permissionWarnings() []Problem {
	if !g.readOnlyRoute || !g.hasMaster() {
		return nil
	}
	if s, _ := mirrored.StatusIn(g.Members[0].Runtime); s.Closed {
		return nil
	}
	if mode := g.Members[0].Runtime["scalingMode"]; mode == protocol.ScalingRetiring || mode == protocol.ScalingRetired {
		return nil
	}
	if permission, err := strconv.ParseInt(g.Members[0].Config["brokerPermission"], 10, 32); err != nil || int32(permission)&protocol.PermWrite == 0 {
		return nil
	}
	if g.Members[0].Runtime["scalingMode"] == protocol.ScalingDrained && g.Members[0].Runtime["unfinishedOperations"] != "" {
		return []Problem{{
			g.Name, "producers do not send to this replica group, as at the start of a retirement",
			"finish or undo the command that quorate cluster operation ls lists", false,
		}}
	}
	return []Problem{{
		g.Name, "write permission is revoked on the NameServer (wipeWritePerm or cluster stop-writes), so producers do not send to this replica group",
		"quorate cluster stop-writes --undo " + g.Name, false,
	}}
}

// diskLimitPercent is the usage from which a disk is reported: diskWarnPercent, unless all of the broker's own limits are higher.
func (m *Member) diskLimitPercent() float64 {
	lowest := 100
	for _, key := range []string{"diskMaxUsedSpaceRatio", "diskSpaceCleanForciblyRatio", "diskSpaceWarningLevelRatio"} {
		percent, err := strconv.Atoi(m.Config[key])
		if err != nil {
			return diskWarnPercent
		}
		lowest = min(lowest, percent)
	}
	return float64(max(lowest, diskWarnPercent))
}

// diskWarnings reports disks that are filling up. commitLogDiskRatio is that of the emptiest CommitLog disk, so the other
// disks can be full while it is low.
func (m *Member) diskWarnings(where string) (all []Problem) {
	check := func(key, disk, effect string) {
		if ratio, err := strconv.ParseFloat(m.Runtime[key], 64); err == nil && 100*ratio >= m.diskLimitPercent() {
			all = append(all, Problem{where, fmt.Sprintf("%s is %.0f %% full: %s", disk, 100*ratio, effect), "add space, or lower fileReservedTime", false})
		}
	}
	effect := "messages may be deleted early"
	switch m.Config["cleanFileForciblyEnable"] {
	case "false":
		effect = "sends are refused above diskSpaceWarningLevelRatio"
	case "consumed":
		effect = "sends are refused above diskSpaceWarningLevelRatio, unless deleting consumed messages makes room"
	}
	check("commitLogDiskRatio", "disk", effect)
	if len(all) > 0 {
		return all
	}
	check("consumeQueueDiskRatio", "the ConsumeQueue disk", effect)
	for _, key := range slices.Sorted(maps.Keys(m.Runtime)) {
		if dir, ok := strings.CutPrefix(key, "commitLogDiskRatio_"); ok {
			check(key, "the disk of "+dir, "sends fail if it runs out of space while it holds the current CommitLog file")
		}
	}
	return all
}

func (g *ReplicaGroup) checkReplication(m *Member, add func(stops bool, what, remedy string)) {
	state, master, status := cmp.Or(m.HA, &protocol.HAState{}), m.RouteID == MasterID, "quorate cluster ha status "+m.Addr
	switch {
	case master && state.Refused != "":
		add(true, "sends are rejected: "+state.Refused, "quorate cluster ha why-not-writable "+m.Addr)
	case master && state.Required.Unmet():
		add(true, fmt.Sprintf("sends are stored but not acknowledged: %d copies required, %d in sync", state.Required.Copies, state.Required.InSync),
			"start the replicas; see "+status)
	case master && state.Required.Degraded:
		add(false, "the write quorum is degraded: "+state.Required.Why, status)
	case state.Follows != nil && !state.Follows.Connected:
		remedy := g.catchUpRemedy(m, status)
		if strings.Contains(state.Follows.Why, group.ErrBelow.Error()) {
			remedy = m.replaceStoreRemedy("it cannot catch up: stop it, move its store away and start it empty")
		}
		add(false, fmt.Sprintf("broker %d is not replicating: %s", m.ID, state.Follows.Why), remedy)
	case m.outOfSync && !m.learner() && state.Lacks == protocol.LacksMaster:
		add(false, fmt.Sprintf("broker %d is not in the SyncStateSet, so it cannot become master", m.ID), state.Refused)
	case m.outOfSync && !m.learner():
		add(false, fmt.Sprintf("broker %d is not in the SyncStateSet, so it cannot become master", m.ID), g.catchUpRemedy(m, "wait for it to catch up; see "+status))
	case m.RouteID < 0 && !state.Drained:
		add(false, fmt.Sprintf("broker %d is running but %v", m.ID, errNotRegistered), "check its namesrvAddr and its log")
	}
}

func (s *ControllerSet) problems() (all []Problem) {
	switch responded := slices.ContainsFunc(s.Nodes, func(n *ControllerNode) bool { return n.Err == nil }); {
	case s.Leader == "":
		remedy := "start a majority of the Controllers; if they are running, wait a few seconds for their election, then check that they can reach each other"
		all = append(all, Problem{"Controllers", "no leader is reachable; without one there is no failover and write leases expire", remedy, responded})
	case s.Err != nil && !Is(s.Err, protocol.NoPermission):
		all = append(all, Problem{"Controllers", "cannot read their state: " + s.Err.Error(), "quorate cluster controllers status -a " + s.Leader, false})
	}
	if s.State != nil {
		return slices.Concat(all, s.missingMembers(), s.consensusProblems())
	}
	for _, n := range s.Nodes {
		if n.Err != nil {
			all = append(all, Problem{"Controller " + strings.TrimSpace(n.ID+" "+n.Addr), "Controller is unreachable: " + n.Err.Error(), "start it, or check the network", false})
		}
	}
	return all
}

// missingMembers goes by the committed membership: configuration files may still list a Controller that was removed.
func (s *ControllerSet) missingMembers() (all []Problem) {
	for _, m := range s.State.Committed {
		if slices.Contains(s.State.Reachable, m.ID) {
			continue
		}
		addr := m.Address
		if i := slices.IndexFunc(s.Nodes, func(n *ControllerNode) bool { return n.ID == m.ID }); i >= 0 {
			addr = s.Nodes[i].Addr
		}
		all = append(all, Problem{
			"Controller " + m.ID + " " + addr, fmt.Sprintf("Controller is down or partitioned: %s cannot reach its Raft address %s", s.State.ID, m.Address),
			"start it, or read its log if it keeps exiting; if its host is lost, see quorate cluster replace; " +
				"if it was retired, run quorate cluster controllers remove " + m.ID, false,
		})
	}
	return all
}

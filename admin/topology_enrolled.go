package admin

import (
	"context"
	"slices"

	"github.com/quorate/quorate/protocol"
)

func (t *Topology) deniedByControllers() bool {
	return slices.ContainsFunc(t.Controllers, func(s ControllerSet) bool { return Is(s.Err, protocol.NoPermission) })
}

// addEnrolled adds the members that the master reads from the Controllers, for a caller that has no access to those.
func (w *crawl) addEnrolled(g *ReplicaGroup) {
	if !g.hasMaster() || g.Members[0].HA == nil || !g.Members[0].HA.Controlled {
		return
	}
	ctx, cancel := context.WithTimeout(w.ctx, probeTimeout)
	defer cancel()
	var state protocol.HAState
	g.listErr = w.client.call(ctx, g.Members[0].Addr, &protocol.GetHAStateRequest{Members: new(true)}, nil, nil, &state)
	g.listedByMaster = len(state.Members) > 0
	for _, r := range state.Members {
		g.addControlled(r, false) // the master's own state shows which replicas are out of sync
	}
}

// membersUnknown reports whether brokers that are down may be missing from g, because the Controllers could not be read.
func (t *Topology) membersUnknown(g *ReplicaGroup) bool {
	return !g.listedByMaster && slices.ContainsFunc(t.Controllers, func(s ControllerSet) bool { return s.Err != nil })
}

// denialNotices says what was not checked because the Controllers denied access.
func (t *Topology) denialNotices() []Problem {
	if !t.deniedByControllers() {
		return nil
	}
	what := "access denied, so their state was not checked"
	if slices.ContainsFunc(t.Groups, func(g *ReplicaGroup) bool { return g.hasMaster() && g.Members[0].controlled() && !g.listedByMaster }) {
		what = "access denied, so brokers that are down may go unnoticed"
	}
	return []Problem{{"Controllers", what, "use --cluster-key-file, or the credentials in clusterAdminFile", false}}
}

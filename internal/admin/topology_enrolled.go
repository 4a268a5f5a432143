package admin

import (
	"context"
	"slices"

	"github.com/quorate/quorate/internal/protocol"
)

// MembersUnknown reports whether stopped brokers may be missing from Members, because the Controllers have not listed them.
func (g *ReplicaGroup) MembersUnknown() bool { return g.unlisted }

func (t *Topology) deniedByControllers() bool {
	return slices.ContainsFunc(t.Controllers, func(s ControllerSet) bool { return Is(s.Err, protocol.NoPermission) })
}

// addEnrolled completes the groups in Controller mode whose members could not be read from the Controllers.
func (w *crawl) addEnrolled(t *Topology) {
	unread := slices.ContainsFunc(t.Controllers, func(s ControllerSet) bool { return s.Err != nil || s.Leader == "" })
	concurrently(t.Groups, func(g *ReplicaGroup) {
		g.unlisted = unread && slices.ContainsFunc(g.Members, (*Member).controlled)
		if t.deniedByControllers() && g.controlledMaster() != nil {
			w.listThroughMaster(g)
		}
	})
}

// listThroughMaster adds the members that the master reads from the Controllers.
func (w *crawl) listThroughMaster(g *ReplicaGroup) {
	ctx, cancel := context.WithTimeout(w.ctx, probeTimeout)
	defer cancel()
	var state protocol.HAState
	g.listErr = w.client.call(ctx, g.Members[0].Addr, &protocol.GetHAStateRequest{Members: new(true)}, nil, nil, &state)
	g.unlisted = len(state.Members) == 0
	for _, m := range state.Members {
		g.addControlled(m, false)
	}
	g.markOutOfSync()
}

// markOutOfSync goes by the master's copy of the SyncStateSet.
func (g *ReplicaGroup) markOutOfSync() {
	for _, m := range g.Members[1:] {
		m.outOfSync = !slices.ContainsFunc(g.Members[0].HA.Replicas, func(r protocol.HAReplica) bool { return r.ID == m.ID && r.InSet })
	}
}

// DenialNotices says what was not checked because the Controllers denied access.
func (t *Topology) DenialNotices() []Problem {
	if !t.deniedByControllers() {
		return nil
	}
	what := "access denied, so their state was not checked"
	if slices.ContainsFunc(t.Groups, (*ReplicaGroup).MembersUnknown) {
		what = "access denied, so brokers that are down may go unnoticed"
	}
	return []Problem{{"Controllers", what, "use --cluster-key-file, or the credentials in clusterAdminFile", false}}
}

package admin

import (
	"fmt"

	"github.com/quorate/quorate/protocol"
)

// failoverWarnings reports a replica group in Controller mode that cannot fail over, or whose brokers are configured differently.
func (t *Topology) failoverWarnings(g *ReplicaGroup) (all []Problem) {
	if !g.hasMaster() || g.Members[0].HA == nil || !g.Members[0].HA.Controlled {
		return nil
	}
	master := g.Members[0].HA
	switch {
	case master.Unfenced: // elected by heartbeats, without a quorum
	case !master.Policy.AllInSyncSet && master.Policy.InSyncReplicas <= 1:
		all = append(all, Problem{
			g.Name, "the replica group cannot fail over: with inSyncReplicas=1 an election waits for the failed master",
			"set inSyncReplicas=2 or allAckInSyncStateSet=true on all its brokers, and restart them one at a time", false,
		})
	case t.electionNeedsAll(g.Name):
		all = append(all, Problem{
			g.Name, "the replica group cannot fail over: until its SyncStateSet is committed again, an election needs every member",
			"run quorate cluster switchover on the master, then quorate cluster switchover --resume", false,
		})
	case len(g.Members) == 1 && g.Unaccounted() == 0 && !t.membersUnknown(g):
		all = append(all, Problem{g.Name, "the replica group cannot fail over: it has one broker", "add brokers with the same brokerName", false})
	case len(g.Members) < master.Policy.TotalReplicas && len(g.Members) <= master.Policy.MinInSync:
		all = append(all, Problem{
			g.Name, fmt.Sprintf("the replica group cannot fail over: only %d of its %d brokers (totalReplicas) are known, and sends need %d",
				len(g.Members), master.Policy.TotalReplicas, master.Policy.MinInSync),
			"start the missing brokers, or read their logs if they run", false,
		})
	}
	return append(all, g.keyDifferences(failoverKeys)...)
}

// electionNeedsAll reports whether a group with replicas in its SyncStateSet needs the master's report too.
func (t *Topology) electionNeedsAll(name string) bool {
	for _, s := range t.Controllers {
		if s.State == nil {
			continue
		}
		for _, g := range s.State.Groups {
			if g.Broker == name && len(g.Set) > 1 && g.Quorum >= len(g.Set) {
				return true
			}
		}
	}
	return false
}

func quorumSetting(p protocol.HAPolicy) string {
	if p.AllInSyncSet {
		return "allAckInSyncStateSet=true"
	}
	return fmt.Sprintf("inSyncReplicas=%d", p.InSyncReplicas)
}

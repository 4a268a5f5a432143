package broker

import "github.com/quorate/quorate/broker/internal/heal/refill"

// openRefill precedes the first request, because consumers must wait for messages that a peer may have.
func (b *Broker) openRefill() {
	b.refill = refill.New(refill.Deps{
		Store: b.store, Peers: b.peers, Topics: b.topics, Conditions: b.conditions,
		Static: b.authority == nil, Fetch: b.cfg.AutoRepair, Logger: b.component("refill"),
		ExpectsPeers: b.groupSizeMin() > 1 || len(b.peers.Remembered()) > 0 || b.peers.Unreadable() != nil,
	})
}

// repairsHoles reports whether a missing CommitLog file is fetched from a peer. A rejoin would wait for good if every member has
// lost a file. In Controller mode the configured role does not say whether there is a peer.
func (c Config) repairsHoles() bool {
	q, role := c.Live.Quorum, c.Replication.Role
	paired := !c.Replication.Controller.Enabled && (role == Slave || role == SyncMaster)
	return c.AutoRepair && (paired || max(q.TotalReplicas, q.InSyncReplicas) > 1)
}

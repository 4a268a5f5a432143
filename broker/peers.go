package broker

import (
	"context"

	"github.com/quorate/quorate/broker/internal/peerlog"
)

// openPeers lets this broker and the other members of its replica group read each other's CommitLogs.
func (b *Broker) openPeers() {
	group := peerlog.Group{Self: b.addr, Live: b.liveMembers, Master: b.role.MasterAddr, SizeMin: b.groupSizeMin}
	if controllers := b.authority.Remote(); controllers != nil {
		group.Enrolled = controllers.Addresses
	}
	b.peers = peerlog.New(peerlog.Deps{Log: b.store, Remoting: b.outgoing, Group: group, Identity: func() string {
		if s := b.logGuard.State(); s.Accepted() {
			return string(s.ID)
		}
		return ""
	}})
}

func (b *Broker) liveMembers(ctx context.Context) map[int64]string {
	ctx, cancel := context.WithTimeout(ctx, membersWait)
	defer cancel()
	return b.role.Others(ctx)
}

// groupSizeMin is the number of brokers that the keys of a static replica group imply.
func (b *Broker) groupSizeMin() int {
	q := b.settings.current().Live.Quorum
	size := max(q.TotalReplicas, q.InSyncReplicas, 1)
	if b.role.Replica() {
		return max(size, 2)
	}
	return size
}

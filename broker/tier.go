package broker

import (
	"context"

	"github.com/quorate/quorate/broker/internal/paging"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// tierStatus does no I/O.
func (b *Broker) tierStatus() protocol.TierStatus {
	live := b.settings.current().Live
	return protocol.TierStatus{
		URL: b.cfg.Tier.Bucket.URL, ReadOnly: b.cfg.Tier.ReadOnly, Master: !b.role.Replica(), ReservedHours: live.Tier.ReservedHours,
		LocalHours: int64(live.Retention.ReservedHours), BackupIntervalMillis: live.Tier.BackupInterval.Milliseconds(),
	}
}

func (b *Broker) tierRoutes() []remoting.Route {
	return []remoting.Route{
		remoting.Handle(remoting.Admin, func(context.Context, remoting.Call[protocol.TierStatusRequest]) (*remoting.Reply, error) {
			return paging.Reply(b.tierStatus(), nil)
		}),
	}
}

package broker

import (
	"strconv"

	"github.com/quorate/quorate/internal/broker/access/quota"
	"github.com/quorate/quorate/internal/broker/core/feature"
	"github.com/quorate/quorate/internal/remoting"
)

func (b *Broker) quotaRoutes() []remoting.Route {
	mayLimit := func() error { return b.groupSupports(feature.StorageQuotas) }
	return (&quota.Handlers{Table: b.quotas, Master: asMaster{b}, MayLimitStorage: mayLimit}).Routes()
}

// quotaRuntime lets cluster health compare the limits of stored bytes with the disk.
func (b *Broker) quotaRuntime(table map[string]string) {
	if promised := b.quotas.Promised(); promised > 0 {
		table["quotaStoredBytes"] = strconv.FormatInt(promised, 10)
		table["commitLogDiskBytes"] = strconv.FormatUint(b.store.Stats().CommitLogDiskBytes, 10)
	}
}

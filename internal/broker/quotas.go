package broker

import (
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker/access/quota"
	"github.com/quorate/quorate/internal/broker/core/feature"
	"github.com/quorate/quorate/internal/remoting"
)

func (b *Broker) quotaRoutes() []remoting.Route {
	mayLimit := func() error { return b.groupSupports(feature.StorageQuotas) }
	return (&quota.Handlers{Table: b.quotas, Master: asMaster{b}, MayLimitStorage: mayLimit}).Routes()
}

// quotaRuntime lets cluster health compare the limits of stored bytes with their use and the disk.
func (b *Broker) quotaRuntime(table map[string]string) {
	if promised := b.quotas.Promised(); promised > 0 {
		table["quotaStoredBytes"] = strconv.FormatInt(promised, 10)
		table["commitLogDiskBytes"] = strconv.FormatUint(b.store.Stats().CommitLogDiskBytes, 10)
	}
	if full := b.quotas.NearlyFull(); len(full) > 0 {
		table["quotasNearlyFull"] = strings.Join(full[:min(len(full), overdueNamesMax)], ", ")
	}
}

package broker

import (
	"strconv"

	"github.com/quorate/quorate/broker/internal/heal/repair"
	"github.com/quorate/quorate/broker/metrics"
)

// openRepair comes last in New. Until then nothing could repair a record, so the states that load from the log must not wait for that.
func (b *Broker) openRepair() {
	b.repair = repair.Open(repair.Deps{
		Store: b.store, Peers: b.peers, Conditions: b.conditions, Record: b.events.Add, Logger: b.component("repair"),
		Automatic: b.cfg.AutoRepair, ScrubRate: b.cfg.ScrubRate,
	})
}

// repairRuntime adds to GET_BROKER_RUNTIME_INFO.
func (b *Broker) repairRuntime(table map[string]string) {
	b.peersRuntime(table)
	b.health.Runtime(table)
	b.formerStoreRuntime(table)
	if finished := b.repair.Stats().ScrubFinished; !finished.IsZero() {
		table["scrubFinishedTimestamp"] = strconv.FormatInt(finished.UnixMilli(), 10)
	}
}

func (b *Broker) repairMetrics() metrics.Repairs { return metrics.Repairs(b.repair.Stats()) }

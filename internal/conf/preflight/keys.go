package preflight

import (
	"slices"
	"strings"
)

// Mirror is the way to move a store that Quorate cannot read.
const Mirror = "keep RocketMQ running, start Quorate with an empty store and NameServers of its own, and copy the cluster with `quorate mirror run`"

// Remedies that apply to a key and to the state that it leaves in a store.
const (
	ExportTables   = "export the metadata with `mqadmin rocksDBConfigToJson -b BROKER` while RocketMQ runs and consumers are stopped"
	ExportV2Tables = "save topics, groups and offsets with `mqadmin exportMetadata` and `mqadmin consumerProgress` on RocketMQ, to recreate them here"
	ExportPOP      = "run `mqadmin exportPopRecord` on RocketMQ and let consumers acknowledge all messages"
	DrainRocksDB   = "run RocketMQ until all timers have fired and all transactions have ended"
	DrainTier      = "let every consumer group catch up on RocketMQ (`mqadmin consumerProgress`), because only local messages stay readable"
)

var stateKeys = []struct {
	key, value    string
	feature       Feature
	keeps, remedy string
}{
	{"storeType", "defaultRocksDB", RocksDB, "topics, groups and consumer offsets in RocksDB", ExportTables},
	{"configManagerVersion", "v2", RocksDB, "topics, groups and consumer offsets in RocksDB", ExportV2Tables},
	{"popConsumerKVServiceEnable", "true", POP, "unacknowledged messages in RocksDB", ExportPOP},
	{"timerRocksDBEnable", "true", RocksDB, "timers in RocksDB", DrainRocksDB},
	{"transRocksDBEnable", "true", RocksDB, "open transactions in RocksDB", DrainRocksDB},
	{"messageStorePlugIn", "org.apache.rocketmq.tieredstore.TieredMessageStore", Tiered, "old messages outside the store", DrainTier},
}

// Keys returns the broker settings under which RocketMQ keeps state that Quorate cannot read.
func Keys(settings map[string]string) []Finding {
	var found []Finding
	for _, k := range stateKeys {
		matches := func(item string) bool { return strings.EqualFold(strings.TrimSpace(item), k.value) }
		if slices.ContainsFunc(strings.Split(settings[k.key], ","), matches) { // messageStorePlugIn is a list
			remedy := "remove the key"
			if k.feature == Tiered {
				remedy += " and set tieredStoreUrl instead, or messages are kept only for fileReservedTime"
			}
			found = append(found, Finding{
				Feature: k.feature, Found: k.key + "=" + k.value + " keeps " + k.keeps,
				Remedy: remedy + "; if the store has been used, first " + k.remedy,
			})
		}
	}
	return found
}

package storefiles

// SafeDefaultsMarker is an empty file in a store that release 0.6 or a later one has created or opened. Without it, a used store
// belongs to an installation that may rely on the defaults of RocketMQ or an earlier release.
const SafeDefaultsMarker = "quorate-safe-defaults"

// files has one row for each entry that a broker creates in the store's root or in ConfigDir. Those directories may also hold an operator's
// keys and settings, or the files of a NameServer or Controller, so an entry without a row is never touched.
var files = []File{
	// The metadata tables. The rows of one table are adjacent.
	{Path: "config/topics.json", Traits: Summed | BackedUp | SetAside, Table: "topics", Requirement: Required, Field: "topicConfigTable"},
	{Path: "config/topicQueueMapping.json", Traits: Summed | SetAside, Table: "topics"},
	{
		Path: "config/subscriptionGroup.json", Traits: Summed | BackedUp | SetAside, Table: "groups", Requirement: RequiredOnceWritten,
		Field: "subscriptionGroupTable",
	},
	{Path: "config/consumerOffset.json", Traits: Summed | BackedUp | SetAside, Table: "consumer offsets", Requirement: Required, Field: "offsetTable"},
	{Path: "config/delayOffset.json", Traits: Summed | BackedUp | SetAside, Table: "delay offsets", Requirement: RequiredOnceWritten, Field: "offsetTable"},
	{Path: "config/messageRequestMode.json", Traits: Summed | BackedUp | SetAside, Table: "request modes"},
	{Path: "config/quotas.json", Traits: Summed | BackedUp | SetAside, Table: "quotas"},
	{Path: "config/storageQuotas.json", Traits: Summed | BackedUp | SetAside, Table: "quotas"},
	{Path: "config/scaling.json", Traits: Summed | BackedUp | SetAside, Table: "scaling"},

	// Other metadata. The cluster settings stay at a rejoin, because the new store is opened with them.
	{Path: "config/clusterConfig.json", Traits: Summed | BackedUp},
	{Path: "config/aclUsers.json", Traits: Summed | BackedUp | SetAside},
	{Path: "config/deletions.json", Traits: Summed | BackedUp | SetAside},
	{Path: "config/aclKeys.json", Traits: Summed | SetAside},
	{Path: "config/consumerOrderInfo.json", Traits: Summed | SetAside},
	{Path: "config/events.json", Traits: Summed | SetAside},
	{Path: "config/members.json", Traits: Summed | SetAside},
	{Path: "config/refill.json", Traits: Summed | SetAside},
	{Path: "config/repair.json", Traits: Summed | SetAside},
	{Path: "config/tier.json", Traits: Summed | SetAside},
	{Path: "config/transactionMetrics", Traits: Summed | SetAside},
	{Path: "quorate-deletion-offsets", Traits: Summed | SetAside},

	// The CommitLog's default directory, and the directories that are derived from the log.
	{Path: "commitlog"}, // a rejoin moves the log from whichever directories the configuration names
	{Path: "consumequeue", Traits: Derived | SetAside},
	{Path: "index", Traits: Derived | SetAside},
	{Path: "lmq", Traits: Derived | SetAside},
	{Path: "quorate-checksums", Traits: Derived | SetAside},
	{Path: "quorate-timers", Traits: Derived | SetAside},
	{Path: "quorate-topic-bytes", Traits: Derived | SetAside},
	{Path: "timerlog", Traits: Derived | SetAside},

	// The identity of the member and of its log.
	{Path: "brokerIdentity", Traits: SetAside},
	{Path: "brokerIdentity-temp", Traits: SetAside},
	{Path: "brokerIncarnation", Traits: SetAside},
	{Path: "brokerIncarnation-moved", Traits: SetAside},
	{Path: "brokerIncarnation-unproven"},
	{Path: "epochFileCheckpoint", Traits: SetAside},
	{Path: "logDamaged", Traits: SetAside},
	{Path: "logIdentity", Traits: SetAside},
	{Path: "logStatic", Traits: SetAside},
	{Path: "logUnverified", Traits: SetAside},
	{Path: "promisedEpoch", Traits: SetAside},

	// Checkpoints and markers that recovery reads.
	{Path: "abort", Traits: SetAside},
	{Path: "checkpoint", Traits: SetAside},
	{Path: "quorate-checked", Traits: SetAside},
	{Path: "quorate-commitlog-begin", Traits: SetAside},
	{Path: "quorate-lmq", Traits: SetAside},
	{Path: "quorate-lmq-exporting", Traits: SetAside},
	{Path: "quorate-missing-files", Traits: SetAside},
	{Path: "quorate-queue-ends", Traits: SetAside},
	{Path: "quorate-queue-floors", Traits: SetAside},
	{Path: "quorate-rebuild-index", Traits: SetAside},
	{Path: "quorate-rebuild-lmq", Traits: SetAside},
	{Path: "quorate-refused", Traits: SetAside},

	// Files that carry state to and from RocketMQ.
	{Path: "config/lmqConsumerOffset.json", Traits: SetAside},
	{Path: "config/timercheck", Traits: SetAside},
	{Path: "config/timermetrics", Traits: SetAside},
	{Path: "timerwheel", Traits: SetAside},

	// The lock, the reserved space, the markers of a rejoin and a restore, and what is kept for an operator to inspect.
	{Path: "lock"},
	{Path: SafeDefaultsMarker},
	{Path: "quorate-reserve"},
	{Path: "quorate-setting-aside"},
	{Path: "quorate-rejoining"},
	{Path: "quorate-restoring"},
	{Path: "quorate-truncated"},
	{Path: "set-aside"},
	{Path: "config/set-aside"},
}

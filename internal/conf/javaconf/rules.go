package javaconf

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/conf/javakeys"
)

// rule is what a key needs beyond the rules of its type.
type rule struct {
	// critical: a value without an evident meaning stops the start instead of selecting the default.
	critical bool
	// exact: a number outside the range has no nearest value.
	exact bool
	// safer chooses between the evident value and RocketMQ's; nil chooses the evident one.
	safer func(evident, java string) string
	// stored: the store's files depend on the value, so RocketMQ's is preferred to the evident one.
	stored bool
	// clamp is the range to which RocketMQ limits the number when it uses it.
	clamp *[2]int64
	// round is how RocketMQ adjusts the number when it reads it.
	round func(int64) int64
	// negative is the meaning of a negative number; "" is the lower bound.
	negative string

	unit           time.Duration
	bytes, percent bool

	// form normalizes text with an inner syntax, where a comment cannot be part of the value.
	form func(string) string
	// literal: an invalid value is refused instead of corrected, because routes and stored data depend on it.
	literal bool
	// path: the value names files or directories. input: they must already exist.
	path, input bool
	// dirs: the value is a comma-separated list of directories.
	dirs bool
}

// strongest prefers the value that comes first.
func strongest(order ...string) func(a, b string) string {
	return func(a, b string) string {
		for _, value := range order {
			if a == value || b == value {
				return value
			}
		}
		return a
	}
}

func larger(a, b string) string {
	x, errA := strconv.ParseInt(a, 10, 64)
	y, errB := strconv.ParseInt(b, 10, 64)
	if errA == nil && errB == nil && y > x {
		return b
	}
	return a
}

var (
	protectsOn  = rule{critical: true, safer: strongest("true")}
	protectsOff = rule{critical: true, safer: strongest("false")}
	copies      = rule{critical: true, safer: larger}
	leaseTerm   = rule{critical: true, exact: true}
	size        = rule{bytes: true}
	fileSize    = rule{bytes: true, stored: true}
	dataPath    = rule{critical: true, path: true}
	dataDirs    = rule{critical: true, path: true, dirs: true}
	inputPath   = rule{critical: true, path: true, input: true}
	addressList = rule{critical: true, form: addresses}
)

var rules = map[string]rule{
	"flushDiskType":                     {critical: true},
	"brokerRole":                        {critical: true},
	"replicaAck":                        {critical: true},
	"controllerLease":                   {critical: true},
	"brokerPermission":                  {critical: true, exact: true},
	"inSyncReplicas":                    copies,
	"minInSyncReplicas":                 copies,
	"allAckInSyncStateSet":              protectsOn,
	"enableControllerMode":              protectsOn,
	"checkCRCOnRecover":                 protectsOn,
	"enableAutoInSyncReplicas":          protectsOff,
	"duplicationEnable":                 protectsOff,
	"enableElectUncleanMaster":          protectsOff,
	"controllerAllowUnfencedBrokers":    protectsOff,
	"controllerLeaseDurationMillis":     leaseTerm,
	"controllerLeaseMarginMillis":       leaseTerm,
	"controllerLeaseEffectBudgetMillis": leaseTerm,
	"controllerStorageBackend":          {critical: true, form: Bare},

	"useTLS":                      protectsOn,
	"tls.enable":                  protectsOn,
	"tls.server.authClient":       protectsOn,
	"tls.client.authServer":       protectsOn,
	"tls.test.mode.enable":        protectsOff,
	"tls.server.mode":             {critical: true, safer: strongest("enforcing", "permissive")},
	"tls.server.need.client.auth": {critical: true, safer: strongest("require", "optional")},
	"clusterAuthMode":             {critical: true, form: Bare},
	"tls.ciphers":                 {critical: true, form: commaList},
	"tls.protocols":               {critical: true, form: commaList},
	"configBlackList":             {critical: true, form: list},

	"fileReservedTime":              {safer: larger, unit: time.Hour, negative: "876000"},
	"deleteWhen":                    {form: hours},
	"cleanFileForciblyEnable":       {safer: strongest("false")},
	"syncFromLastFile":              {safer: strongest("false")},
	"transactionCheckMax":           {safer: larger},
	"minLiteTTl":                    {safer: larger},
	"diskMaxUsedSpaceRatio":         {safer: larger, percent: true, clamp: &[2]int64{10, 95}},
	"diskSpaceCleanForciblyRatio":   {safer: larger, percent: true, clamp: &[2]int64{30, 85}},
	"diskSpaceWarningLevelRatio":    {safer: larger, percent: true, clamp: &[2]int64{35, 90}},
	"accessMessageInMemoryMaxRatio": {percent: true},
	"messageDelayLevel":             {critical: true, form: delayLevels},

	// A default in place of one of these would turn the backup off, send it to AWS, or let a drill write to it.
	"tieredStoreUrl":              {critical: true, form: bareText},
	"objectStoreEndpoint":         {critical: true, form: bareText},
	"objectStoreRegion":           {form: bareText},
	"tieredStoreReadOnly":         protectsOn,
	"tieredStoreFileReservedTime": {safer: larger, unit: time.Hour, negative: "876000"},
	"tieredStoreCacheBytes":       size,

	"tieredStoreRestorePointHours": {unit: time.Hour},

	"mappedFileSizeCommitLog":           fileSize,
	"mappedFileSizeConsumeQueue":        fileSize,
	"mappedFileSizeTimerLog":            fileSize,
	"timerPrecisionMs":                  {stored: true, round: javakeys.TimerPrecision},
	"maxHashSlotNum":                    {stored: true},
	"maxIndexNum":                       {stored: true},
	"maxMessageSize":                    size,
	"maxFilterMessageSize":              size,
	"maxTransferBytesOnMessageInMemory": size,
	"maxTransferBytesOnMessageInDisk":   size,
	"haTransferBatchSize":               size,
	"haMaxGapNotInSync":                 size,
	"maxHaTransferByteInSecond":         size,
	"transactionOpMsgMaxSize":           size,

	"brokerName":        {literal: true},
	"brokerClusterName": {literal: true},

	"listenPort":              {exact: true},
	"haListenPort":            {exact: true, negative: "0"},
	"metricsPromExporterPort": {exact: true, negative: "0"},
	"brokerIP1":               {form: host},
	"brokerIP2":               {form: host},
	"bindAddress":             {critical: true, form: host},
	"metricsPromExporterHost": {form: host},
	"namesrvAddr":             addressList,
	"namesrvDomain":           {critical: true, form: bareText},
	"rmqAddressServerDomain":  {critical: true, form: bareText},
	"controllerAddr":          addressList,
	"haMasterAddress":         addressList,
	"controllerDLegerPeers":   {critical: true, form: list},
	"controllerRaftPeers":     {critical: true, form: list},
	"controllerDLegerSelfId":  {critical: true, form: bareText},

	"storePathRootDir":            dataPath,
	"storePathCommitLog":          dataDirs,
	"readOnlyCommitLogStorePaths": dataDirs,
	"controllerStorePath":         dataPath,
	"kvConfigPath":                dataPath,
	"configStorePath":             dataPath,
	"tls.server.keyPath":          inputPath,
	"tls.server.certPath":         inputPath,
	"tls.server.trustCertPath":    inputPath,
	"tls.client.keyPath":          inputPath,
	"tls.client.certPath":         inputPath,
	"tls.client.trustCertPath":    inputPath,
	"clusterAdminFile":            inputPath,
	"aclEnable":                   protectsOn,
	"authenticationEnabled":       protectsOn,
	"authorizationEnabled":        protectsOn,
	"aclPlainFile":                inputPath,
	"clusterKeyFile":              inputPath,
	"clusterTlsCert":              inputPath,
	"clusterTlsKey":               inputPath,
	"clusterTlsCa":                inputPath,
	"controllerRaftTlsCert":       inputPath,
	"controllerRaftTlsKey":        inputPath,
	"controllerRaftTlsCa":         inputPath,
	"controllerRaftSharedKeyFile": inputPath,
}

// ProtectiveKeys lists the keys for which a malformed line selects the safer of the evident value and RocketMQ's, sorted.
func ProtectiveKeys() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(rules)), func(key string) bool { return rules[key].safer == nil })
}

// CriticalKeys lists the keys whose value must have an evident meaning, sorted.
func CriticalKeys() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(rules)), func(key string) bool { return !rules[key].critical })
}

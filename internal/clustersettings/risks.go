package clustersettings

import (
	"fmt"
	"strconv"
)

// risk is a change of one key that needs the operator's consent.
type risk struct {
	when   func(before, after string) bool
	effect string
	// deletes says that stored data is lost, also on a broker that returns later.
	deletes bool
}

var risks = map[string]risk{
	"fileReservedTime":             {lowered, "older CommitLog files expire, whether or not their messages were consumed", true},
	"deleteWhen":                   {func(before, _ string) bool { return before == "never" }, "expired CommitLog files are deleted again", true},
	"diskSpaceCleanForciblyRatio":  {lowered, "unexpired CommitLog files are deleted above that disk usage", true},
	"diskSpaceWarningLevelRatio":   {lowered, "sends are refused, and unexpired CommitLog files can be deleted, above that disk usage", true},
	"cleanFileForciblyEnable":      {becomes("true"), "unexpired CommitLog files are deleted when the disk fills", true},
	"tieredStoreFileReservedTime":  {lowered, "older archived messages are deleted, unless their topic has its own retention", true},
	"tieredStoreRestorePointHours": {lowered, "older restore points are deleted", true},
	"minLiteTTl":                   {lowered, "idle lite topics can expire earlier", true},

	"tieredStoreUrl":                  {func(before, _ string) bool { return before != "" }, "the backup at the present URL ends", false},
	"tieredStoreBackupIntervalMillis": {becomes("0"), "the backup ends", false},
	"flushDiskType":                   {becomes("ASYNC_FLUSH"), "a power loss can lose acknowledged messages", false},
	"replicaAck":                      {becomes("received"), "a replica's copy counts before it is on disk", false},
	"maxMessageSize":                  {lowered, "larger messages are refused, and pending delayed or transactional ones may be parked", false},
	"messageDelayLevel":               {always, "pending delayed messages can get another delay", false},
	"startAcceptSendRequestTimeStamp": {func(before, after string) bool { return lowered(after, before) }, "sends are refused until that time", false},
	"rejectTransactionMessage":        {becomes("true"), "transactional sends are refused", false},
	"timerWheelEnable":                {becomes("false"), "timer messages are refused", false},
	"enableMultiDispatch":             {becomes("false"), "messages for LMQs and lite topics are refused", false},
	"enableLmq":                       {becomes("false"), "LMQs and lite topics can be neither written nor read", false},
	"enablePropertyFilter":            {becomes("false"), "consumers with SQL92 filters stop", false},
	"litePullMessageEnable":           {becomes("false"), "lite pull consumers stop", false},
}

func lowered(before, after string) bool {
	a, errBefore := strconv.ParseInt(before, 10, 64)
	b, errAfter := strconv.ParseInt(after, 10, 64)
	return errBefore == nil && errAfter == nil && b < a
}

func becomes(value string) func(_, after string) bool {
	return func(_, after string) bool { return after == value }
}

func always(_, _ string) bool { return true }

// Risk describes the harm that a change of a key can do, or returns "". The values are as a broker prints them.
func Risk(key, before, after string) string {
	r, listed := risks[key]
	if !listed || before == after || !r.when(before, after) {
		return ""
	}
	return fmt.Sprintf("%s changes from %q to %q: %s", key, before, after, r.effect)
}

// Deletes reports whether some change of a key deletes stored data.
func Deletes(key string) bool { return risks[key].deletes }

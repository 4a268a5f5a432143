package javaconf

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/conf"
)

// relate resolves combinations of a file's keys that RocketMQ starts with and that validation here would reject.
func (r Reader) relate(v conf.Values, warnings []Warning) []Warning {
	set := func(cause conf.Value, key, text string, java *string, reason string) {
		warnings = slices.DeleteFunc(warnings, func(w Warning) bool { return w.Key == key })
		warnings = append(warnings, Warning{Key: key, Origin: cause.Origin, Line: cause.Source.Line, Reason: reason, Value: text, RocketMQ: java})
		v.Set(key, text, cause.Origin)
	}
	master := strings.HasSuffix(strings.ToUpper(r.effective(v, "brokerRole")), "_MASTER")
	if id := v["brokerId"]; id.Source != nil && id.Text != "0" && master && !strings.EqualFold(r.effective(v, "enableControllerMode"), "true") {
		set(id, "brokerId", "0", new("0"), "a master always has id 0, not "+id.Text+" (a replica needs brokerRole=SLAVE)")
	}

	for _, w := range r.lowRatios(v) {
		if cause := v[w.Key]; cause.Source != nil {
			set(cause, w.Key, w.Value, w.RocketMQ, w.Reason)
		}
	}

	const heartbeatKey, timeoutKey = "haSendHeartbeatInterval", "haHousekeepingInterval"
	heartbeat, errHeartbeat := strconv.Atoi(r.effective(v, heartbeatKey))
	timeout, errTimeout := strconv.Atoi(r.effective(v, timeoutKey))
	cause, given := v[heartbeatKey]
	if !given {
		cause = v[timeoutKey]
	}
	if errHeartbeat == nil && errTimeout == nil && heartbeat >= timeout && cause.Source != nil {
		set(cause, heartbeatKey, strconv.Itoa(timeout/4), new(strconv.Itoa(heartbeat)),
			fmt.Sprintf("it must be below %s=%d, or idle replicas are disconnected", timeoutKey, timeout))
	}

	_, controller := r.setting("controllerDLegerPeers", conf.Value{})
	if kind := v["controllerType"]; controller && kind.Source != nil && strings.EqualFold(Bare(kind.Text), "jRaft") && v["controllerDLegerPeers"].Text == "" {
		raft, rpc := items(v["jRaftInitConf"].Text), items(v["jRaftControllerRPCAddr"].Text)
		if self := slices.Index(raft, Bare(v["jRaftServerId"].Text)); self >= 0 && len(raft) == len(rpc) {
			set(kind, "controllerDLegerPeers", numbered(rpc), nil, "derived from jRaftControllerRPCAddr")
			set(kind, "controllerRaftPeers", numbered(raft), nil, "derived from jRaftInitConf")
			set(kind, "controllerDLegerSelfId", "n"+strconv.Itoa(self), nil, "derived from jRaftServerId")
		}
	}
	return warnings
}

// lowRatios finds disk ratios below RocketMQ's minimum, which would delete or reject messages sooner than RocketMQ does.
// Quorate 0.1 accepted them if the three ratios were in ascending order, so such a configuration keeps its meaning.
func (r Reader) lowRatios(v conf.Values) []Warning {
	var ratios []int64
	var warnings []Warning
	for _, key := range []string{"diskMaxUsedSpaceRatio", "diskSpaceCleanForciblyRatio", "diskSpaceWarningLevelRatio"} {
		n, err := strconv.ParseInt(r.effective(v, key), 10, 32)
		if err != nil || n < 0 {
			return nil // not a broker, or a value that conf.Bind rejects
		}
		ratios = append(ratios, n)
		if value, given := v[key]; given && n < rules[key].clamp[0] {
			low := strconv.FormatInt(rules[key].clamp[0], 10)
			warnings = append(warnings, Warning{Key: key, Origin: value.Origin, Reason: value.Text + " is below RocketMQ's minimum", Value: low, RocketMQ: &low})
		}
	}
	if slices.IsSorted(ratios) {
		return nil
	}
	return warnings
}

// effective is the given or default value of a key; "" if the server does not have the key.
func (r Reader) effective(v conf.Values, key string) string {
	value, given := v[key]
	s, bound := r.setting(key, value)
	switch {
	case !bound:
		return ""
	case given:
		return value.Text
	}
	return s.field.Text()
}

func numbered(addrs []string) string {
	peers := make([]string, len(addrs))
	for i, addr := range addrs {
		peers[i] = fmt.Sprintf("n%d-%s", i, addr)
	}
	return strings.Join(peers, ";")
}

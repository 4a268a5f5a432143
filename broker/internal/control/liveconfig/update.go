package broker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/quorate/quorate/broker/advice"
	"github.com/quorate/quorate/broker/role"
	"github.com/quorate/quorate/broker/write"
	"github.com/quorate/quorate/internal/cluster/addresses"
	"github.com/quorate/quorate/internal/cluster/clustersettings"
	"github.com/quorate/quorate/internal/cluster/nameservers"
	"github.com/quorate/quorate/internal/conf"
	"github.com/quorate/quorate/internal/conf/javaconf"
	"github.com/quorate/quorate/internal/conf/javakeys"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/protocol"
)

// settings is the configuration as operators see and change it while the broker runs (ops.Settings).
type settings struct {
	b *reloader
	// initial has the broker's own values at its start.
	initial Reloadable
	soon    chan struct{}       // capacity 1: the cluster settings are synchronized now
	saving  lifecycle.SlowMutex // held while the cluster settings are adopted and saved

	mu      sync.Mutex
	cfg     Config
	cluster *clusterLayer
	version protocol.DataVersion
	address advertisement
}

// reloader hands changed keys to the parts that use them.
type reloader struct {
	apply  func(before, now Reloadable) error
	save   func(changed map[string]string) error
	warn   func([]advice.Finding) []string
	unused map[string]string

	usesBucket  func() bool
	releaseRisk func(present, next *clusterLayer) (string, error)

	nameServers *nameservers.List

	replicated func(Config) bool
	advertise  func(advertisement) (notice string)
	awaitMove  func(context.Context)
}

func newSettings(b *Broker) *settings {
	layer := b.deps.clusterLayer
	return &settings{cfg: b.cfg, cluster: layer, initial: layer.own.Live, soon: make(chan struct{}, 1), b: &reloader{
		save: b.deps.SaveConfig, warn: b.warn, unused: b.deps.Unused, nameServers: b.nameServers,
		replicated: b.replicated, advertise: b.advertise, awaitMove: b.registrar.AwaitMove,
		usesBucket: func() bool { return b.cfg.Tier.On() && b.tier.Begun() }, releaseRisk: b.releaseRisk,
		apply: func(before, r Reloadable) error {
			b.producing.Reload(r.Produce)
			b.pulling.Reload(r.Pull)
			b.popping.Reload(r.Pop)
			b.light.Reload(r.Light)
			b.quotas.Reload(r.Quota)
			b.topics.Reload(r.Topic)
			b.groups.Reload(r.Group)
			b.registrar.Permit(r.Produce.BrokerPermission)
			b.role.Reload(r.Quorum)
			b.role.AskedFor(before.asked(), r.asked())
			b.pipeline.Reload(r.Write)
			b.transactions.Retain(r.reserved())
			b.transactions.Reload(r.Transaction)
			b.store.Limit(r.Read)
			b.tier.Reload(r.Tier, r.Read)
			return b.store.Retain(r.Retention)
		},
	}}
}

func (s *settings) current() Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cfg
}

// Text lists all keys, secrets as stars.
func (s *settings) Text() (string, error) {
	s.mu.Lock()
	cfg := s.address.over(s.cfg)
	s.mu.Unlock()
	var b strings.Builder
	err := conf.Print(&b, false, &cfg)
	return b.String(), err
}

// Version counts the changes since the start.
func (s *settings) Version() protocol.DataVersion {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.version
}

// Update takes all keys of a properties text or none of them. Only namesrvAddr, the advertisement and the keys of Reloadable may change;
// any other is refused by name, so that nobody believes in a change that did not happen. What a start would refuse of the whole is refused;
// what it would warn of is logged and returned, where the change is about replication.
func (s *settings) Update(text []byte) (warnings []string, err error) { return s.update(text, false) }

// update is Update, which with onlyCheck ends before its first change.
func (s *settings) update(text []byte, onlyCheck bool) (warnings []string, err error) {
	values, err := conf.Parse("request", text)
	if err != nil {
		return nil, protocol.Errorf(protocol.InvalidParameter, "%v", err)
	}
	_, host := values[keyHost]
	_, port := values[keyPort]
	if (host || port) && s.b.replicated(s.current()) {
		return nil, errAddressReplicated
	}
	if warnings, err = s.change(values, onlyCheck); err == nil && (host || port) && !onlyCheck {
		s.b.awaitMove(context.Background()) // so that a client that starts after the response finds the broker
	}
	return warnings, err
}

// change is the part of update that holds mu.
func (s *settings) change(values conf.Values, onlyCheck bool) (warnings []string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.cfg
	if err := s.allowed(values, &next); err != nil {
		return nil, err
	}
	address, advertises, err := s.address.updated(values)
	if err != nil {
		return nil, err
	}
	for _, w := range (javaconf.Reader{Fields: conf.Fields(&next.Live), Java: javakeys.BrokerDefaults()}).Clamp(values) {
		warnings = append(warnings, w.String())
	}
	moves, err := s.bindNameServers(values, &next)
	if err != nil {
		return nil, err
	}
	live := maps.Clone(values)
	delete(live, addresses.NameServers)
	layer, kept, err := s.cluster.updated(live, s.cfg, s.b.usesBucket())
	if err != nil {
		return nil, err
	}
	switch risk, err := s.b.releaseRisk(s.cluster, &layer); {
	case err != nil:
		return nil, err
	case risk != "":
		return nil, protocol.Errorf(protocol.NoPermission, "%s; first raise fileReservedTime, or put the bucket into effect (see quorate cluster config status)", risk)
	}
	next.Live = layer.wanted().Live
	values.Merge(kept)
	for _, key := range slices.Sorted(maps.Keys(kept)) {
		warnings = append(warnings, fmt.Sprintf("%s keeps the value %s, now as this broker's own", key, kept[key].Text))
	}
	if err := next.validateRest(); err != nil {
		return nil, protocol.Errorf(protocol.InvalidParameter, "%v", err)
	}
	if onlyCheck {
		return warnings, nil
	}
	if s.b.save != nil && len(values) > 0 {
		if err := s.b.save(values.Texts()); err != nil {
			return nil, protocol.Errorf(protocol.SystemError, "the update was not applied because it cannot be saved: %v; make the file writable, or edit it and restart", err)
		}
	}
	if err := s.apply(next); err != nil {
		return nil, err
	}
	if moves {
		s.b.nameServers.Replace(next.Register.NameServers)
	}
	if s.address = address; advertises {
		warnings = append(warnings, s.b.advertise(address))
	}
	if *s.cluster = layer; layer.saved.Document.Revision > 0 {
		s.syncSoon() // which saves the accepted values
	}
	if aboutReplication(values) {
		warnings = append(warnings, s.b.warn(next.Advice())...)
	}
	return warnings, nil
}

// apply makes a validated configuration the current one. The caller holds mu.
func (s *settings) apply(next Config) error {
	if err := s.b.apply(s.cfg.Live, next.Live); err != nil {
		return fmt.Errorf("apply changed configuration: %w", err)
	}
	s.cfg, s.version = next, s.version.Next(s.cfg.Store.Now())
	return nil
}

// bindNameServers reports whether an update changes namesrvAddr. Like RocketMQ, the broker then registers with the new list.
func (s *settings) bindNameServers(values conf.Values, next *Config) (changed bool, err error) {
	list, given := values[addresses.NameServers]
	if !given {
		return false, nil
	}
	if s.b.nameServers.Discovered() {
		return false, protocol.Errorf(protocol.InvalidParameter, "%v", nameservers.ErrDiscovered)
	}
	present := map[string]string{addresses.NameServers: strings.Join(next.Register.NameServers, ";")}
	changes, err := addresses.Changes(&protocol.SetAddressesRequest{NameServers: cmp.Or(list.Text, ";")}, present, nil) // an empty list is refused
	next.Register.NameServers = addresses.Split(list.Text)
	return len(changes) > 0, err
}

func aboutReplication(changed conf.Values) bool {
	for _, f := range conf.Fields(&role.Policy{}, &write.Reloadable{}) {
		if _, ok := changed[f.Key]; ok {
			return true
		}
	}
	return false
}

// fixedBecause says why keys that operators of RocketMQ change while a broker runs stay as they are here.
var fixedBecause = map[string]string{
	"flushDiskType":          "producers rely on the durability of acknowledgements",
	"brokerRole":             "the acknowledgement mode is fixed while the broker is master",
	"maxMessageSize":         "it sizes the CommitLog's buffers",
	"storePathRootDir":       "the store is open",
	"storePathCommitLog":     "the store is open",
	"messageIndexEnable":     "queries would miss messages",
	"messageDelayLevel":      "pending delayed messages depend on it",
	"flushIntervalCommitLog": "it bounds the data that a power loss can destroy",
}

// plainName is the free text that a request may write to the configuration file.
var plainName = regexp.MustCompile(`^[\pL\pN_.-]*$`)

// allowed refuses the first key that cannot change now.
func (s *settings) allowed(values conf.Values, cfg *Config) error {
	if err := conf.CheckBlackList(values, cfg.ConfigBlackList); err != nil {
		return protocol.Errorf(protocol.NoPermission, "%v", err)
	}
	if id := values["regionId"].Text; !plainName.MatchString(id) {
		return protocol.Errorf(protocol.InvalidParameter, "regionId=%.128q: only letters, digits and -_. are allowed in an update", id)
	}
	for _, key := range ignoredKeys(values[clustersettings.IgnoreKey].Text) {
		if key != "*" && !clustersettings.Shared(key) {
			return protocol.Errorf(protocol.InvalidParameter, "%s: %v", clustersettings.IgnoreKey, unknownKeyError{key, s.b.unused[key]})
		}
	}
	known := keysOf(cfg)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		reason, unused := s.b.unused[key]
		switch {
		case slices.Contains(reloadableKeys(), key), key == addresses.NameServers, key == keyHost, key == keyPort:
		case slices.Contains(known, key):
			why := fixedBecause[key]
			if why == "" {
				why = "it is read only at startup"
			}
			if clustersettings.Shared(key) {
				why += "; quorate cluster config set changes it for all brokers"
			}
			return protocol.Errorf(protocol.NoPermission, "%s can only be changed in the configuration file, with a restart: %s", key, why)
		case unused:
			return protocol.Errorf(protocol.NoPermission, "%s has no effect: %s", key, reason)
		default:
			return protocol.Errorf(protocol.InvalidParameter, "%s", conf.Unknown(key, slices.Values(known), maps.Keys(s.b.unused)))
		}
	}
	return nil
}

// Package inventory lists all replica groups of a cluster, including those whose brokers are stopped. It unites the registrations, the
// NameServers' records and the Controllers' groups. See docs/development/adr/0045-operations.md.
package inventory

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/cluster/addresses"
	"github.com/quorate/quorate/internal/cluster/nameservers"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// Namespace has the NameServers' records: the cluster name, by broker name.
const Namespace = "QUORATE_GROUPS"

// ControlledNamespace has the same entries for the replica groups whose last master was elected by Controllers. An entry outlasts the
// group's retirement, as the Controllers' own record does.
const ControlledNamespace = "QUORATE_CONTROLLED_GROUPS"

// ProxyNamespace has the proxies that have not stopped cleanly: protocol.PresenceHost or PresencePod, by address.
const ProxyNamespace = "QUORATE_PROXIES"

// RegistrationWait exceeds the longest interval between two registrations of a broker, which is 60 s.
const RegistrationWait = 65 * time.Second

// States of a Group.
const (
	Up       = "up"
	NoMaster = "no_master"
	Down     = "down"
)

// controllersTimeout bounds the search for replica groups that only the Controllers know.
const controllersTimeout = 3 * time.Second

// Group is a replica group. It has no addresses if it is Down.
type Group struct {
	protocol.BrokerData

	// Recorded means that a NameServer remembers it while it is stopped.
	Recorded bool
	// Controlled means that a Controller has listed it.
	Controlled bool
}

// Master returns the master's address, or "".
func (g Group) Master() string { return g.BrokerAddrs[0] }

// Reader returns the address of the master or, while there is none, of a replica. It is "" if the group is Down.
func (g Group) Reader() string { return ReadAddr(g.BrokerData) }

// ReadAddr returns the address of the registered member with the lowest id, which is the master if there is one, or "".
func ReadAddr(b protocol.BrokerData) string {
	if len(b.BrokerAddrs) == 0 {
		return ""
	}
	return b.BrokerAddrs[slices.Min(slices.Collect(maps.Keys(b.BrokerAddrs)))]
}

// State returns Up, NoMaster or Down.
func (g Group) State() string {
	switch {
	case g.Master() != "":
		return Up
	case len(g.BrokerAddrs) > 0:
		return NoMaster
	}
	return Down
}

// Groups are replica groups by broker name.
type Groups map[string]Group

// Sorted returns the groups in name order.
func (all Groups) Sorted() []Group {
	return slices.SortedFunc(maps.Values(all), func(a, b Group) int { return cmp.Compare(a.BrokerName, b.BrokerName) })
}

// Stopped returns the groups of the given clusters that are Down, in name order. Without a cluster, every cluster counts.
func (all Groups) Stopped(clusters ...string) []Group {
	return slices.DeleteFunc(all.Sorted(), func(g Group) bool {
		return g.State() != Down || len(clusters) > 0 && !slices.Contains(clusters, g.Cluster)
	})
}

// Of returns the groups of registrations that the caller has read.
func Of(registered []protocol.BrokerData) Groups {
	all := Groups{}
	for _, b := range registered {
		if len(b.BrokerAddrs) > 0 {
			all[b.BrokerName] = Group{BrokerData: b}
		}
	}
	return all
}

// AddRecords adds the entries of Namespace.
func (all Groups) AddRecords(records map[string]string) {
	for name, cluster := range records {
		g := all.orDown(name, cluster)
		g.Recorded = true
		all[name] = g
	}
}

// DownError is the refusal of a change that would miss a stopped replica group.
func DownError(name string) error {
	return fmt.Errorf("replica group %s is down, so the change would miss it; start it, or run quorate cluster forget %[1]s if it is permanently lost", name)
}

// Read returns all replica groups, except the retired ones that no longer register.
func Read(ctx context.Context, c Cluster) (Groups, error) {
	registered, err := Registered(ctx, c)
	if err != nil {
		return nil, err
	}
	return Complete(ctx, c, registered)
}

// Registered unites the registrations of the NameServers that respond.
func Registered(ctx context.Context, c Cluster) (Groups, error) {
	lists, err := queryAll(ctx, c.NameServers, stragglerWait, func(ctx context.Context, addr string) (info protocol.ClusterInfo, err error) {
		err = c.Call(ctx, addr, &protocol.GetBrokerClusterInfoRequest{}, nil, &info)
		return info, err
	})
	all := Groups{}
	for _, info := range lists {
		for name, b := range info.BrokerAddrTable {
			if all[name].Master() == "" && len(b.BrokerAddrs) > 0 {
				all[name] = Group{BrokerData: b}
			}
		}
	}
	return all, err
}

// Table is a namespace of one NameServer's key-value config.
type Table struct {
	NameServer string
	Entries    map[string]string
}

// Tables returns a namespace from each NameServer that responds. It fails if none does.
func (c Cluster) Tables(ctx context.Context, namespace string) ([]Table, error) {
	tables, err := queryAll(ctx, c.NameServers, stragglerWait, func(ctx context.Context, addr string) (Table, error) {
		var t protocol.KVTable
		err := c.Call(ctx, addr, &protocol.GetKVListByNamespaceRequest{Namespace: namespace}, nil, &t)
		if nameservers.Refused(err, protocol.QueryNotFound, protocol.RequestCodeNotSupported) {
			err = nil
		}
		return Table{addr, t.Table}, err
	})
	return tables, cmp.Or(err, context.Cause(ctx))
}

// Has reports whether any NameServer that responds has a key. It fails if none responds.
func (c Cluster) Has(ctx context.Context, namespace, key string) (bool, error) {
	tables, err := c.Tables(ctx, namespace)
	return slices.ContainsFunc(tables, func(t Table) bool { _, ok := t.Entries[key]; return ok }), err
}

// Awaiting reports, for each NameServer that responds, whether it has started too recently to know which replica groups run.
func (c Cluster) Awaiting(ctx context.Context) map[string]bool {
	each, _ := queryAll(ctx, c.NameServers, stragglerWait, func(ctx context.Context, addr string) (map[string]bool, error) {
		var state protocol.ServerState
		err := c.Call(ctx, addr, &protocol.GetServerStateRequest{}, nil, &state)
		return map[string]bool{addr: len(state.AwaitedGroups) > 0}, err
	})
	all := map[string]bool{}
	for _, one := range each {
		maps.Copy(all, one)
	}
	return all
}

// Records unites the entries of Namespace at the NameServers that respond.
func Records(ctx context.Context, c Cluster) (map[string]string, error) {
	tables, err := c.Tables(ctx, Namespace)
	if err != nil {
		return nil, fmt.Errorf("cannot check for stopped replica groups: %w", err)
	}
	records := map[string]string{}
	for _, t := range tables {
		maps.Copy(records, t.Entries)
	}
	return records, nil
}

// Complete is Read for a caller that has the registrations.
func Complete(ctx context.Context, c Cluster, registered Groups) (Groups, error) {
	controlled := make(chan []protocol.ControllerGroup, 1)
	go func() { controlled <- c.controlled(ctx, registered) }()
	records, err := Records(ctx, c)
	all := maps.Clone(registered)
	for _, listed := range <-controlled {
		g := all.orDown(listed.Broker, listed.Cluster)
		g.Controlled = true
		all[listed.Broker] = g
	}
	all.AddRecords(records) // a record outranks a retirement, which would have deleted it
	return all, cmp.Or(err, context.Cause(ctx))
}

func (all Groups) orDown(name, cluster string) Group {
	if g, ok := all[name]; ok {
		return g
	}
	return Group{BrokerData: protocol.BrokerData{BrokerName: name, Cluster: cluster}}
}

// controlled returns what the Controllers of the registered groups have in the same clusters, except retired groups. It leaves out
// what it cannot read, because a change of a topic needs neither a Controller nor the right to read a broker's configuration.
func (c Cluster) controlled(ctx context.Context, registered Groups) (groups []protocol.ControllerGroup) {
	var brokers, clusters []string
	for _, g := range registered {
		brokers, clusters = append(brokers, g.Reader()), append(clusters, g.Cluster)
	}
	search, cancel := context.WithTimeout(ctx, controllersTimeout)
	defer cancel()
	lists, _ := queryAll(search, brokers, stragglerWait, c.controllersOf)
	controllers := slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
	for _, state := range responses[protocol.ControllerState](search, c, controllers, &protocol.GetControllerStateRequest{}) {
		groups = append(groups, slices.DeleteFunc(state.Groups, func(g protocol.ControllerGroup) bool { return !slices.Contains(clusters, g.Cluster) })...)
	}
	if !slices.ContainsFunc(groups, func(g protocol.ControllerGroup) bool { return registered[g.Broker].State() == Down }) {
		return groups
	}
	for _, status := range responses[protocol.ScalingStatus](ctx, c, brokers, &protocol.GetScalingRequest{}) {
		groups = slices.DeleteFunc(groups, func(g protocol.ControllerGroup) bool { return len(status.State.Retired[g.Broker]) > 0 })
	}
	return groups
}

// responses returns the bodies from the servers that accept a request.
func responses[T any](ctx context.Context, c Cluster, addrs []string, req protocol.Request) []T {
	all, _ := queryAll(ctx, addrs, requestTimeout, func(ctx context.Context, addr string) (body T, err error) {
		err = c.Call(ctx, addr, req, nil, &body)
		return body, err
	})
	return all
}

func (c Cluster) controllersOf(ctx context.Context, broker string) ([]string, error) {
	text, err := remoting.InvokeTyped(ctx, remoting.WithField(c.RPC, protocol.FieldOwnShare, "true"), broker, &protocol.GetBrokerConfigRequest{}, nil, nil)
	config := map[string]string{}
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		config[key] = value
	}
	if config["enableControllerMode"] != "true" {
		return nil, err
	}
	return addresses.Split(config["controllerAddr"]), nil
}

// Package feature tracks which kinds of replicated state the Quorate replicas of a master understand. A master withholds a
// feature while a replica that could replace it would ignore that feature's records.
package feature

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/ha"
	"github.com/quorate/quorate/internal/protocol"
)

// Name identifies a feature between brokers.
type Name string

// required lists the features of the previous release. Its masters withhold each one that a replica does not list.
const required = "timers,pop,acl,scaling,quotas,tier,static,lmq,mirror,operations,delete-offsets"

// Supported is the list that this release sends to its master. Append the Name of each feature that the previous release lacks.
const Supported = required + "," + string(Hiding) + "," + string(StorageQuotas)

// Hiding covers purges and the maximum age of a topic.
const Hiding Name = "purge-and-max-age"

// StorageQuotas covers the limits of stored bytes, topics and queues.
const StorageQuotas Name = "storage-quotas"

// ErrTooOld refuses replication with a broker that precedes the previous release.
var ErrTooOld = errors.New("it runs Quorate 0.4 or older, which cannot share a replica group with this release; upgrade it to 0.5 or later")

// Admit returns ErrTooOld unless a replica lists every feature that masters use without a Check.
func Admit(list string) error {
	if len(lacking(required, list)) > 0 {
		return ErrTooOld
	}
	return nil
}

// lacking returns the names in want that are not in have. Both are comma-separated.
func lacking(want, have string) []string {
	return slices.DeleteFunc(strings.Split(want, ","), func(name string) bool { return strings.Contains(","+have+",", ","+name+",") })
}

// connectTime covers the interval between a replica's announcement and its HA connection.
const connectTime = 5 * time.Second

// replicasMax bounds the table, at four times the HA port's connection limit.
const replicasMax = 256

// Replicas remembers the replicas that lack a feature. The zero value is ready, and it is safe for concurrent use.
type Replicas struct {
	mu    sync.Mutex
	older map[ha.BrokerID]replica // replaced on change, so readers need the lock only to load it
}

type replica struct {
	lacks     []string
	announced time.Time
}

// Announce records a replica's comma-separated features and returns those it lacks.
func (r *Replicas) Announce(id ha.BrokerID, list string) (lacks []string) {
	lacks = lacking(Supported, list)
	r.mu.Lock()
	defer r.mu.Unlock()
	older := map[ha.BrokerID]replica{}
	maps.Copy(older, r.older)
	delete(older, id)
	if len(lacks) > 0 && len(older) < replicasMax {
		older[id] = replica{lacks: lacks, announced: time.Now()}
	}
	r.older = older
	return lacks
}

// Check returns a refusal for clients if a replica lacks the feature and is still a member of the replica group.
func (r *Replicas) Check(name Name, member func(ha.BrokerID) bool) error {
	r.mu.Lock()
	older := r.older
	r.mu.Unlock()
	for id, o := range older {
		if slices.Contains(o.lacks, string(name)) && (time.Since(o.announced) < connectTime || member(id)) {
			return protocol.Errorf(protocol.SystemError, "feature %q is unavailable because replica %d runs an older Quorate "+
				"release that would ignore it after a failover; upgrade or remove that replica", name, id)
		}
	}
	return nil
}

package lifetime

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/test/cluster"
)

const quotaRule = "a confirmed change of a quota stays in effect"

// limited leaves out fillerTopic, which other steps need for moving the log.
var limited = []string{"Topic:" + busyTopic, "Topic:" + idleTopic, "Group:" + runningGroup, "Group:*"}

// limits is a quota without its resource. The zero value is no quota.
type limits struct{ sendRate, sendBytes, receiveRate, storedBytes int64 }

// quotas is the operator of a replica group's quotas. The ledger checks the clients that they slow down.
type quotas struct {
	*world
	table   map[string]*setting[limits] // by resource
	refused func()
}

var _ = register(func(w *world) []action {
	q := &quotas{world: w, table: map[string]*setting[limits]{}, refused: w.effect("send refused by a quota")}
	w.quotas = q
	for _, resource := range limited {
		q.table[resource] = newSetting[limits]()
		w.onUnclean = append(w.onUnclean, q.table[resource].excuse)
	}
	w.onElected = append(w.onElected, func() { q.checkMaster() })
	w.onAudit = append(w.onAudit, q.checkMembers)
	return []action{
		{name: "set a quota", weight: 3, run: q.set},
		{name: "delete a quota", weight: 2, run: q.delete},
	}
})

// target is the group's name, which the command looks up, or the address of a master or former master.
func (q *quotas) target(r *rand.Rand) string { return pick(r, q.name, q.someBroker(r)) }

// set chooses send limits that a burst exceeds, and receive limits that let an audit end in time.
func (q *quotas) set(r *rand.Rand) bool {
	resource, target := pick(r, limited[0], pick(r, limited...)), q.target(r)
	l := limits{receiveRate: 10 + r.Int64N(40)}
	if strings.HasPrefix(resource, "Topic:") {
		l = pick(r, limits{sendRate: 1 + r.Int64N(3)}, limits{sendBytes: 20 + r.Int64N(200)}, limits{sendRate: 1, receiveRate: 100},
			limits{sendRate: 2, storedBytes: 1<<40 + r.Int64N(100)})
	}
	change := admin.QuotaChange{Resource: resource, SendRate: &l.sendRate, SendBytes: &l.sendBytes, ReceiveRate: &l.receiveRate, StoredBytes: &l.storedBytes}
	set := q.change(r, resource, l, target, func(ctx context.Context) error {
		_, err := q.admin.SetClusterQuota(ctx, clusterName, target, change)
		return err
	})
	if topic, ok := strings.CutPrefix(resource, "Topic:"); ok && set {
		q.flood(topic)
	}
	return set
}

// flood sends at once, as an asynchronous producer does. A synchronous one is only slowed down.
func (q *quotas) flood(topic string) {
	var sending sync.WaitGroup
	for range 8 {
		e := q.ledger.add(topic)
		sending.Go(func() { _ = q.send(q.master(), e) }) // the ledger has the result
	}
	sending.Wait()
}

func (q *quotas) delete(r *rand.Rand) bool {
	existing := slices.DeleteFunc(slices.Clone(limited), func(resource string) bool {
		return !slices.ContainsFunc(q.table[resource].possible(), func(l limits) bool { return l != limits{} })
	})
	if len(existing) == 0 {
		return q.set(r) && q.delete(r)
	}
	resource, target := pick(r, existing...), q.target(r)
	return q.change(r, resource, limits{}, target, func(ctx context.Context) error {
		_, err := q.admin.DeleteClusterQuota(ctx, clusterName, target, resource)
		return err
	})
}

// lift deletes a quota without provoking a fault.
func (q *quotas) lift(resource string) {
	q.table[resource].attempt(limits{})
	if _, err := q.admin.DeleteClusterQuota(q.Context(), clusterName, q.name, resource); err == nil {
		q.table[resource].confirm(limits{})
	}
}

func (q *quotas) change(r *rand.Rand, resource string, l limits, target string, request func(context.Context) error) bool {
	q.table[resource].attempt(l)
	err := q.amidFault(r, func() error { return q.operate(fmt.Sprintf("quota %s is %+v at %s", resource, l, target), request) })
	if err == nil {
		q.table[resource].confirm(l)
	}
	return err == nil
}

// mayCopy records that a command may copy the quotas that this group lacks from another, or with overwrite all of them.
func (q *quotas) mayCopy(from *quotas, overwrite bool) {
	for resource, s := range q.table {
		if overwrite || s.allows(limits{}) {
			s.attempt(from.table[resource].possible()...)
		}
	}
}

// countRefusal reports whether a quota refused a send.
func (q *quotas) countRefusal(err error) bool {
	exceeded := admin.Is(err, protocol.SystemBusy) && strings.Contains(err.Error(), "quorate quota set")
	if exceeded {
		q.refused()
	}
	return exceeded
}

func (q *quotas) read(addr string) (map[string]limits, error) {
	list, err := q.admin.Quotas(q.Context(), addr)
	found := map[string]limits{}
	for _, quota := range list.Quotas {
		found[quota.Resource] = limits{quota.SendRate, quota.SendBytes, quota.ReceiveRate, quota.StoredBytes}
	}
	return found, err
}

// checkMaster returns the master's quotas, or nil if there is no master.
func (q *quotas) checkMaster() map[string]limits {
	addr, _ := q.provenMaster()
	if addr == "" {
		return nil
	}
	found, err := q.read(addr)
	if err != nil {
		return nil
	}
	for resource, s := range q.table {
		if !s.allows(found[resource]) {
			q.violate(quotaRule, "%s has %+v for %s, not one of %+v", addr, found[resource], resource, s.possible())
		}
	}
	return found
}

// checkMembers also settles the unknown outcomes for good.
func (q *quotas) checkMembers() {
	var want map[string]limits
	differs := "no master"
	if !poll(recoveryTime, func() bool {
		q.findMaster()
		want = q.checkMaster()
		return q.failed() || want != nil && !slices.ContainsFunc(q.members, func(n *cluster.Node) bool {
			found, err := q.read(n.Addr())
			differs = fmt.Sprintf("%s has %+v (%s), and its master %+v", n, found, result(err), want)
			return err != nil || !maps.Equal(found, want)
		})
	}) {
		q.violate(quotaRule, "%s", differs)
	}
	for resource, s := range q.table {
		s.confirm(want[resource])
	}
}

package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/broker/internal/state/changelog"
	"github.com/quorate/quorate/ha"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// guardCopies keeps replicas from copying the tables of a broker that has not led since its start. After a disk replacement, such a
// broker listens at the master's address before they notice.
func (b *Broker) guardCopies(routes [][]remoting.Route) [][]remoting.Route {
	if b.authority == nil {
		return routes
	}
	copied := []protocol.RequestCode{protocol.CodeGetAllConsumerOffset, protocol.CodeGetAllDelayOffset}
	for _, t := range b.copiedTables() {
		copied = append(copied, t.Request.Code())
	}
	check := func(cmd *protocol.Command) error {
		if _, copying := cmd.Ext.Lookup(changelog.ExtCopy); copying && b.role.Replica() && b.authority.State().Masterships == 0 {
			return protocol.Errorf(protocol.ServiceNotAvailable, "this broker is not the master")
		}
		return nil
	}
	for _, table := range routes {
		for i, r := range table {
			if slices.Contains(copied, r.Code) {
				table[i] = r.Guarded(check)
			}
		}
	}
	return routes
}

// tables brings topics and groups that an operator changes at a master to whoever the Controllers could elect next.
type tables struct{ *Broker }

// tellMax bounds how long a change waits for replicas, tellPause is between two attempts.
const (
	tellMax   = 2 * time.Second
	tellPause = 50 * time.Millisecond
)

// Tell waits until every member of the sync-state set has what the tables say now: any of them may be the next master, and so may
// whoever is about to enter. It fails at a replica, and does nothing without leases, where replicas copy the tables
// every few seconds. One that has just entered the set may not be known by its address yet, nor know its master: it is told
// again.
func (b tables) Tell(ctx context.Context) error { return b.tell(ctx, protocol.SyncTablesRequest{}) }

// tellOffsets is Tell including consumer offsets.
func (b tables) tellOffsets(ctx context.Context) error {
	return b.tell(ctx, protocol.SyncTablesRequest{Progress: new(true)})
}

func (b tables) leased() bool {
	if b.authority == nil {
		return false
	}
	s := b.authority.State()
	return s.Leases && !s.Unfenced
}

// atReplica reports whether a change would stay at this broker until it is elected.
func (b tables) atReplica() bool {
	return b.leased() && !b.authority.Leads() && !b.authority.JustDeposed()
}

// tell also waits until the replicas' logs have reached each topic deletion. Before that, they copy neither the deletion nor a
// new topic of the same name.
func (b tables) tell(ctx context.Context, req protocol.SyncTablesRequest) error {
	if !b.leased() {
		return nil
	}
	if b.atReplica() {
		return protocol.Errorf(protocol.SystemError, "change not replicated: this broker is not the master, so only it has the change; repeat it at the master")
	}
	req.Deletions = new(true)
	ctx, cancel := context.WithTimeout(ctx, tellMax)
	defer cancel()
	for {
		failed := b.tellAll(ctx, req)
		if failed == nil {
			return nil
		}
		if !b.authority.Leads() {
			return protocol.Errorf(protocol.SystemError, "change not replicated: this broker is no longer the master; retry at the new master")
		}
		select {
		case <-time.After(tellPause):
		case <-ctx.Done():
			return protocol.Errorf(protocol.SystemError,
				"change applied on the master but not replicated, so a failover may lose it: %v; retry once the replica is back or has left the SyncStateSet", failed)
		}
	}
}

// tellAll tells the members that the set has now.
func (b tables) tellAll(ctx context.Context, req protocol.SyncTablesRequest) error {
	provisional := b.authority.Provisional() // first, so that a replica which ends this state is in the set below
	v, self, set := b.authority.View(), b.authority.ID(), b.authority.Awaited()
	if !set.Has(self) { // the set ends with the term
		return errors.New("this broker is no longer the master")
	}
	if provisional {
		return errors.New("no replica has joined this master since its election")
	}
	req.MasterEpoch = int32(v.Epoch)
	others := b.role.Others(ctx)
	answers := make(chan error, set.Size())
	for _, id := range set.IDs() {
		go func() {
			if id == self {
				answers <- nil
				return
			}
			answers <- b.tellOne(ctx, id, others[int64(id)], &req)
		}()
	}
	var failed error
	for range set.Size() {
		failed = errors.Join(failed, <-answers)
	}
	return failed
}

// introduce gives a replica everything before it enters the set. Progress of consumers falls by no more than a period from then on.
func (b tables) introduce(ctx context.Context, id ha.BrokerID, addr string, epoch ha.MasterEpoch) error {
	// A deletion without a record may lie beyond the confirmed offset, which may be waiting for this replica.
	confirmed := b.topics.LastDeletion() <= b.store.Confirmed().Load()
	return b.tellOne(ctx, id, addr, &protocol.SyncTablesRequest{MasterEpoch: int32(epoch), Progress: new(true), Deletions: &confirmed})
}

func (b tables) tellOne(ctx context.Context, id ha.BrokerID, addr string, req *protocol.SyncTablesRequest) error {
	if addr == "" {
		return fmt.Errorf("broker %d of the SyncStateSet is not registered with any NameServer", id)
	}
	if _, err := remoting.InvokeTyped(ctx, b.outgoing, addr, req, nil, nil); err != nil {
		return fmt.Errorf("broker %d at %s: %w", id, addr, err)
	}
	return nil
}

// syncTables is QUORATE_SYNC_TABLES.
func (b *Broker) syncTables(ctx context.Context, c remoting.Call[protocol.SyncTablesRequest]) (*remoting.Reply, error) {
	if err := b.followsEpoch(c.Header.MasterEpoch); err != nil {
		return nil, err
	}
	take := b.metadata.Topics
	if c.Header.Progress != nil && *c.Header.Progress {
		take = func(ctx context.Context) error {
			// Retention may be unable to free a full disk until this replica is in the SyncStateSet and confirms the log.
			return b.store.WithReserve(func() error { return b.copyAll(ctx) })
		}
	}
	if err := take(ctx); err != nil {
		return nil, protocol.Errorf(protocol.SystemError, "cannot sync metadata from the master: %v", err)
	}
	if c.Header.Deletions != nil && *c.Header.Deletions && b.topics.Behind() {
		return nil, protocol.Errorf(protocol.SystemError, "the replica's log has not reached the topic deletion yet")
	}
	// Checked again: after a fence, the successor may be running without this change.
	if err := b.followsEpoch(c.Header.MasterEpoch); err != nil {
		return nil, err
	}
	return &remoting.Reply{}, nil
}

// followsEpoch fails unless this broker is a replica of that epoch's master and has not fenced it.
func (b *Broker) followsEpoch(epoch int32) error {
	if v := b.authority.View(); v.Epoch != ha.MasterEpoch(epoch) || v.Master == 0 || v.Master == b.authority.ID() {
		return protocol.Errorf(protocol.SystemError, "this broker is at epoch %d, whose master is broker %d", v.Epoch, v.Master)
	}
	return nil
}

// dropDeletedOffsets completes deletions that a crash interrupted: left-over offsets would skip messages once the name is
// used again.
func (b *Broker) dropDeletedOffsets() error {
	s, queues := b.topics.Snapshot(), sync.OnceValue(b.store.Topics)
	var deleted []string
	for name := range s.Deleted {
		if s.Topics[name] == nil && len(queues()[name]) == 0 && !b.lmqInUse(name) {
			deleted = append(deleted, name)
		}
	}
	b.offsets.RemoveTopics(deleted)
	groups := b.groups.Snapshot()
	for name, d := range groups.Deleted {
		if d.Offsets && groups.Groups[name] == nil && len(b.offsets.Topics(name)) > 0 {
			b.offsets.RemoveGroup(name)
		}
	}
	return b.offsets.Persist()
}

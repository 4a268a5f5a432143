package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/protocol"
)

// electionWait is how long a step of a cut-over or promotion waits for a master.
const electionWait = time.Minute

// group is a replica group on one side.
type group struct {
	Cluster

	name   string
	side   string   // for errors
	routes []string // the topics whose routes name it; none: the cluster's list does
	data   atomic.Pointer[protocol.BrokerData]
}

// locate looks up the master.
func (g *group) locate(ctx context.Context) error {
	groups, err := g.replicaGroups(ctx, g.routes)
	if err != nil {
		return fmt.Errorf("%s: %w", g.side, err)
	}
	data := groups[g.name]
	if admin.Master(data) == "" {
		return fmt.Errorf("the %s has no registered master", g.side)
	}
	g.data.Store(&data)
	return nil
}

// master requires a successful locate.
func (g *group) master() string { return admin.Master(*g.data.Load()) }

func (g *group) status(ctx context.Context, recount bool) (s protocol.MirrorStatus, err error) {
	err = g.call(ctx, g.master(), &protocol.MirrorStatusRequest{Recount: &recount}, nil, nil, &s)
	return s, notQuorate(err, g.side)
}

func (g *group) change(ctx context.Context, req protocol.ChangeMirrorRequest, before *protocol.MirrorCutover) (s protocol.MirrorStatus, err error) {
	var body []byte
	if before != nil {
		if body, err = fastjson.Marshal(before); err != nil {
			return s, err
		}
	}
	err = g.call(ctx, g.master(), &req, body, nil, &s)
	return s, notQuorate(err, g.side)
}

// promote waits for as long as the group reports that it is at work.
func (g *group) promote(ctx context.Context, rewind time.Duration) (s protocol.MirrorStatus, err error) {
	for deadline := time.Now().Add(electionWait); ; {
		if err = g.locate(ctx); err == nil {
			s, err = g.change(ctx, protocol.ChangeMirrorRequest{Action: protocol.MirrorPromote, RewindMillis: rewind.Milliseconds()}, nil)
		}
		if errors.Is(err, context.DeadlineExceeded) {
			if s, err := g.status(ctx, false); err == nil && s.State == protocol.MirrorPromoting {
				deadline = time.Now().Add(electionWait)
			}
		}
		if err == nil || permanent(err) || time.Now().After(deadline) || !lifecycle.Sleep(ctx, roundPeriod) {
			return s, err
		}
	}
}

// GroupStatus is the state of one replica group of a target.
type GroupStatus struct {
	BrokerName string
	protocol.MirrorStatus
}

// eachTarget returns the results of the replica groups for which fn succeeds, and the errors of the others.
func eachTarget(ctx context.Context, to Cluster, broker string, fn func(*group) (protocol.MirrorStatus, error)) (all []GroupStatus, failed error) {
	groups, err := to.replicaGroups(ctx, nil)
	if err != nil {
		return nil, err
	}
	names := slices.Sorted(maps.Keys(groups))
	if _, found := groups[broker]; found {
		names = []string{broker}
	} else if broker != "" || len(names) == 0 {
		return nil, fmt.Errorf("replica group %s %w %s", broker, admin.ErrNotFound, listed(names))
	}
	for _, name := range names {
		if s, err := fn(&group{Cluster: to, name: name, side: "target"}); err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", name, err))
		} else {
			all = append(all, GroupStatus{name, s})
		}
	}
	return all, failed
}

// Status returns the state of one replica group, or of all if broker is empty. After an error, it has the groups that responded.
func Status(ctx context.Context, to Cluster, broker string) ([]GroupStatus, error) {
	return eachTarget(ctx, to, broker, func(g *group) (protocol.MirrorStatus, error) {
		if err := g.locate(ctx); err != nil {
			return protocol.MirrorStatus{}, err
		}
		return g.status(ctx, true)
	})
}

// Promote makes mirrors accept sends, without their source. Consumer offsets go back to rewind before the last round. It can be repeated.
func Promote(ctx context.Context, to Cluster, broker string, rewind time.Duration) ([]GroupStatus, error) {
	return eachTarget(ctx, to, broker, func(g *group) (protocol.MirrorStatus, error) { return g.promote(ctx, rewind) })
}

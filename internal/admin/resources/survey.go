package resources

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/admin/settingschange"
	"github.com/quorate/quorate/internal/cluster/inventory"
	"github.com/quorate/quorate/internal/cluster/operation"
	"github.com/quorate/quorate/internal/protocol"
)

// mastersAtOnce bounds the replica groups that are read or changed concurrently.
const mastersAtOnce = 8

type master struct{ name, addr string }

// survey is the replica groups of one cluster, with what reading them has shown.
type survey struct {
	settingschange.Cluster

	site inventory.Cluster
	// brokers has the names of all replica groups, including the stopped ones.
	brokers []string
	masters []master
	// ownShareOnly means that the caller is a team, which cannot read the users and settings.
	ownShareOnly bool

	mu sync.Mutex
	// missed has the reason for each replica group that cannot be read or changed. It gets no further request.
	missed map[string]error
	static map[string]bool
}

func newSurvey(ctx context.Context, c settingschange.Cluster) (*survey, error) {
	s := &survey{Cluster: c, site: inventory.Cluster{RPC: c.RPC, NameServers: c.Admin.NameServers()}, missed: map[string]error{}, static: map[string]bool{}}
	groups, err := inventory.Read(ctx, s.site)
	if err != nil {
		return nil, err
	}
	var clusters []string
	for _, g := range groups {
		clusters = append(clusters, g.Cluster)
	}
	if s.Name, err = c.Choose(clusters); err != nil {
		return nil, err
	}
	for _, g := range groups.Sorted() {
		if g.Cluster != s.Name {
			continue
		}
		switch s.brokers = append(s.brokers, g.BrokerName); g.State() {
		case inventory.Down:
			s.missed[g.BrokerName] = fmt.Errorf("it is down; if it is permanently lost, run quorate cluster forget %s", g.BrokerName)
		case inventory.NoMaster:
			s.missed[g.BrokerName] = errors.New("it has no master")
		default:
			s.masters = append(s.masters, master{g.BrokerName, g.Master()})
		}
	}
	return s, nil
}

// noteOwnShare precedes a listing of all resources. A failure leaves the denials to the requests that follow.
func (s *survey) noteOwnShare(ctx context.Context) {
	if len(s.masters) == 0 {
		return
	}
	if id, err := s.Admin.WhoAmI(ctx, s.masters[0].addr); err == nil && id.OwnShareOnly {
		s.ownShareOnly = true
		operation.Warnf(ctx, "without Get on the cluster, only the topics, consumer groups and quotas of user %s are listed", id.Username)
	}
}

func (s *survey) isBroker(name string) bool { return slices.Contains(s.brokers, name) }

// reachable returns the masters that have not failed.
func (s *survey) reachable() []master {
	return slices.DeleteFunc(slices.Clone(s.masters), func(m master) bool { return s.missed[m.name] != nil })
}

// each calls fn concurrently for the reachable masters, and records its failures.
func (s *survey) each(fn func(master) error) {
	var running errgroup.Group
	running.SetLimit(mastersAtOnce)
	for _, m := range s.reachable() {
		running.Go(func() error {
			if err := fn(m); err != nil {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.missed[m.name] = err
			}
			return nil
		})
	}
	_ = running.Wait() // no function returns an error
}

// incomplete names the replica groups that were missed, or returns nil.
func (s *survey) incomplete() (err error) {
	for _, name := range slices.Sorted(maps.Keys(s.missed)) {
		err = errors.Join(err, fmt.Errorf("missed replica group %s: %w", name, s.missed[name]))
	}
	return err
}

// readAll returns the resources of one kind by replica group. It fails if a master denies the request or, unless optional is set,
// does not know that kind.
func (k kind[T]) readAll(ctx context.Context, s *survey, optional bool) (map[string]map[string]T, error) {
	stored := map[string]map[string]T{}
	if optional && k.ofCluster && s.ownShareOnly {
		return stored, nil
	}
	var refused error
	s.each(func(m master) error {
		table, err := k.read(ctx, s, m)
		s.mu.Lock()
		defer s.mu.Unlock()
		switch {
		case optional && admin.Is(err, protocol.RequestCodeNotSupported):
			err = nil
		case optional && errors.Is(err, errNoUsers):
			operation.Warnf(ctx, "the users of %s are left out: %v", m.name, err)
			err = nil
		case admin.Is(err, protocol.NoPermission, protocol.RequestCodeNotSupported), errors.Is(err, errNoUsers):
			refused = fmt.Errorf("cannot read the %s of %s: %w", k.section, m.name, err)
		case err == nil:
			stored[m.name] = table
		}
		return err
	})
	return stored, errors.Join(refused, ctx.Err())
}

// where returns the replica groups for a Resource.
func (s *survey) where(brokers []string) []string {
	if len(brokers) == len(s.brokers) {
		return []string{}
	}
	return brokers
}

func (s *survey) unknownBroker(name string) error {
	return fmt.Errorf("cluster %s has no replica group %.64q; it has %s", s.Name, name, strings.Join(s.brokers, ", "))
}

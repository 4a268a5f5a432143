package mirror

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/inventory"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/protocol"
)

// session is what the copiers of one command share. Safe for concurrent use.
type session struct {
	firstCopy

	// gaps has the problems of replica groups that cannot store their own, as lists of strings. All other groups store them instead.
	// The key is a broker name, or "" for the comparison of both sides.
	gaps sync.Map
}

func (cfg *Config) newSession() *session {
	return &session{firstCopy: firstCopy{report: cfg.Progress, groups: map[string][2]int64{}}}
}

func (s *session) problems() (all []string) {
	for _, value := range s.gaps.Range {
		if list, ok := value.([]string); ok {
			all = append(all, list...)
		}
	}
	return all
}

// Run copies until ctx ends or every replica group is promoted. It fails only if it cannot start.
func Run(ctx context.Context, cfg Config) error {
	shared := cfg.newSession()
	s, err := cfg.discover(ctx, shared)
	if err == nil {
		err = cfg.start(ctx, shared, s.paired())
	}
	if err == nil {
		cfg.follow(ctx, shared, s)
	} else if errors.Is(ctx.Err(), context.Canceled) { // a stop during the start is no failure
		err = nil
	}
	return err
}

// discover reads both sides, and records where they differ.
func (cfg *Config) discover(ctx context.Context, shared *session) (sides, error) {
	s, err := cfg.sides(ctx)
	if err == nil {
		missing, spare := cfg.oneSided(ctx, s)
		shared.gaps.Store("", append(missing, spare...))
	}
	return s, err
}

// start returns once a replica group is ready to be copied. The others are left to their copiers.
func (cfg *Config) start(ctx context.Context, shared *session, names []string) error {
	if len(names) == 0 {
		return errors.New(strings.Join(shared.problems(), "\n"))
	}
	for last := ""; ; {
		var copiers []*copier
		for _, name := range names {
			copiers = append(copiers, newCopier(cfg, name, shared))
		}
		final, err := attempt(ctx, copiers)
		if final || !lifecycle.Sleep(ctx, roundPeriod) {
			return err
		}
		if err.Error() != last {
			cfg.Logger.Warn("request failed; retrying", "error", err)
			last = err.Error()
		}
	}
}

// attempt checks the replica groups, and then makes each a mirror. Until the target has a mirror, one refusal ends the start, because
// the command may name the wrong clusters.
func attempt(ctx context.Context, copiers []*copier) (final bool, _ error) {
	begun := slices.ContainsFunc(copiers, func(c *copier) bool {
		if c.to.locate(ctx) != nil {
			return false
		}
		status, err := c.to.status(ctx, false)
		return err == nil && following(status)
	})
	errs := make([]error, len(copiers))
	for _, step := range []func(*copier, context.Context) error{(*copier).check, (*copier).begin} {
		for i, c := range copiers {
			if errs[i] != nil {
				continue
			}
			if errs[i] = c.named(step(c, ctx)); permanent(errs[i]) && !begun {
				return true, errs[i]
			}
		}
	}
	if slices.Contains(errs, nil) {
		return true, nil
	}
	return !slices.ContainsFunc(errs, func(err error) bool { return !permanent(err) }), errors.Join(errs...)
}

// follow runs a copier for each replica group of both sides, including those that appear later.
func (cfg *Config) follow(ctx context.Context, shared *session, s sides) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	running, promoted, ended := map[string]bool{}, map[string]bool{}, make(chan string)
	for {
		for _, name := range s.paired() {
			if running[name] || promoted[name] && !cfg.To.target(s.targets[name]).emptied(ctx) {
				continue
			}
			running[name] = true
			wg.Go(func() {
				newCopier(cfg, name, shared).run(ctx)
				select {
				case ended <- name:
				case <-ctx.Done():
				}
			})
		}
		select {
		case <-ctx.Done():
			return
		case name := <-ended:
			running[name], promoted[name] = false, true
			if !slices.ContainsFunc(s.targets.Sorted(), func(g inventory.Group) bool { return running[g.BrokerName] }) {
				return
			}
		case <-time.After(discoveryPeriod):
			if next, err := cfg.discover(ctx, shared); err == nil {
				s = next
			} else if ctx.Err() == nil {
				cfg.Logger.Warn("cannot check for new replica groups", "error", err)
			}
		}
	}
}

// emptied reports whether a promoted replica group has been restarted with empty stores.
func (g *group) emptied(ctx context.Context) bool {
	status, err := g.probe(ctx, false)
	return err == nil && status.State != protocol.MirrorPromoting && status.State != protocol.MirrorPromoted
}

// firstCopy sums the progress of all replica groups.
type firstCopy struct {
	report func(done, total int64)

	mu     sync.Mutex
	groups map[string][2]int64
}

func (f *firstCopy) set(group string, done, total int64) {
	if f.report == nil {
		return
	}
	f.mu.Lock()
	f.groups[group], done, total = [2]int64{done, total}, 0, 0
	for _, g := range f.groups {
		done, total = done+g[0], total+g[1]
	}
	f.mu.Unlock()
	if done < total {
		f.report(done, total)
	}
}

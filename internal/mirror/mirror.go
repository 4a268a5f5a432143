// Package mirror copies a RocketMQ or Quorate cluster into a Quorate cluster over the client protocol, and keeps the offsets. It has no
// state of its own: the ends of the target's queues are its cursor. See docs/adr/0038-mirror.md.
package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

const (
	// roundPeriod is how often the source's metadata, consumer offsets and queue ends are read.
	roundPeriod = time.Second
	// requestTimeout bounds one request, apart from its long poll.
	requestTimeout = 10 * time.Second
	// discoveryPeriod is how often Run looks for new replica groups.
	discoveryPeriod = 5 * time.Second
)

// Cluster is one side of a mirror.
type Cluster struct {
	rpc   *remoting.Client
	admin *admin.Client
}

// NewCluster uses rpc for its connections and does not close it.
func NewCluster(rpc *remoting.Client, nameServers []string) Cluster {
	return Cluster{rpc, admin.New(rpc, nameServers)}
}

// call decodes the response's header and JSON body into those of header and body that are not nil.
func (c Cluster) call(ctx context.Context, addr string, req protocol.Request, send []byte, header, body any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	response, err := remoting.InvokeTyped(ctx, c.rpc, addr, req, send, header)
	if err == nil && body != nil && len(response) > 0 {
		err = fastjson.Unmarshal(response, body)
	}
	return requestError(err, req, addr)
}

type failedRequestError struct {
	text string
	err  error
}

func (e *failedRequestError) Error() string { return e.text }

func (e *failedRequestError) Unwrap() error { return e.err }

func requestError(err error, req protocol.Request, addr string) error {
	if err == nil {
		return nil
	}
	cause := err.Error()
	if refusal, ok := errors.AsType[*protocol.Error](err); ok && refusal.Remark != "" {
		cause = strings.TrimSpace(refusal.Remark)
	}
	return &failedRequestError{fmt.Sprintf("%s (%s at %s)", cause, req.Code(), addr), err}
}

// refusedError is a failure that waiting does not resolve.
type refusedError struct{ error }

func (e refusedError) Unwrap() error { return e.error }

func refusef(format string, args ...any) error { return refusedError{fmt.Errorf(format, args...)} }

// SourceError is a failure of one of the first requests to the source, which has an address and credentials of its own.
type SourceError struct{ Err error }

func (e SourceError) Error() string { return "source: " + e.Err.Error() }

func (e SourceError) Unwrap() error { return e.Err }

// notQuorate explains the response to a request that only a mirror's target serves.
func notQuorate(err error, side string) error {
	if admin.Is(err, protocol.RequestCodeNotSupported) {
		return fmt.Errorf("the %s does not run a Quorate release with mirrors; check that --from and --to are not swapped: %w", side, err)
	}
	return err
}

func permanent(err error) bool {
	_, refused := errors.AsType[refusedError](err)
	return refused || admin.Is(err, protocol.NoPermission, protocol.IllegalOperation, protocol.RequestCodeNotSupported, protocol.InvalidParameter)
}

// replicaGroups returns the registered replica groups by name. With topics, it reads their routes, which a proxy serves too.
func (c Cluster) replicaGroups(ctx context.Context, topics []string) (map[string]protocol.BrokerData, error) {
	if len(topics) == 0 {
		info, err := c.admin.Cluster(ctx)
		if admin.Is(err, protocol.RequestCodeNotSupported) {
			err = fmt.Errorf("this is not a NameServer; give a NameServer's address, or run the mirror with --topics if the source is a proxy: %w", err)
		}
		return info.BrokerAddrTable, err
	}
	groups := map[string]protocol.BrokerData{}
	for _, topic := range topics {
		route, err := c.admin.Route(ctx, topic)
		if err != nil {
			return nil, err
		}
		for _, b := range route.BrokerDatas {
			groups[b.BrokerName] = b
		}
	}
	return groups, nil
}

// Config describes a mirror.
type Config struct {
	From, To Cluster
	Broker   string // one replica group; empty: all
	// Topics and Groups are for a source that does not list its metadata. Pending messages are then not copied.
	Topics, Groups []string
	Logger         *slog.Logger
	// Progress, if set, follows the first copy. It is called concurrently.
	Progress func(done, total int64)
}

// selected returns the names of the source's replica groups that are mirrored.
func (cfg *Config) selected(ctx context.Context) ([]string, error) {
	sources, err := cfg.From.replicaGroups(ctx, cfg.Topics)
	if err != nil {
		return nil, SourceError{err}
	}
	if _, found := sources[cfg.Broker]; found {
		return []string{cfg.Broker}, nil
	}
	names := slices.Sorted(maps.Keys(sources))
	if cfg.Broker != "" || len(names) == 0 {
		return nil, fmt.Errorf("the source's NameServers list no replica group %s", strings.TrimSpace(cfg.Broker+" "+listed(names)))
	}
	return names, nil
}

func listed(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return "(they list " + strings.Join(names, ", ") + ")"
}

// copiers returns one for each selected replica group, if the target has them all.
func (cfg *Config) copiers(ctx context.Context) ([]*copier, error) {
	names, err := cfg.selected(ctx)
	if err != nil {
		return nil, err
	}
	targets, err := cfg.To.replicaGroups(ctx, nil)
	if err != nil {
		return nil, fmt.Errorf("target: %w", err)
	}
	var all []*copier
	progress := &firstCopy{report: cfg.Progress, groups: map[string][2]int64{}}
	for _, name := range names {
		if _, found := targets[name]; !found {
			return nil, fmt.Errorf("the target has no replica group %s; start one with brokerName=%[1]s, or select another with -b", name)
		}
		all = append(all, newCopier(cfg, name, progress))
	}
	return all, nil
}

// Run copies until ctx ends or every replica group is promoted. It changes nothing before it has checked them all.
func Run(ctx context.Context, cfg Config) error {
	copiers, err := cfg.start(ctx)
	if err == nil {
		cfg.follow(ctx, copiers)
	} else if errors.Is(ctx.Err(), context.Canceled) { // a stop during the start is no failure
		err = nil
	}
	return err
}

// start checks every replica group, and then makes each a mirror.
func (cfg *Config) start(ctx context.Context) ([]*copier, error) {
	copiers, err := cfg.copiers(ctx)
	if err != nil {
		return nil, err
	}
	for _, step := range []func(*copier, context.Context) error{(*copier).check, (*copier).begin} {
		for _, c := range copiers {
			if err := c.persist(ctx, 0, func() error { return step(c, ctx) }); err != nil {
				return nil, err
			}
		}
	}
	return copiers, nil
}

// follow runs the copiers, and those of replica groups that appear later.
func (cfg *Config) follow(ctx context.Context, copiers []*copier) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	running, ended := map[string]bool{}, make(chan struct{})
	for open := 0; ; {
		for _, c := range copiers {
			if !running[c.name] {
				running[c.name], open = true, open+1
				wg.Go(func() {
					c.run(ctx)
					select {
					case ended <- struct{}{}:
					case <-ctx.Done():
					}
				})
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-ended:
			if open--; open == 0 {
				return
			}
		case <-time.After(discoveryPeriod):
			var err error
			if copiers, err = cfg.copiers(ctx); err != nil && ctx.Err() == nil {
				cfg.Logger.Warn("cannot check for new replica groups", "error", err)
			}
		}
	}
}

// persist repeats step after failures that may pass, such as an election, for at most patience unless that is 0.
func (c *copier) persist(ctx context.Context, patience time.Duration, step func() error) error {
	for began, last := time.Now(), ""; ; {
		err := c.locate(ctx)
		if err == nil {
			err = step()
		}
		if err == nil {
			return nil
		}
		if permanent(err) || patience > 0 && time.Since(began) > patience || !lifecycle.Sleep(ctx, roundPeriod) {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		if err.Error() != last {
			c.logger.Warn("request failed; retrying", "error", err)
			last = err.Error()
		}
	}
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

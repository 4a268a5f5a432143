// Package views implements the console's operations on top of admin. Its input and result types are the one source of the API's
// schema: the OpenAPI description and the TypeScript types are generated from them.
package views

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/console/cache"
	"github.com/quorate/quorate/internal/remoting"
)

// ErrInvalid marks an error in the caller's input.
var ErrInvalid = errors.New("invalid request")

const (
	// refresh is the interval at which pages poll. Reusing results for as long makes the load independent of the number of viewers.
	refresh = 2 * time.Second
	// requestsMax bounds the concurrent requests of one fan-out.
	requestsMax = 32
)

var (
	live = cache.Lifetime{Min: refresh}
	// costly is for results whose cost grows with the number of topics or groups.
	costly = cache.Lifetime{Min: refresh, Max: 15 * time.Second}
)

// Options holds the facts that a cluster does not report.
type Options struct {
	Proxies []string
	// DescribeKey documents a configuration key of a broker, namesrv or controller. It may be nil.
	DescribeKey func(kind, key string) (defaultValue, meaning string, known bool)
}

// Memory holds cached results and chart history. Only views with equal rights may share one.
type Memory struct {
	cache.Cache

	roster      roster
	replicated  replicatedEnds
	traffic     history[totals]
	groupLag    history[map[string]int64]
	replication history[map[string]int64]
}

// View is a cluster as one identity sees it. Safe for concurrent use.
type View struct {
	admin   *admin.Client
	rpc     *remoting.Client // that of admin
	memory  *Memory
	options Options
}

// None is the input of an operation that has none.
type None struct{}

// Done is the result of an action that returns no data.
type Done struct{}

// NewView returns a view that sends its requests through rpc.
func NewView(rpc *remoting.Client, nameServers []string, memory *Memory, options Options) *View {
	return &View{admin: admin.New(rpc, nameServers).OwnShare(), rpc: rpc, memory: memory, options: options}
}

// Sample adds a point to the charts. It waits for its requests, so that its duration is its cost. It also fails if a broker did.
func (v *View) Sample(ctx context.Context) error {
	ctx = cache.Patient(ctx)
	_, topologyErr := v.topology(ctx)
	p, progressErr := v.progress(ctx)
	return errors.Join(p.first, topologyErr, progressErr)
}

func (v *View) cached[V any](ctx context.Context, life cache.Lifetime, key string, fn func(context.Context) (V, error)) (V, error) {
	return v.memory.Get(ctx, key, life, fn)
}

// keyOf builds an unambiguous cache key from values without pointers.
func keyOf(parts ...any) string { return fmt.Sprintf("%#v", parts) }

func invalidf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

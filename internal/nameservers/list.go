package nameservers

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
)

// errDelisted ends the context that Each gave to an address which has left the list.
var errDelisted = errors.New("the NameServer is no longer listed")

// List holds the NameServers of a server. Only discovery changes it. Safe for concurrent use.
type List struct {
	current atomic.Pointer[listing]
	finder  *finder       // nil: the list is fixed
	tried   chan struct{} // closed after the finder's first attempt
}

// listing is one immutable state of a List.
type listing struct {
	addrs    []string
	replaced chan struct{}
}

// Fixed returns a list that never changes.
func Fixed(addrs []string) *List {
	l := &List{tried: make(chan struct{})}
	l.set(addrs)
	return l
}

// Addrs returns the present addresses, which the caller must not change. It is empty until discovery first succeeds.
func (l *List) Addrs() []string { return l.current.Load().addrs }

// Await is Addrs after the first attempt at discovery, or once ctx has ended. It is for checks that take an empty list for an outage.
func (l *List) Await(ctx context.Context) []string {
	if l.finder != nil {
		select {
		case <-l.tried:
		case <-ctx.Done():
		}
	}
	return l.Addrs()
}

// Configured reports whether the server has NameServers or is looking for them.
func (l *List) Configured() bool { return l.finder != nil || len(l.Addrs()) > 0 }

// set replaces the addresses, without repeats. Calls must not overlap.
func (l *List) set(addrs []string) {
	next := &listing{replaced: make(chan struct{})}
	for _, addr := range addrs {
		if !slices.Contains(next.addrs, addr) {
			next.addrs = append(next.addrs, addr)
		}
	}
	if old := l.current.Swap(next); old != nil {
		close(old.replaced)
	}
}

// Each runs serve in a goroutine for each address, until the address leaves the list or ctx ends. Calls for one address never
// overlap. Each returns after ctx has ended and all calls have returned.
func (l *List) Each(ctx context.Context, serve func(ctx context.Context, addr string)) {
	type call struct {
		stop context.CancelCauseFunc
		done chan struct{}
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	calls := map[string]call{}
	for {
		now := l.current.Load()
		for addr, c := range calls {
			if !slices.Contains(now.addrs, addr) {
				c.stop(errDelisted)
				<-c.done
				delete(calls, addr)
			}
		}
		for _, addr := range now.addrs {
			if _, running := calls[addr]; running {
				continue
			}
			listed, stop := context.WithCancelCause(ctx)
			done := make(chan struct{})
			calls[addr] = call{stop, done}
			wg.Go(func() {
				defer close(done)
				serve(listed, addr)
			})
		}
		select {
		case <-now.replaced:
		case <-ctx.Done():
			return
		}
	}
}

// Delisted reports whether a context of Each ended because its address left the list.
func Delisted(ctx context.Context) bool { return errors.Is(context.Cause(ctx), errDelisted) }

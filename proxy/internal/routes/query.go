package routes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/protocol"
)

const (
	// queryTimeout ends a query before a client's 3 s do: a Java client closes a connection on which a request timed out.
	queryTimeout = 2500 * time.Millisecond
	// hedgeDelay is how long one NameServer may take before the next is queried too.
	hedgeDelay = 200 * time.Millisecond
)

// Query sends a read-only request to one NameServer after another, and returns the first success or else a refusal.
func (w *Watcher) Query(ctx context.Context, cmd *protocol.Command) (*protocol.Command, error) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	type result struct {
		resp *protocol.Command
		err  error
	}
	addrs := w.preferred()
	results := make(chan result, len(addrs))
	var last result
	for started, done := 0, 0; done < len(addrs); {
		if started < len(addrs) {
			addr := addrs[started]
			started++
			wg.Go(func() {
				resp, err := w.invoker.Invoke(ctx, addr, cmd)
				results <- result{resp, err}
			})
		}
		select {
		case r := <-results:
			if r.err == nil && r.resp.Code == int32(protocol.Success) {
				return r.resp, nil
			}
			last = result{cmp.Or(last.resp, r.resp), r.err}
			done++
		case <-time.After(hedgeDelay):
			if last.resp != nil && started == len(addrs) {
				return last.resp, nil
			}
		}
	}
	if last.resp != nil {
		return last.resp, nil
	}
	return nil, fmt.Errorf("%w: %w", ErrNoNameServer, last.err)
}

// Update sends a request to every NameServer, since they do not replicate. It fails unless all of them accept it.
func (w *Watcher) Update(ctx context.Context, cmd *protocol.Command) (*protocol.Command, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	responses, errs := make([]*protocol.Command, len(w.views)), make([]error, len(w.views))
	var wg sync.WaitGroup
	for i, v := range w.views {
		wg.Go(func() { responses[i], errs[i] = w.invoker.Invoke(ctx, v.addr, cmd) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("the change may have reached only some NameServers; repeat it: %w", err)
	}
	refused := slices.IndexFunc(responses, func(r *protocol.Command) bool { return r.Code != int32(protocol.Success) })
	return responses[max(refused, 0)], nil
}

// preferred orders the NameServers: reachable ones first, and among them those that know most groups. One that has just
// restarted has partial routes.
func (w *Watcher) preferred() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	rank := func(v *view) int {
		if v.failing {
			return -1
		}
		return len(v.groups)
	}
	var addrs []string
	for _, v := range slices.SortedStableFunc(slices.Values(w.views), func(a, b *view) int { return rank(b) - rank(a) }) {
		addrs = append(addrs, v.addr)
	}
	return addrs
}

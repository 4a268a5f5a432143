package grpcapi

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/base/overload"
	"github.com/quorate/quorate/internal/proxy/forward"
)

const (
	// callsPerTurn is how many unfinished calls make a reader let them, and other connections, run first. A backlog then stays in its socket.
	// As goroutines it would delay each step of every call.
	callsPerTurn = 8
	// responseTime is what grpc-go gets to write the response of a call that has returned. It does not say when it has.
	responseTime = 50 * time.Millisecond
)

var errSwamped = errors.New("the proxy is overloaded, and this producer's sends arrive too late to be worth reading")

// sender is what a connection knows of its client's sends.
type sender struct {
	input overload.Backlog // the reader's

	mixed   atomic.Bool               // it also consumes or ends transactions, which closing or limiting it would harm
	limited atomic.Pointer[time.Time] // since when its calls may wait in the client, because of a streamLimiter
	swamped atomic.Bool               // no further send is admitted or read
	pending atomic.Int32              // SendMessage calls that run
	upload  atomic.Int64              // how long the last large request took to arrive

	mu    sync.Mutex
	load  overload.Sender
	clock overload.Clock
}

// noteInput is called with true when input arrives, and with false before the reader waits for more.
func (c *connection) noteInput(arrived bool) {
	c.requests.setReading(arrived)
	if arrived {
		c.sends.input.Read(time.Now())
	} else {
		c.sends.input.Empty()
	}
}

// pace runs on the reader before it continues with a backlog.
func (c *connection) pace() {
	if c.requests.expected.Load()+c.sends.pending.Load() > callsPerTurn {
		overload.Yield()
	}
}

// closeSwamped takes the place of a read. Closing is the only way to be rid of a backlog without reading it. It waits until the admitted
// sends have ended, which they do by their deadlines, and until their responses have left.
func (c *connection) closeSwamped() error {
	c.requests.setReading(false)
	for c.sends.pending.Load() > 0 && lifecycle.Sleep(c.ctx, responseTime/5) {
	}
	lifecycle.Sleep(c.ctx, responseTime)
	overload.Yield()
	return errSwamped
}

// started runs first on the call's goroutine. The time that its request then takes to arrive, or waits for memory, will not recur.
func (r *rpc) started() {
	if !r.arrived.IsZero() {
		r.turn = time.Since(r.arrived)
	}
}

// admitUpload is admit for a large send, before the upload that is most of its cost. It is expected to take as long as the
// last one, but for no longer than it has waited, so that a send without a wait is always tried.
func (s *Service) admitUpload(r *rpc, size int) error {
	r.admitted = true
	return s.judge(r, overload.Cost(size), func(from *sender, now time.Time) time.Duration {
		waited := now.Sub(r.arrived)
		return waited + min(time.Duration(from.upload.Load()), waited)
	})
}

// admit refuses a send that would miss its deadline because this process lacks CPU time. The forwarder refuses those that would miss it
// at their master.
func (s *Service) admit(r *rpc, first *pb.Message) error {
	born := first.GetSystemProperties().GetBornTimestamp()
	if r.admitted || born == nil {
		return nil
	}
	// The timestamp counts only as far as this proxy can have kept the send waiting. Its reader has waited for the CPU about as long as
	// its goroutine has, and its response will wait again.
	return s.judge(r, overload.CallCost, func(from *sender, now time.Time) time.Duration {
		kept := now.Sub(r.woke) + r.turn
		if since := from.limited.Load(); since != nil {
			kept = max(kept, now.Sub(*since))
		}
		return min(from.clock.Age(born.AsTime().UnixMilli(), now, s.deps.Shed.Shedding(now)), kept) + r.turn
	})
}

// judge calls waited under the sender's lock.
func (s *Service) judge(r *rpc, cost int64, waited func(from *sender, now time.Time) time.Duration) error {
	deadline, limited := r.Deadline()
	if !limited || r.woke.IsZero() {
		return nil
	}
	now, from := time.Now(), &r.conn.sends
	from.mu.Lock()
	defer from.mu.Unlock()
	if from.swamped.Load() {
		s.deps.Shed.Add(now)
		return forward.ErrOverloaded
	}
	switch s.late.Admit(&from.load, overload.Send{Cost: cost, Waited: waited(from, now), Timeout: deadline.Sub(r.arrived)}, now) {
	case overload.Admitted:
		s.late.Served(cost) // the forwarder counts it from here on
		return nil
	case overload.Swamped:
		if !from.mixed.Load() {
			from.swamped.Store(true)
			s.deps.Logger.Warn("closing a gRPC connection", "client", r.conn.source, "error", errSwamped)
		}
	case overload.Refused:
	}
	return forward.ErrOverloaded
}

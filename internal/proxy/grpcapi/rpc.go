package grpcapi

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/tap"
)

// rpc is the context of one call, with what the transport knows about it.
type rpc struct {
	context.Context

	conn          *connection
	header        metadata.MD
	arrived, woke time.Time     // of a send: when its header was read, and since when its socket had input
	turn          time.Duration // how long a send has waited for its goroutine
	admitted      bool          // before its upload
	expected      atomic.Bool   // counted by conn.requests
	request       requestReader
}

type rpcKey struct{}

// Value implements context.Context.
func (r *rpc) Value(key any) any {
	if _, ok := key.(rpcKey); ok {
		return r
	}
	return r.Context.Value(key)
}

// rpcOf returns nil for the context of background work.
func rpcOf(ctx context.Context) *rpc {
	r, _ := ctx.Value(rpcKey{}).(*rpc)
	return r
}

// beginRPC runs on the connection's reader, before the call has a goroutine.
func (s *Service) beginRPC(ctx context.Context, info *tap.Info) (context.Context, error) {
	p, _ := peer.FromContext(ctx) // the transport always sets it
	r := &rpc{Context: ctx, conn: p.AuthInfo.(*connection), header: info.Header}
	switch info.FullMethodName {
	case "/apache.rocketmq.v2.MessagingService/EndTransaction", "/apache.rocketmq.v2.MessagingService/QueryAssignment",
		"/apache.rocketmq.v2.MessagingService/ReceiveMessage":
		r.conn.sends.mixed.Store(true)
	case "/apache.rocketmq.v2.MessagingService/SendMessage":
		r.arrived, r.woke = time.Now(), r.conn.sends.input.Since()
		fallthrough
	case "/apache.rocketmq.v2.MessagingService/AckMessage":
		r.expected.Store(true)
		r.conn.requests.expected.Add(1)
	}
	return r, nil
}

// flush sends the request that the call has queued. Its first leaves with those of the calls that arrived with it.
func (r *rpc) flush(session flusher) {
	if !r.join(session) {
		runtime.Gosched() // lets the call's other entries share the write
		session.Flush()
	}
}

// withdraw keeps other calls from waiting for this one.
func (r *rpc) withdraw() { r.join(nil) }

func (r *rpc) join(session flusher) bool {
	if r == nil || !r.expected.Swap(false) {
		return false
	}
	r.conn.requests.expected.done()
	r.conn.requests.flush(session)
	return true
}

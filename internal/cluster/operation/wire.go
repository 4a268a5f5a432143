package operation

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// Actions of QUORATE_CLAIM.
const (
	ActionTake    = "take"
	ActionRenew   = "renew"
	ActionRecord  = "record"
	ActionRelease = "release" // keeps the record
	ActionFinish  = "finish"  // deletes it
)

const (
	// Field has an operation's id in the requests that are Fenced.
	Field = "quorateOperation"
	// Period is how long a claim lasts without a renewal.
	Period = 15 * time.Second
	// RecordsMax and RecordBytesMax keep a replica group's records far below the size of a frame.
	RecordsMax     = 128
	RecordBytesMax = 8 << 10

	subjectBytesMax = 255
	// responseGrace is how long an interrupted operation waits for the response to a request that it has sent.
	responseGrace = 3 * time.Second
)

// Fenced reports whether a master refuses such a request from an operation that has lost its claim.
func Fenced(code protocol.RequestCode) bool {
	return slices.Contains([]protocol.RequestCode{
		protocol.CodeQuorateChangeScaling, protocol.CodeUpdateAndCreateStaticTopic, protocol.CodeQuorateChangeMirror, protocol.CodeUpdateAndCreateSubscriptionGroup,
	}, code)
}

// Invoke is remoting.InvokeJSON, but accepts a response without a body. It adds Field to a change for a replica group that the operation
// of ctx has claimed. Once the operation has begun, an interrupt waits for the response.
func Invoke(ctx context.Context, invoker remoting.Invoker, addr string, req protocol.Request, send []byte, header, body any) error {
	r := runOf(ctx)
	if r != nil && r.begun.Load() && ctx.Err() == nil {
		var done func()
		ctx, done = r.outlast(ctx)
		defer done()
	}
	if r != nil && Fenced(req.Code()) && slices.ContainsFunc(r.claims, func(c *claim) bool { return c.covers(addr) }) {
		invoker = remoting.WithField(invoker, Field, r.record.ID)
	}
	if err := remoting.InvokeJSON(ctx, invoker, addr, req, send, header, body); !errors.Is(err, remoting.ErrNoBody) {
		return err
	}
	return nil
}

// outlast returns a context that ends responseGrace after the operation stops, and otherwise with ctx. A server may still carry out
// an abandoned request, which would then overwrite the changes of an undo or of the next command.
func (r *run) outlast(ctx context.Context) (_ context.Context, done func()) {
	longer, expire := context.WithoutCancel(ctx), func() {}
	if deadline, ok := ctx.Deadline(); ok {
		longer, expire = context.WithDeadline(longer, deadline)
	}
	longer, cancel := context.WithCancel(longer)
	unwatch := context.AfterFunc(ctx, func() {
		if r.stopped() != nil || errors.Is(ctx.Err(), context.DeadlineExceeded) { // longer has the same deadline
			lifecycle.Sleep(longer, responseGrace)
		}
		cancel()
	})
	return longer, func() { unwatch(); cancel(); expire() }
}

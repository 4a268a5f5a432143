package remoting

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/request"
	"github.com/quorate/quorate/protocol"
)

// onewayGrace is how long one-way requests may run after their connection has closed. It is enough to wait for a switchover or a
// slow disk, and it frees their admission slots if a broker is stuck.
const onewayGrace = 30 * time.Second

// oneway is the context of a connection's one-way requests. A client that commits a transaction and exits closes its connection
// right behind the request, which must still be carried out. Only the reader goroutine uses it.
type oneway struct {
	ctx    context.Context // nil until a request needs it
	cancel context.CancelCauseFunc
}

// handlerContext returns the context for the handler of cmd.
func (c *Conn) handlerContext(cmd *protocol.Command) context.Context {
	if !request.OutlivesClient(cmd) {
		return c.ctx
	}
	if c.oneway.ctx == nil {
		ctx, cancel := context.WithCancelCause(c.base)
		c.oneway = oneway{ctx: ctx, cancel: cancel}
	}
	return c.oneway.ctx
}

// expireOneway starts the grace period, once the reader has ended.
func (c *Conn) expireOneway() {
	switch {
	case c.oneway.ctx == nil:
	case c.handlers.Load() == 0:
		c.oneway.cancel(ErrClosed)
	default:
		timer := time.AfterFunc(onewayGrace, func() {
			if running := c.handlers.Load(); running > 0 && c.end.complaints.may(c.remote.Addr()) {
				c.end.logger.Warn("aborting unfinished requests of a closed connection", "remote", c.remote, "requests", running, "waited", onewayGrace)
			}
			c.oneway.cancel(ErrClosed)
		})
		context.AfterFunc(c.oneway.ctx, func() { timer.Stop() })
	}
}

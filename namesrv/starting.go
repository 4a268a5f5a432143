package namesrv

import (
	"context"

	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// lookup makes a route whose requests wait for Config.Starting. Requests that a broker needs in order to register must not use it.
func lookup[H any, P interface {
	*H
	protocol.Request
}](s *Server, class remoting.Class, fn func(context.Context, remoting.Call[H]) (*remoting.Reply, error)) remoting.Route {
	return remoting.Handle[H, P](class, func(ctx context.Context, c remoting.Call[H]) (*remoting.Reply, error) {
		if starting := s.settings.fixed.Starting; starting != nil {
			select {
			case <-starting:
			case <-ctx.Done():
				return nil, context.Cause(ctx)
			}
		}
		return fn(ctx, c)
	})
}

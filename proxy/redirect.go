package proxy

import (
	"context"
	"time"
)

// successorPoll is how often a stopping proxy checks that its successor is still ready.
const successorPoll = time.Second

// redirect precedes a shutdown. A remoting client's route names only this proxy, so its sends would fail until the next refresh. For
// Config.Redirect, the proxy therefore keeps serving, and its routes name another one.
func (s *Server) redirect(ctx context.Context) {
	if s.main == nil || s.cfg.AccessAddr != "" || s.cfg.GroupPorts != "" { // another proxy's address for clients is unknown then
		return
	}
	s.redirecting.Store(true)
	for deadline := time.Now().Add(s.cfg.Redirect); time.Now().Before(deadline) && s.hasClients(); time.Sleep(successorPoll) {
		addr := s.prober.Successor(ctx)
		if addr == "" {
			return
		}
		if s.successor.Swap(&addr) == nil {
			s.logger.Info("moving remoting clients to another proxy before the shutdown", "proxy", addr, "at_most", s.cfg.Redirect)
		}
	}
}

func (s *Server) hasClients() bool {
	for range s.peers.Range {
		return true
	}
	return false
}

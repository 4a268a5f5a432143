package proxy

import (
	"errors"
	"fmt"
	"log/slog"
	"net"

	"github.com/quorate/quorate/proxy/internal/messaging"
)

// envelopeBytes is room in a request for everything but the body of its one message.
const envelopeBytes = 1 << 20

// NewGRPC returns a proxy that serves only gRPC clients, on l. It starts nothing.
func NewGRPC(cfg Config, g GRPCConfig, l net.Listener, logger *slog.Logger) (*Server, error) {
	s, err := newServer(cfg, nil, logger)
	if err == nil {
		err = s.AddGRPC(g, l)
	}
	if err != nil {
		return nil, err
	}
	s.watcher.Idle = s.grpc.Idle
	return s, nil
}

// AddGRPC also serves RocketMQ 5's gRPC clients, on l. It may be called once, before Run.
func (s *Server) AddGRPC(g GRPCConfig, l net.Listener) error {
	if err := g.Validate(); err != nil {
		return fmt.Errorf("proxy configuration: %w", err)
	}
	if l == nil || s.grpc != nil {
		return errors.New("proxy configuration: the gRPC service needs exactly one listener")
	}
	g.RequestBytesMax = max(g.RequestBytesMax, g.BodyBytesMax+envelopeBytes)
	s.grpc = messaging.New(messaging.Config(g), messaging.Deps{
		Watcher: s.watcher, Forwarder: s.forwarder, Listener: l, TLS: s.cfg.TLS, Slots: s.cfg.Slots,
		ConnectionsMax: s.cfg.ConnectionsMax, Logger: s.logger,
	})
	return nil
}

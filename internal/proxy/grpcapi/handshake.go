package grpcapi

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"unique"

	"google.golang.org/grpc/credentials"

	"github.com/quorate/quorate/internal/base/overload"
	"github.com/quorate/quorate/internal/protocol/proxyheader"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/tlsgate"
)

// handshaker accepts TLS and plaintext on one port.
type handshaker struct {
	credentials.TransportCredentials
	mode   *remoting.TLSMode
	late   *overload.Queue
	logger *slog.Logger
}

// ServerHandshake selects the protocol by the first byte.
func (h handshaker) ServerHandshake(nc net.Conn) (_ net.Conn, _ credentials.AuthInfo, err error) {
	const tlsHandshake, remotingFrame = 0x16, 0
	c := nc.(*connection)
	first, err := c.readPreface()
	switch {
	case errors.Is(err, proxyheader.ErrMalformed):
	case err != nil: // such as a load balancer's TCP probe
		return nil, nil, err
	case first == tlsHandshake && h.mode == nil:
		err = errors.New("TLS is disabled; set tls.server.mode=permissive or turn TLS off in the client")
	case first == tlsHandshake:
		nc, err = h.startTLS(c)
	case first == remotingFrame:
		err = errors.New("this is the gRPC port; remoting clients must connect to a NameServer")
	case h.mode != nil && h.mode.Enforcing:
		err = errors.New("tls.server.mode=enforcing refuses plaintext; turn TLS on in the client")
	}
	if err != nil {
		h.logger.Warn("gRPC handshake failed", "client", c.source, "error", err)
		return nil, nil, err
	}
	c.address = unique.Make(address{c.source.Addr(), c.socket.Addr(), c.source != c.socket, first == tlsHandshake})
	return &streamLimiter{nc, &c.sends, h.late, streamsPerConnection}, c, nil
}

// startTLS runs the handshake when the process's gate admits it.
func (h handshaker) startTLS(c *connection) (net.Conn, error) {
	gated := tlsgate.Wrap(context.Background(), c) // the gate bounds a client's wait, and gRPC the rest
	defer gated.Finish()
	nc, _, err := credentials.NewTLS(h.mode.Config).ServerHandshake(gated)
	return nc, err
}

// NetConn lets the gate find the socket, to see whether the client is still there.
func (c *connection) NetConn() net.Conn { return c.Conn }

// NetConn is the next step to that socket.
func (s *rawSocket) NetConn() net.Conn { return s.Conn }

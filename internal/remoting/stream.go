package remoting

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/quorate/quorate/internal/protocol"
)

// Receiver handles the frames of a Stream. Its methods run on the stream's reader goroutine and must not block.
type Receiver interface {
	// Opened is called once, before any frame.
	Opened(s *Stream)
	// Receive gets a request or a response. cmd is valid until it returns.
	Receive(cmd *protocol.Command)
	BatchEnd
}

// frameReceiver is what Receiver and ChannelReceiver have in common.
type frameReceiver interface {
	Receive(cmd *protocol.Command)
	BatchEnd
}

// Stream is a dedicated connection or channel whose owner numbers requests and matches responses. Frames leave in the order in which
// they are queued, and nothing is retried. Safe for concurrent use.
type Stream struct{ conn *Conn }

// Queue copies a frame into the write queue. It leaves with Flush at the latest. After an error, nothing of it was sent.
// ErrSlowReader means that the peer has not taken enough, or has paused the channel.
func (s *Stream) Queue(cmd *protocol.Command) error { return s.conn.queue(cmd, cmd.Opaque, 0, true) }

// Flush writes the queued frames without blocking.
func (s *Stream) Flush() { s.conn.flushOwed() }

// GivesBody reports whether the receiver may keep the body of the frame that it is being passed. Only Receive may call it.
func (s *Stream) GivesBody() bool { return s.conn.in.large && s.conn.in.relayed() }

// Close drops the frames that have not been written, and ends the stream. It does not wait.
func (s *Stream) Close(cause error) { s.conn.Close(cause) }

// RunStream connects to addr and passes frames to r until the connection fails or ctx ends, and returns the cause. A valid
// source is announced in a PROXY header, so the server treats it as the peer's address. Closing resets the connection: the
// kernel must not deliver abandoned requests later. All calls must have returned before Close.
func (c *Client) RunStream(ctx context.Context, addr string, source netip.AddrPort, r Receiver) error {
	nc, err := c.dialStream(ctx, addr, source)
	if err != nil {
		return fmt.Errorf("connect to %s: %w", addr, err)
	}
	conn := newConn(c.base, c.end, nc)
	conn.receiver = r
	defer context.AfterFunc(ctx, func() { conn.Close(context.Cause(ctx)) })()
	r.Opened(&Stream{conn})
	conn.serve()
	return context.Cause(conn.ctx)
}

func (c *Client) dialStream(ctx context.Context, addr string, source netip.AddrPort) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.ConnectTimeout)
	defer cancel()
	nc, err := c.cfg.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	if tcp, ok := nc.(*net.TCPConn); ok {
		err = tcp.SetLinger(0)
	}
	if t := c.cfg.TLS; err == nil && t != nil && t.cluster != nil {
		return t.relay(ctx, nc, source, c.redial(addr))
	}
	if err == nil && source.IsValid() {
		err = writeProxyHeader(nc, source)
	}
	if err != nil {
		_ = nc.Close() // the first error is the cause
		return nil, err
	}
	return c.cfg.TLS.Handshake(ctx, nc, addr)
}

func writeProxyHeader(nc net.Conn, source netip.AddrPort) error {
	if !source.IsValid() {
		_, err := fmt.Fprintf(nc, "%sUNKNOWN\r\n", proxyV1Prefix)
		return err
	}
	family, destination := "TCP4", netip.IPv4Unspecified()
	if !source.Addr().Is4() {
		family, destination = "TCP6", netip.IPv6Unspecified()
	}
	_, err := fmt.Fprintf(nc, "%s%s %s %s %d %d\r\n", proxyV1Prefix, family, source.Addr().WithZone(""), destination,
		source.Port(), addrPort(nc.RemoteAddr()).Port())
	return err
}

// Clone copies a command that borrows a connection's read buffer.
func Clone(cmd *protocol.Command) protocol.Command { return cloneCommand(cmd) }

// CloneBytes is the memory that Clone allocates.
func CloneBytes(cmd *protocol.Command) int { return cloneBytes(cmd) + len(cmd.Ext)*extFieldBytes }

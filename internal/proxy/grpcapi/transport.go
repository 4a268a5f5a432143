package grpcapi

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unique"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"

	"github.com/quorate/quorate/internal/base/descriptors"
	"github.com/quorate/quorate/internal/protocol/proxyheader"
)

const (
	streamsPerConnection = 4096
	// Static windows also turn off the pings with which grpc-go estimates bandwidth.
	streamWindowBytes     = 64 << 10
	connectionWindowBytes = 16 << 20
	metadataBytesMax      = 16 << 10
	// workers are goroutines that keep their grown stacks between calls. Further calls get a goroutine each.
	workers = 128
)

func (s *Service) serverOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.Creds(handshaker{insecure.NewCredentials(), s.deps.TLS, s.late, s.deps.Logger}),
		grpc.ForceServerCodecV2(s.codec),
		grpc.MaxRecvMsgSize(smallBytes), // for health and reflection; see requestReader
		grpc.MaxHeaderListSize(metadataBytesMax),
		grpc.MaxConcurrentStreams(streamsPerConnection),
		grpc.StaticStreamWindowSize(streamWindowBytes),
		grpc.StaticConnWindowSize(connectionWindowBytes),
		grpc.ReadBufferSize(0), // see rawSocket
		grpc.WriteBufferSize(writeBufferBytes),
		grpc.NumStreamWorkers(workers),
		experimental.BufferPool(bufferPool{}),
		grpc.InTapHandle(s.beginRPC),
		grpc.ConnectionTimeout(time.Minute),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: s.cfg.ClientExpiry, Time: time.Minute, Timeout: time.Minute}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
	}
}

// listener bounds and tracks connections.
type listener struct {
	net.Listener
	quota  *quota
	slots  *descriptors.Slots
	logger *slog.Logger
	open   *sync.Map // set of *connection, of all listeners
}

// Accept closes the connections that exceed a limit.
func (l *listener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if err = l.quota.take(1); err == nil && !l.slots.Take() {
			l.quota.give(1)
			l.slots.Refuse(time.Now())
			err = errors.New(descriptors.Remedy)
		}
		if err != nil {
			l.logger.Warn("gRPC connection refused", "client", nc.RemoteAddr(), "error", errors.Join(err, nc.Close()))
			continue
		}
		c := newConnection()
		if a, ok := nc.(*adopted); ok {
			nc, c.source, c.peeked = a.Conn, a.source, a.ahead
		}
		c.Conn = newRawSocket(nc, c.noteInput, c.pace, l.logger)
		if addr, err := netip.ParseAddrPort(nc.RemoteAddr().String()); err == nil {
			c.socket = netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port())
		}
		c.release = func() {
			l.open.Delete(c)
			l.quota.give(1)
			l.slots.Give()
		}
		l.open.Store(c, nil)
		return c, nil
	}
}

func closeAll(open *sync.Map) {
	for c := range open.Range {
		_ = c.(*connection).Close() // the transport may have closed it first
	}
}

// connection is one accepted socket. Handlers find it as their peer's AuthInfo.
type connection struct {
	net.Conn
	socket  netip.AddrPort // the TCP peer
	source  netip.AddrPort // the client: socket, unless a PROXY header names another
	address unique.Handle[address]
	peeked  []byte
	reads   chan struct{}   // has a value for each further large request that may be read
	ctx     context.Context // ends when it is closed
	cancel  func()
	closed  atomic.Bool
	release func()

	receives atomic.Int64 // counts its ReceiveMessage calls
	requests requestBatch
	sends    sender
	trailer  atomic.Pointer[trailer]
}

func newConnection() *connection {
	c := &connection{reads: make(chan struct{}, readsPerConnection)}
	for range readsPerConnection {
		c.reads <- struct{}{}
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

func connectionOf(ctx context.Context) *connection { return rpcOf(ctx).conn }

// AuthType implements credentials.AuthInfo.
func (*connection) AuthType() string { return "quorate" }

func (c *connection) Read(b []byte) (int, error) {
	if c.sends.swamped.Load() {
		return 0, c.closeSwamped()
	}
	if len(c.peeked) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.peeked)
	c.peeked = c.peeked[n:]
	return n, nil
}

// readPreface consumes a PROXY header, if there is one, and peeks at the next byte.
func (c *connection) readPreface() (first byte, _ error) {
	if len(c.peeked) > 0 { // adopted
		return c.peeked[0], nil
	}
	r := bufio.NewReaderSize(c.Conn, proxyheader.BytesMax+1)
	source, size, err := proxyheader.Read(r.Peek)
	if c.source = cmp.Or(source, c.socket); err != nil {
		return 0, err
	}
	if _, err := r.Peek(size + 1); err != nil {
		return 0, err
	}
	buffered, err := r.Peek(r.Buffered())
	c.peeked = slices.Clone(buffered[size:])
	return c.peeked[0], err
}

// Close also frees the connection's slot.
func (c *connection) Close() error {
	if !c.closed.Swap(true) {
		defer c.release()
		defer c.cancel()
	}
	return c.Conn.Close()
}

package load

import (
	"bufio"
	"context"
	"crypto/tls"
	"net"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/protocol"
)

// floodWire is the protocol of one connection.
type floodWire interface {
	// queue returns false after end.
	queue(born time.Time, done func(Outcome)) bool
	write(conn net.Conn)
	read(conn net.Conn)
	// end fails the unfinished sends.
	end()
}

// reconnecting connects again with the first send after its connection has ended.
type reconnecting struct {
	ctx    context.Context
	cancel context.CancelFunc
	dial   func(context.Context) (net.Conn, error)
	wire   func() floodWire

	mu   sync.Mutex
	conn floodWire
}

// NewRemoting connects with TLS unless config is nil. codec is called for each connection.
func NewRemoting(ctx context.Context, addr string, config *tls.Config, codec func() *Send) Sender {
	return newReconnecting(ctx, addr, config, func() floodWire {
		c := &floodConn{codec: codec(), pending: map[int]func(Outcome){}}
		c.queued.L = &c.mu
		return c
	})
}

func newReconnecting(ctx context.Context, addr string, config *tls.Config, wire func() floodWire) Sender {
	dial := (&net.Dialer{}).DialContext
	if config != nil {
		dial = (&tls.Dialer{Config: config}).DialContext
	}
	s := &reconnecting{wire: wire, dial: func(ctx context.Context) (net.Conn, error) { return dial(ctx, "tcp", addr) }}
	s.ctx, s.cancel = context.WithCancel(ctx)
	return s
}

func (s *reconnecting) Send(born time.Time, done func(Outcome)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn != nil && s.conn.queue(born, done) {
		return
	}
	c := s.wire()
	s.conn = c
	c.queue(born, done)
	go func() {
		defer c.end()
		conn, err := s.dial(s.ctx)
		if err != nil {
			return // its sends count as failed
		}
		defer conn.Close()
		defer context.AfterFunc(s.ctx, func() { conn.Close() })()
		go c.write(conn)
		c.read(conn)
	}()
}

func (s *reconnecting) Close() error {
	s.cancel()
	return nil
}

// floodConn queues without a bound, and writes even the sends whose deadline has passed, as Netty does.
type floodConn struct {
	codec *Send

	mu      sync.Mutex
	queued  sync.Cond
	born    []time.Time // of the sends that are not written yet, which have the last opaques
	opaque  int
	pending map[int]func(Outcome) // nil once the connection has ended
}

func (c *floodConn) queue(born time.Time, done func(Outcome)) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending == nil {
		return false
	}
	c.born, c.pending[c.opaque] = append(c.born, born), done
	c.opaque++
	c.queued.Signal()
	return true
}

func (c *floodConn) write(conn net.Conn) {
	const perWrite = 64
	var frames []byte
	for {
		c.mu.Lock()
		for len(c.born) == 0 && c.pending != nil {
			c.queued.Wait()
		}
		first, born := c.opaque-len(c.born), c.born[:min(len(c.born), perWrite)]
		c.born = c.born[len(born):]
		c.mu.Unlock()
		frames = frames[:0]
		for i, at := range born {
			frames = c.codec.appendBorn(frames, first+i, first+i, at)
		}
		if _, err := conn.Write(frames); err != nil || len(born) == 0 {
			return // the reader fails the sends
		}
	}
}

func (c *floodConn) read(conn net.Conn) {
	r := bufio.NewReaderSize(conn, 64<<10)
	var frame []byte
	for {
		head, _, err := readFrame(r, &frame)
		if err != nil {
			return
		}
		opaque, _ := number(head, `"opaque":`)
		c.mu.Lock()
		done := c.pending[opaque]
		delete(c.pending, opaque)
		c.mu.Unlock()
		switch code, found := number(head, `"code":`); {
		case done == nil:
		case found && code == int(protocol.Success):
			done(Acknowledged)
		case code == int(protocol.SystemBusy):
			done(Refused)
		default:
			done(Failed)
		}
	}
}

func (c *floodConn) end() {
	c.mu.Lock()
	pending := c.pending
	c.pending, c.born = nil, nil
	c.queued.Signal()
	c.mu.Unlock()
	for _, done := range pending {
		done(Failed)
	}
}

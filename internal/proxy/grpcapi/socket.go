package grpcapi

import (
	"cmp"
	"io"
	"log/slog"
	"net"
	"sync"
	"syscall"

	"github.com/quorate/quorate/internal/base/socket"
)

// unsentBytesMax bounds what the kernel accepts for a connection beyond the data in flight. It would otherwise buffer megabytes for
// each stalled consumer, and those count toward a cgroup's memory limit.
const unsentBytesMax = 128 << 10

// readBufferBytes is the size of grpc-go's own read buffer, which a connection with TLS would keep while it is idle.
const readBufferBytes = 32 << 10

var readBuffers = sync.Pool{New: func() any { return new([readBufferBytes]byte) }}

// rawSocket is a TCP connection whose system calls bypass the scheduler, like those of remoting. It buffers its input.
type rawSocket struct {
	net.Conn
	raw syscall.RawConn
	// busy is called with true when input arrives, and with false before the reader waits for more.
	busy func(bool)
	// pace is called before a read that follows one which has filled the buffer.
	pace func()

	full   bool
	buffer *[readBufferBytes]byte // nil unless there is unread input
	unread []byte
}

// newRawSocket returns nc itself if it has no raw access.
func newRawSocket(nc net.Conn, busy func(bool), pace func(), logger *slog.Logger) net.Conn {
	if raw := socket.Raw(nc); raw != nil {
		if err := socket.LimitUnsent(raw, unsentBytesMax); err != nil {
			logger.Debug("cannot limit the unsent bytes of a gRPC connection", "client", nc.RemoteAddr(), "error", err)
		}
		return &rawSocket{Conn: socket.Wrap(nc), raw: raw, busy: busy, pace: pace}
	}
	return nc
}

func (s *rawSocket) Read(b []byte) (int, error) {
	if s.buffer == nil {
		if err := s.fill(); err != nil {
			return 0, err
		}
	}
	n := copy(b, s.unread)
	if s.unread = s.unread[n:]; len(s.unread) == 0 {
		readBuffers.Put(s.buffer)
		s.buffer, s.unread = nil, nil
	}
	return n, nil
}

// fill waits for input without a buffer.
func (s *rawSocket) fill() (err error) {
	if s.full {
		s.pace()
	}
	waitErr := s.raw.Read(func(fd uintptr) bool {
		buffer := readBuffers.Get().(*[readBufferBytes]byte)
		n, again, readErr := socket.Read(fd, buffer[:])
		if err = readErr; n > 0 {
			s.buffer, s.unread = buffer, buffer[:n]
		} else {
			readBuffers.Put(buffer)
		}
		s.full = n == readBufferBytes
		s.busy(n > 0)
		return !again
	})
	if s.buffer == nil {
		return cmp.Or(waitErr, err, io.EOF)
	}
	return nil
}

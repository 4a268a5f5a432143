package grpcapi

import (
	"encoding/binary"
	"math/bits"
	"net"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/overload"
)

const (
	// writeBufferBytes is the size of grpc-go's writes that may end within a frame. Every shorter one ends with a frame.
	writeBufferBytes = 32 << 10
	streamsMin       = 32
	// settingsPrefix is an HTTP/2 SETTINGS frame of 6 bytes on stream 0, up to the value of SETTINGS_MAX_CONCURRENT_STREAMS.
	settingsPrefix = "\x00\x00\x06\x04\x00\x00\x00\x00\x00\x00\x03"
)

// streamLimiter lowers a producer's limit of concurrent calls while the proxy is swamped, which grpc-go cannot do for one connection.
//
// A client repeats all calls that it has lost with a connection, and sends all their headers before the first body. Reading those would take
// most of the CPU time. With a lower limit they wait in the client, and expire there at no cost to the proxy.
type streamLimiter struct {
	net.Conn // above TLS

	sends      *sender
	late       *overload.Queue
	advertised uint32
}

// Write adds a SETTINGS frame when the limit changes. grpc-go serializes the calls, and ignores the client's acknowledgement.
func (l *streamLimiter) Write(frames []byte) (int, error) {
	limit := uint32(streamsPerConnection)
	if cost, swamped := l.late.Window(); swamped && !l.sends.mixed.Load() {
		limit = min(max(uint32(1)<<bits.Len64(uint64(cost/overload.CallCost))/2, streamsMin), limit) // a power of two changes rarely
	}
	if limit == l.advertised || len(frames) >= writeBufferBytes {
		return l.Conn.Write(frames)
	}
	switch {
	case limit == streamsPerConnection:
		l.sends.limited.Store(nil)
	case l.advertised == streamsPerConnection:
		l.sends.limited.Store(new(time.Now()))
	}
	l.advertised = limit
	n, err := l.Conn.Write(binary.BigEndian.AppendUint32(append(slices.Clip(frames), settingsPrefix...), limit))
	return min(n, len(frames)), err
}

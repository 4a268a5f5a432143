package grpcapi

import (
	"bytes"
	"encoding/binary"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

type recordedConn struct {
	net.Conn
	written bytes.Buffer
}

func (c *recordedConn) Write(b []byte) (int, error) { return c.written.Write(b) }

func TestOnlyAProducerOfASwampedProxyGetsALowerStreamLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, flooding := sheddingService()
		out, c := &recordedConn{}, newConnection()
		l := &streamLimiter{out, &c.sends, s.late, streamsPerConnection}
		advertised := func(size int) (limit uint32) { // 0 if the write adds no frame
			n, err := l.Write(make([]byte, size))
			require.NoError(t, err)
			require.Equal(t, size, n)
			if out.written.Next(size); out.written.Len() > 0 {
				require.Equal(t, []byte{0, 0, 6, 4, 0, 0, 0, 0, 0, 0, 3}, out.written.Next(11), "length, type, flags, stream and identifier")
				limit = binary.BigEndian.Uint32(out.written.Next(4))
			}
			return limit
		}
		require.NoError(t, offerSend(s, flooding, 0))
		require.Zero(t, advertised(10))
		for !flooding.sends.swamped.Load() {
			time.Sleep(10 * time.Millisecond)
			_ = offerSend(s, flooding, time.Minute) // admitted at first, and then refused
		}
		require.Zero(t, advertised(writeBufferBytes), "that write may end within a frame")
		require.EqualValues(t, streamsMin, advertised(10))
		require.NotNil(t, c.sends.limited.Load())
		require.Zero(t, advertised(10))

		c.sends.mixed.Store(true)
		require.EqualValues(t, streamsPerConnection, advertised(10))
		c.sends.mixed.Store(false)
		require.EqualValues(t, streamsMin, advertised(10))

		time.Sleep(10 * time.Second)
		require.NoError(t, offerSend(s, c, 0))
		require.EqualValues(t, streamsPerConnection, advertised(10))
		require.Nil(t, c.sends.limited.Load())
	})
}

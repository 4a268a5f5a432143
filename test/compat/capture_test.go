package compat

import (
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// capture stands between a replica and its master's HA port and keeps every byte of both directions, by connection.
type capture struct {
	addr string
	to   string

	mu    sync.Mutex
	conns []*captured
	open  []net.Conn
}

// captured is one connection; its slices are read under the capture's mutex.
type captured struct{ reports, pushes []byte }

func startCapture(t *testing.T, addr, to string) *capture {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	require.NoError(t, err)
	c := &capture{addr: l.Addr().String(), to: to}
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			replica, err := l.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { c.serve(replica) })
		}
	})
	t.Cleanup(func() {
		require.NoError(t, l.Close())
		c.mu.Lock()
		for _, conn := range c.open {
			_ = conn.Close() // only ends the copying
		}
		c.mu.Unlock()
		wg.Wait()
	})
	return c
}

func (c *capture) serve(replica net.Conn) {
	master, err := net.Dial("tcp", c.to)
	if err != nil {
		_ = replica.Close() // it tries again
		return
	}
	it := &captured{}
	c.mu.Lock()
	c.conns, c.open = append(c.conns, it), append(c.open, replica, master)
	c.mu.Unlock()
	var wg sync.WaitGroup
	wg.Go(func() { c.copy(master, replica, &it.reports) })
	wg.Go(func() { c.copy(replica, master, &it.pushes) })
	wg.Wait()
}

func (c *capture) copy(to, from net.Conn, kept *[]byte) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		c.mu.Lock()
		*kept = append(*kept, buf[:n]...)
		c.mu.Unlock()
		if _, werr := to.Write(buf[:n]); err != nil || werr != nil {
			_, _ = from.Close(), to.Close()
			return
		}
	}
}

// check reads what passed as RocketMQ's DefaultHA and nothing else: eight bytes a report, twelve bytes before a body, each body
// where the one before it ended, and its bytes those of the master's log.
func (c *capture) check(t *testing.T, master *cluster) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	log, err := os.ReadFile(filepath.Join(master.store, "commitlog", fmt.Sprintf("%020d", 0)))
	require.NoError(t, err)
	bodies, reports := 0, 0
	for i, it := range c.conns {
		last := int64(0)
		for b := it.reports; len(b) > 0; b = b[8:] {
			require.GreaterOrEqual(t, len(b), 8, "connection %d: %d bytes more than reports", i, len(b))
			end := int64(binary.BigEndian.Uint64(b))
			require.GreaterOrEqual(t, end, last, "connection %d", i)
			last = end
			reports++
		}
		next := int64(-1)
		for b := it.pushes; len(b) > 0; {
			require.GreaterOrEqual(t, len(b), 12, "connection %d: %d bytes more than pushes", i, len(b))
			offset, size := int64(binary.BigEndian.Uint64(b)), int64(int32(binary.BigEndian.Uint32(b[8:])))
			require.True(t, next < 0 || offset == next, "connection %d pushes at %d what should be at %d", i, offset, next)
			require.True(t, size >= 0 && size <= 32<<10 && 12+size <= int64(len(b)), "connection %d: body of %d, %d bytes left", i, size, len(b)-12)
			if end := offset + size; end <= int64(len(log)) { // the first file is enough to compare
				require.Equal(t, log[offset:end], b[12:12+size], "connection %d at %d", i, offset)
			}
			next, b = offset+size, b[12+size:]
			bodies++
		}
		require.LessOrEqual(t, last, max(next, 0), "connection %d acknowledges what it was not sent", i)
	}
	require.Greater(t, bodies, 20, "nothing was captured")
	require.Greater(t, reports, 20)
}

func haPort(t *testing.T, broker string) string {
	t.Helper()
	_, port, err := net.SplitHostPort(broker)
	require.NoError(t, err)
	n, err := strconv.Atoi(port)
	require.NoError(t, err)
	return strconv.Itoa(n + 1)
}

//go:build chaos

package chaos

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// smallFiles makes the log need a new file every thousand messages.
var smallFiles = map[string]string{"mappedFileSizeCommitLog": "262144"}

// Row 56: at the limit of open files further connections are turned away, with words that help; those that are there are
// served, and the log, which needs new files all the time, never lacks a descriptor.
func TestTooManyOpenFiles(t *testing.T) {
	c := start(t, filepath.Join(t.TempDir(), "data"), smallFiles, "sh", "-c", `ulimit -n 128; exec "$0" "$@"`)
	c.load()
	c.acked(300)
	held := holdConnections(t, func() (net.Conn, error) { return net.DialTimeout("tcp", c.Broker, time.Minute) }, 300)
	c.says("open file limit reached", "open_files_limit=128", "ulimit -n")
	require.NoError(t, held[299].SetReadDeadline(time.Now().Add(time.Minute)))
	_, err := held[299].Read(make([]byte, 1))
	var timeout net.Error
	require.False(t, err == nil || errors.As(err, &timeout) && timeout.Timeout(), "one too many is closed at once: %v", err)

	c.grow(6)
	require.NotContains(t, c.Output(), "too many open files", "nothing ever lacked a descriptor")
	for _, conn := range held {
		require.NoError(t, conn.Close())
	}
	require.Eventually(t, func() bool { return openSockets(t, c.PID()) < 64 }, patience, 20*time.Millisecond, "their places stay taken")
	c.acked(300)
	c.settle() // as a new client, which is let in again
}

// When a file cannot be opened all the same, sends are refused as long as that lasts, and go on by themselves: nothing was
// written, so nothing can be torn.
func TestNoDescriptorForAFileIsARefusalThatEnds(t *testing.T) {
	needStrace(t)
	c := start(t, filepath.Join(t.TempDir(), "data"), smallFiles)
	c.load()
	c.acked(300)
	from := time.Now()
	lacking := inject(t, c.PID(), "openat,open", "error=EMFILE")
	require.Eventually(t, func() bool { return c.refusedSince(from) > 50 }, patience, 20*time.Millisecond, "the fault did not bite: %s", c.Tail())
	lacking.end()
	c.acked(500)
	c.grow(2)
	c.settle()
}

// says waits for words in what the process prints.
func (c *cluster) says(words ...string) {
	c.t.Helper()
	for _, w := range words {
		require.Eventually(c.t, func() bool { return strings.Contains(c.Output(), w) }, patience, 20*time.Millisecond, "%q is missing: %s", w, c.Tail())
	}
}

func (c *cluster) grow(n int) {
	c.t.Helper()
	grow(c.t, c.Data, n, c.Tail)
}

// grow waits until the log of a store has n files more.
func grow(t *testing.T, data string, n int, said func() string) {
	t.Helper()
	newest := func() string {
		entries, err := os.ReadDir(filepath.Join(data, "commitlog"))
		require.NoError(t, err)
		return slices.MaxFunc(entries, func(a, b os.DirEntry) int { return strings.Compare(a.Name(), b.Name()) }).Name()
	}
	for range n {
		before := newest()
		eventually(t, "the log does not grow", said, func() bool { return newest() > before })
	}
}

//go:build chaos

package chaos

import (
	"context"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/testkit/lacking"
	"github.com/quorate/quorate/test/process"
)

const senders = 16

// cluster is a standalone under load.
type cluster struct {
	*process.Standalone
	t      *testing.T
	ledger ledger
	stop   func()
}

func start(t *testing.T, data string, set map[string]string, wrapper ...string) *cluster {
	t.Helper()
	keys := map[string]string{
		"flushDiskType": "SYNC_FLUSH", "mappedFileSizeCommitLog": "4194304", "defaultTopicQueueNums": "4",
		// The disk limits of `quorate broker`, which standalone would raise.
		"cleanFileForciblyEnable": "true", "diskMaxUsedSpaceRatio": "75", "diskSpaceCleanForciblyRatio": "85", "diskSpaceWarningLevelRatio": "90",
	}
	maps.Copy(keys, set)
	binary, err := process.Build(t.Context(), t.TempDir())
	require.NoError(t, err)
	s, err := process.StartStandalone(t.Context(), process.StandaloneConfig{
		Binary: binary, Data: data, Set: keys, Log: filepath.Join(t.TempDir(), "log"), Wrapper: wrapper,
	})
	require.NoError(t, err)
	c := &cluster{Standalone: s, t: t}
	t.Cleanup(func() { c.Kill() })
	return c
}

// load begins to send; the returned function ends it.
func (c *cluster) load() {
	client, err := newClient(c.NameServer)
	require.NoError(c.t, err)
	stop := c.ledger.start(client, topic, senders)
	c.stop = func() { require.NoError(c.t, stop()) }
	c.t.Cleanup(c.stop)
}

// acked waits until n more sends were acknowledged.
func (c *cluster) acked(n int64) {
	c.t.Helper()
	c.ledger.await(c.t, n, c.Tail)
}

// settle ends the load and compares the ledger with what is there.
func (c *cluster) settle() {
	c.t.Helper()
	c.ledger.enough(c.t, c.Tail)
	c.stop()
	client, err := newClient(c.NameServer)
	require.NoError(c.t, err)
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_, err = client.WaitForRoute(ctx, topic)
	require.NoError(c.t, err)
	require.NoError(c.t, c.ledger.settle(ctx, client, topic))
	require.NoError(c.t, client.Close())
	c.t.Logf("%d sends, %d acknowledged, none lost, doubled or out of order", len(c.ledger.entries), c.ledger.acked.Load())
	unavailable(c.t, "the longest of all", c.ledger.gap(time.Time{}))
}

func (c *cluster) crash() {
	c.t.Helper()
	c.Kill()
	require.NoError(c.t, c.Restart(c.t.Context()))
}

// Rows 1 and 6 of the fault matrix: kill -9 under load, again and again, in both flush modes. What ASYNC_FLUSH
// acknowledged is with the operating system, which outlives the process.
func TestSmokeKillUnderLoadLosesNothingAcknowledged(t *testing.T) {
	for _, mode := range []string{"SYNC_FLUSH", "ASYNC_FLUSH"} {
		t.Run(mode, func(t *testing.T) {
			c := start(t, filepath.Join(t.TempDir(), "data"), map[string]string{"flushDiskType": mode})
			c.load()
			for range 4 {
				c.acked(400)
				c.crash()
			}
			c.acked(200)
			c.settle()
		})
	}
}

func TestKillWhileStartingIsHarmless(t *testing.T) {
	c := start(t, filepath.Join(t.TempDir(), "data"), nil)
	c.load()
	c.acked(1000)
	for i := range 5 {
		c.Kill()
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(2+7*i)*time.Millisecond)
		_ = c.Restart(ctx) // ended by the short context on purpose, wherever the start is
		cancel()
	}
	c.crash()
	c.acked(200)
	c.settle()
}

// Row 19: a stopped process answers late or not at all, and goes on as if nothing had been.
func TestStopAndContinue(t *testing.T) {
	t.Parallel()
	c := start(t, filepath.Join(t.TempDir(), "data"), nil)
	c.load()
	c.acked(300)
	require.NoError(t, c.Signal(syscall.SIGSTOP))
	time.Sleep(4 * time.Second) // longer than a sender waits
	require.NoError(t, c.Signal(syscall.SIGCONT))
	c.acked(300)
	c.settle()
}

func TestSIGTERMUnderLoadLosesNothing(t *testing.T) {
	c := start(t, filepath.Join(t.TempDir(), "data"), nil)
	c.load()
	c.acked(500)
	require.NoError(t, c.Stop(patience))
	require.Zero(t, c.ExitCode())
	require.NoError(t, c.Restart(t.Context()))
	c.acked(200)
	c.settle()
}

// Rows 49 and 50: a full disk refuses before a byte is taken, and ends by itself when space returns.
func TestFullDisk(t *testing.T) {
	needRoot(t, "mounting a small disk")
	dir := t.TempDir()
	out, err := exec.CommandContext(t.Context(), "mount", "-t", "tmpfs", "-o", "size=96m", "tmpfs", dir).CombinedOutput()
	require.NoError(t, err, "%s", out)
	t.Cleanup(func() {
		out, err := exec.CommandContext(context.WithoutCancel(t.Context()), "umount", "-l", dir).CombinedOutput()
		require.NoError(t, err, "%s", out)
	})
	// The watermarks are put out of the way: it is the disk itself that refuses.
	c := start(t, filepath.Join(dir, "data"), map[string]string{
		"diskSpaceWarningLevelRatio": "100", "diskSpaceCleanForciblyRatio": "99", "diskMaxUsedSpaceRatio": "95", "cleanFileForciblyEnable": "false",
	})
	c.load()
	c.acked(500)
	stop := c.flood() // its topic cannot be made any more when the disk is full
	c.grow(1)
	stop()
	ballast := filepath.Join(dir, "ballast")
	fill(t, ballast)
	stop = c.flood() // what is prepared fills up
	from := time.Now()
	require.Eventually(t, func() bool { return c.refusedSince(from) > 50 }, patience, 20*time.Millisecond, "the fault did not bite")
	stop()
	require.NoError(t, os.Remove(ballast))
	c.acked(500)
	c.settle()
	c.crash()
}

// refusedSince counts sends that began after at and were not acknowledged.
func (c *cluster) refusedSince(at time.Time) int {
	_, refused := c.ledger.since(at)
	return refused
}

// refuses waits until many sends that begin from now on are refused, and requires that none is acknowledged.
func (c *cluster) refuses(why string, many int) {
	c.t.Helper()
	c.ledger.refuses(c.t, many, why, c.Tail)
}

// fill writes zeros until the disk is full.
func fill(t *testing.T, name string) {
	t.Helper()
	f, err := os.Create(name)
	require.NoError(t, err)
	block := make([]byte, 1<<20)
	for err == nil {
		_, err = f.Write(block)
	}
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.NoError(t, f.Close())
}

// Rows 44 and 52, I5: a failed fsync is never retried into success. Writes stop with a reason, reads go on, and
// only a restart, which verifies from disk, opens them again.
func TestFailedFsyncStopsWrites(t *testing.T) {
	needStrace(t)
	c := start(t, filepath.Join(t.TempDir(), "data"), nil)
	c.load()
	c.acked(400)
	once := inject(t, c.PID(), "fdatasync,fsync", "error=EIO:when=1") // of each thread
	c.says("writes are disabled", "input/output error")
	c.refuses("an fsync after a failed one proves nothing", 200)
	once.end()
	c.crash()
	c.acked(100)
	c.settle()
}

// Row 49: no space for a file that is prepared ahead is no failure of the log: sends are refused meanwhile, or nobody
// notices, and everything goes on when it ends.
func TestNoSpaceWhilePreparing(t *testing.T) {
	needStrace(t)
	c := start(t, filepath.Join(t.TempDir(), "data"), map[string]string{"flushDiskType": "ASYNC_FLUSH"},
		"strace", "-D", "-f", "-qq", "-o", "/dev/null", "-e", "trace=fallocate", "-e", "inject=fallocate:error=ENOSPC:when=3..40")
	c.load()
	require.Eventually(t, func() bool { return strings.Contains(c.Output(), "no space left on device") }, patience, 20*time.Millisecond,
		"the fault did not bite: %s", c.Tail())
	c.acked(500)
	c.crash()
	c.acked(200)
	c.settle()
}

func needStrace(t *testing.T) {
	t.Helper()
	if runtime.GOOS != "linux" {
		lacking.Skip(t, "strace is a Linux tool")
	}
	needProgram(t, "strace")
}

func needProgram(t *testing.T, name string) {
	t.Helper()
	if _, err := exec.LookPath(name); err != nil {
		lacking.Skip(t, name+" is not installed")
	}
}

func needRoot(t *testing.T, what string) {
	t.Helper()
	if os.Geteuid() != 0 {
		lacking.Skip(t, "root is needed for "+what)
	}
}

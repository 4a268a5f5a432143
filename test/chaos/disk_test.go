//go:build chaos

package chaos

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// writeFailed is logged for a failed CommitLog flush and for a failed checkpoint. A disk fault may reach either one first.
const writeFailed = "write failed; writes are disabled"

// thinDisk is an ext4 file system that promises more space than there is behind it: what was written fails at the fsync, in
// the kernel itself, and the next fsync succeeds.
type thinDisk struct {
	*extDisk
	behind string
}

func newThinDisk(t *testing.T) *thinDisk {
	t.Helper()
	needRoot(t, "mounting a disk")
	behind := tmpfs(t, "24m")
	d := &thinDisk{extDisk: &extDisk{t: t, image: filepath.Join(behind, "image"), dir: t.TempDir()}, behind: behind}
	f, err := os.Create(d.image)
	require.NoError(t, err)
	require.NoError(t, f.Truncate(128<<20))
	require.NoError(t, f.Close())
	d.sh("mkfs.ext4", "-q", "-F", "-E", "lazy_itable_init=1", d.image)
	d.mount()
	t.Cleanup(d.umount)
	return d
}

// grow gives it what it promised, and has it repaired as after any failure of a disk.
func (d *thinDisk) grow() {
	d.t.Helper()
	d.umount()
	d.sh("mount", "-o", "remount,size=160m", d.behind)
	out, err := exec.Command("e2fsck", "-fy", d.image).CombinedOutput()                //nolint:noctx // short
	if code, ok := err.(*exec.ExitError); err != nil && (!ok || code.ExitCode() > 2) { //nolint:errorlint // exec returns it bare
		require.NoError(d.t, err, "%s", out)
	}
	d.mount()
}

// Row 45, I5: the failure is the kernel's own. A second fsync that succeeds proves nothing, and nothing is acknowledged by it.
func TestWriteBackThatFailsForReal(t *testing.T) {
	d := newThinDisk(t)
	c := start(t, filepath.Join(d.dir, "data"), map[string]string{"mappedFileSizeCommitLog": "1048576"})
	c.load()
	c.acked(200)
	stop := c.flood()
	c.says("writes are disabled")
	stop()
	c.refuses("an fsync after a failed one proves nothing", 200)
	c.Kill()
	d.grow()
	require.NoError(t, c.Restart(t.Context()))
	c.acked(300)
	c.settle()
	c.Kill()
}

// flood sends what fills a disk.
func (c *cluster) flood() (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	cl, err := newClient(c.NameServer)
	require.NoError(c.t, err)
	done := make(chan struct{})
	go func() {
		defer close(done)
		fillWith(ctx, cl)
	}()
	return func() {
		cancel()
		<-done
		require.NoError(c.t, cl.Close())
	}
}

// Row 48: what cannot be read is an error to who asked for it, and to nobody else.
func TestReadsThatFail(t *testing.T) {
	needStrace(t)
	c := start(t, filepath.Join(t.TempDir(), "data"), nil)
	c.load()
	c.acked(600)
	c.crash() // what was in memory is read from the disk now
	c.acked(100)
	failing := inject(t, c.PID(), "pread64", "error=EIO")
	cl, err := newClient(c.NameServer)
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	queues, err := cl.Queues(ctx, topic)
	require.NoError(t, err)
	failed := 0
	for _, q := range queues {
		if drain(ctx, cl, q, map[string]found{}) != nil {
			failed++
		}
	}
	c.acked(100) // writes go on
	failing.end()
	require.Positive(t, failed, "nobody was told")
	require.NoError(t, cl.Close())
	c.settle()
}

// Row 51: a disk that drops a write and says that it was done. Nobody can be told at that moment; what a replica gives out
// later is never other bytes, and the master does not take the damage over.
func TestWritesThatAreDropped(t *testing.T) {
	needStrace(t)
	g := newGroup(t, 2, 2, nil)
	// Of the log alone, where each write is of more than those 60 bytes.
	dropping := inject(t, g.members[1].PID(), "pwrite64", "retval=60:when=2+20", "-P", firstFile(t, g.members[1].data))
	g.acked(400)
	dropping.end()
	require.Zero(t, g.unreadable(0, 20))
	g.unreadable(1, 100)
	g.members[1].Kill()
	g.copiedAnew()
	g.settle()
}

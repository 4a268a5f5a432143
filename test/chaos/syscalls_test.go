//go:build chaos

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/process"
)

// Rows 44 and 52: whichever call of the log fails, and with which error, writes end with a reason and stay ended when the
// fault is over, because nobody knows what is on disk; reads go on; nothing acknowledged is lost; a restart opens writes.
func TestFailedCallEndsWritesForGood(t *testing.T) {
	needStrace(t)
	for _, test := range []struct{ calls, fault string }{
		{"fdatasync,fsync", "EIO"},
		{"fdatasync,fsync", "ENOSPC"},
		{"pwrite64,pwritev,pwritev2", "EIO"},
		{"pwrite64,pwritev,pwritev2", "ENOSPC"},
	} {
		t.Run(test.calls+" "+test.fault, func(t *testing.T) {
			c := start(t, filepath.Join(t.TempDir(), "data"), nil)
			c.load()
			c.acked(300)
			failing := inject(t, c.PID(), test.calls, "error="+test.fault)
			c.says("writes are disabled")
			failing.end()
			c.refuses("writes went on after a failed "+test.calls, 200)
			c.readable()
			c.crash()
			c.acked(300)
			c.settle()
		})
	}
}

// A limit on the size of files makes the log fail to grow. Whether that is a refusal or the end of writes, nothing
// acknowledged is lost by it.
func TestFileSizeLimitLosesNothing(t *testing.T) {
	needProgram(t, "prlimit")
	c := start(t, filepath.Join(t.TempDir(), "data"), map[string]string{"mappedFileSizeCommitLog": "262144"})
	c.load()
	c.acked(300)
	from := time.Now()
	limitFiles(t, c.PID(), "65536:") // the soft limit alone: it can be raised again
	require.Eventually(t, func() bool { return c.refusedSince(from) > 50 }, patience, 20*time.Millisecond, "the fault did not bite")
	require.NoError(t, c.Signal(syscall.Signal(0)), "the process lives")
	c.readable()
	limitFiles(t, c.PID(), "unlimited:")
	c.crash()
	c.acked(300)
	c.settle()
}

// readable reads everything while writes are refused.
func (c *cluster) readable() {
	c.t.Helper()
	client, err := newClient(c.NameServer)
	require.NoError(c.t, err)
	defer func() { require.NoError(c.t, client.Close()) }()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	queues, err := client.Queues(ctx, topic)
	require.NoError(c.t, err)
	there := map[string]found{}
	for _, q := range queues {
		require.NoError(c.t, c.ledger.covered(ctx, client, q), "reads go on")
		require.NoError(c.t, drain(ctx, client, q, there), "reads go on")
	}
	require.GreaterOrEqual(c.t, int64(len(there)), c.ledger.acked.Load(), "what was acknowledged can be read")
}

// injection is a fault in the system calls of a running process.
type injection struct {
	t      *testing.T
	strace *process.Process
	log    string
	mark   string // of a call that was hit
}

// inject makes calls of a running process fail, or last, from now on: it returns when all its threads are held to it. more are
// further arguments of strace.
func inject(t *testing.T, pid int, calls, fault string, more ...string) *injection {
	t.Helper()
	i := &injection{t: t, log: filepath.Join(t.TempDir(), "strace"), mark: "INJECTED"}
	if strings.HasPrefix(fault, "delay") {
		i.mark = "(" // all calls that begin are
	}
	i.strace = attach(t, pid, append([]string{"-o", i.log, "-e", "trace=" + calls, "-e", fmt.Sprintf("inject=%s:%s", calls, fault)}, more...)...)
	t.Cleanup(i.release)
	return i
}

// attach starts strace at a running process, and returns when it has all its threads.
func attach(t *testing.T, pid int, args ...string) *process.Process {
	t.Helper()
	p, err := process.Start(process.Spec{Name: "strace", Path: "strace", Args: append([]string{"-f", "-p", fmt.Sprint(pid)}, args...)})
	require.NoError(t, err)
	t.Cleanup(p.Kill)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	require.NoError(t, p.WaitOutput(ctx, " attached"))
	return p
}

// release lets go of the process.
func (i *injection) release() {
	if err := i.strace.Signal(syscall.SIGINT); !errors.Is(err, os.ErrProcessDone) { // it ends with the process
		require.NoError(i.t, err)
	}
	<-i.strace.Done()
}

// bites waits until a call was hit.
func (i *injection) bites() {
	i.t.Helper()
	eventually(i.t, "the fault did not bite", i.strace.Tail, func() bool {
		b, err := os.ReadFile(i.log)
		require.NoError(i.t, err)
		return strings.Contains(string(b), i.mark)
	})
}

// end requires that it has bitten, or does, and ends it.
func (i *injection) end() {
	i.t.Helper()
	i.bites()
	i.release()
}

func limitFiles(t *testing.T, pid int, limit string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "prlimit", "--pid", fmt.Sprint(pid), "--fsize="+limit).CombinedOutput()
	require.NoError(t, err, string(out))
}

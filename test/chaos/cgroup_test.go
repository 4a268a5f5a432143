//go:build chaos

package chaos

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/testkit/lacking"
)

// cgroup holds the processes that a test freezes, starves or bounds. Its hierarchy is mounted by the test and kept open only, so
// that no mount is left wherever a run ends, and nothing depends on what is mounted below /sys.
type cgroup struct {
	t       *testing.T
	dir     *os.Root
	unified bool // version 2, where files have other names
}

var cgroups atomic.Int64

// newCgroup makes one of a controller (freezer, cpu or memory). Its processes leave it when the test ends.
func newCgroup(t *testing.T, controller string) *cgroup {
	t.Helper()
	if os.Geteuid() != 0 {
		lacking.Skip(t, "control groups need root")
	}
	parent, unified := hierarchy(t, controller)
	removeStaleCgroups(t, parent)
	name := fmt.Sprintf("%s%d-%d", labPrefix, os.Getpid(), cgroups.Add(1))
	require.NoError(t, parent.Mkdir(name, 0o700))
	dir, err := parent.OpenRoot(name)
	require.NoError(t, err)
	c := &cgroup{t, dir, unified}
	t.Cleanup(func() {
		require.NoError(t, dir.Close())
		require.NoError(t, disband(parent, name))
		require.NoError(t, parent.Close())
	})
	return c
}

// hierarchy opens the directory that a group of its own is made in: this process's, where each controller has a hierarchy (version
// 1), or the top of the unified one, where groups with processes have no groups below.
func hierarchy(t *testing.T, controller string) (parent *os.Root, unified bool) {
	t.Helper()
	b, err := os.ReadFile("/proc/self/cgroup")
	require.NoError(t, err)
	kind, options, own := "cgroup2", "", "/"
	for line := range strings.Lines(string(b)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		require.Len(t, fields, 3, line)
		if slices.Contains(strings.Split(fields[1], ","), controller) {
			kind, options, own = "cgroup", fields[1], fields[2]
		}
	}
	line := []string{"-t", kind, "none"}
	if options != "" {
		line = append(line, "-o", options)
	}
	at := t.TempDir()
	if out, err := exec.CommandContext(t.Context(), "mount", append(line, at)...).CombinedOutput(); err != nil {
		lacking.Skip(t, fmt.Sprintf("no hierarchy of control groups can be mounted for %s: %s", controller, out))
	}
	parent, err = os.OpenRoot(filepath.Join(at, own))
	out, unmounted := exec.CommandContext(t.Context(), "umount", "-l", at).CombinedOutput()
	require.NoError(t, unmounted, "%s", out)
	require.NoError(t, err)
	if unified = kind == "cgroup2"; unified && controller != "freezer" { // which every group of version 2 has
		if err := parent.WriteFile("cgroup.subtree_control", []byte("+"+controller), 0); err != nil {
			lacking.Skip(t, fmt.Sprintf("control groups have no controller %s: %v", controller, err))
		}
	}
	return parent, unified
}

// disband lets the processes of a group go on outside of it, and removes it.
func disband(parent *os.Root, name string) error {
	thaw := map[string]string{"freezer.state": "THAWED", "cgroup.freeze": "0"}
	for file, value := range thaw {
		_ = parent.WriteFile(filepath.Join(name, file), []byte(value), 0) // a hierarchy has one of the two, or none
	}
	b, err := parent.ReadFile(filepath.Join(name, "cgroup.procs"))
	if err != nil {
		return err
	}
	for pid := range strings.FieldsSeq(string(b)) {
		_ = parent.WriteFile("cgroup.procs", []byte(pid), 0) // it may have ended meanwhile
	}
	for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) { // who was just killed is a member for a moment
		if err = parent.Remove(name); err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

// removeStaleCgroups removes those of runs that were killed.
func removeStaleCgroups(t *testing.T, parent *os.Root) {
	t.Helper()
	d, err := parent.Open(".")
	require.NoError(t, err)
	names, err := d.Readdirnames(-1)
	require.NoError(t, err)
	require.NoError(t, d.Close())
	for _, name := range names {
		if !stale(name) {
			continue
		}
		if err := disband(parent, name); !errors.Is(err, fs.ErrNotExist) { // another test removes them, too
			require.NoError(t, err)
		}
	}
}

func (c *cgroup) write(file, value string) {
	c.t.Helper()
	require.NoError(c.t, c.dir.WriteFile(file, []byte(value), 0), "%s to %s", value, file)
}

func (c *cgroup) add(pid int) {
	c.t.Helper()
	c.write("cgroup.procs", strconv.Itoa(pid))
}

// count reads a number from a file that has a name and a number on each line.
func (c *cgroup) count(file, name string) int {
	c.t.Helper()
	b, err := c.dir.ReadFile(file)
	require.NoError(c.t, err)
	for line := range strings.Lines(string(b)) {
		if fields := strings.Fields(line); len(fields) == 2 && fields[0] == name {
			n, err := strconv.Atoi(fields[1])
			require.NoError(c.t, err)
			return n
		}
	}
	require.FailNow(c.t, "no "+name, "%s: %s", file, b)
	return 0
}

// freeze stops all threads of its processes, and thaw lets them go on.
func (c *cgroup) freeze() {
	c.t.Helper()
	if c.unified {
		c.write("cgroup.freeze", "1")
	} else {
		c.write("freezer.state", "FROZEN")
	}
}

func (c *cgroup) thaw() {
	c.t.Helper()
	if c.unified {
		c.write("cgroup.freeze", "0")
	} else {
		c.write("freezer.state", "THAWED")
	}
}

// starve gives its processes so many milliseconds of processor time in each 100.
func (c *cgroup) starve(millis int) {
	c.t.Helper()
	if c.unified {
		c.write("cpu.max", fmt.Sprintf("%d 100000", millis*1000))
		return
	}
	c.write("cpu.cfs_period_us", "100000")
	c.write("cpu.cfs_quota_us", strconv.Itoa(millis*1000))
}

// feed ends starve.
func (c *cgroup) feed() {
	c.t.Helper()
	if c.unified {
		c.write("cpu.max", "max")
	} else {
		c.write("cpu.cfs_quota_us", "-1")
	}
}

// boundMemory has the kernel end whoever needs more, from now on.
func (c *cgroup) boundMemory(bytes int) {
	c.t.Helper()
	if c.unified {
		c.write("memory.max", strconv.Itoa(bytes))
	} else {
		c.write("memory.limit_in_bytes", strconv.Itoa(bytes))
	}
}

// killed is how many processes the kernel ended for want of memory.
func (c *cgroup) killed() int {
	c.t.Helper()
	if c.unified {
		return c.count("memory.events", "oom_kill")
	}
	return c.count("memory.oom_control", "oom_kill")
}

// Rows 22, 23, 24: the kernel stops all threads of the master, hardly gives it a processor, and ends it for want of memory. It is
// replaced, or is slow; elections come to an end, and what was acknowledged meanwhile is on two disks.
func TestMastersThatTheKernelHolds(t *testing.T) {
	t.Parallel()
	g := newControlledGroup(t)
	// After the group: whoever is frozen is let go before it is ended, which it could not be.
	frozen, starved, bounded := newCgroup(t, "freezer"), newCgroup(t, "cpu"), newCgroup(t, "memory")
	held := func(c *cgroup, hold func()) func(int) {
		return func(m int) {
			c.add(g.members[m].PID())
			hold()
		}
	}
	g.rows(
		fault{"the master is frozen", held(frozen, frozen.freeze), func(m int, at time.Time) {
			g.replaced(m, at)
			g.untroubled(100)
		}, func(int) { frozen.thaw() }},
		fault{"the master has 5 % of a processor", held(starved, func() { starved.starve(5) }), func(_ int, at time.Time) {
			g.eventually("the fault did not bite", func() bool { return starved.count("cpu.stat", "nr_throttled") > 50 }) // of 100 ms each
			g.untroubled(100)
			g.onTwoDisks(at)
		}, func(int) { starved.feed() }},
		fault{"the master is ended for want of memory", held(bounded, func() { bounded.boundMemory(1 << 20) }), func(m int, at time.Time) {
			g.replaced(m, at)
			g.ends(g.members[m].Process)
			require.Positive(t, bounded.killed(), "the fault did not bite")
			g.untroubled(100)
		}, func(m int) { g.start(m) }},
	)
}

// onTwoDisks requires that whatever was acknowledged since at is.
func (g *controlled) onTwoDisks(at time.Time) {
	g.t.Helper()
	for e := range g.ledger.begun(at) {
		if e.acknowledged {
			require.Contains(g.t, []string{"2", "3"}, e.copies, "%+v", e)
		}
	}
}

//go:build deploy

package deploy

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/testkit/lacking"
	"github.com/quorate/quorate/test/process"
)

// machine runs systemd on a host. The host's network and files survive a power cut.
type machine struct {
	base   host     // without systemd
	shared []string // directories of the real machine
	cgroup string   // without controllers; systemd needs one to track processes
	boot   *process.Process
}

// withSystemd makes all further commands of h run under systemd, which sees only the directories that the test uses.
func withSystemd(h *host) {
	t := h.t
	roots := strings.Fields(tool(t, "sh", "-c", "findmnt -n -t cgroup2 -o TARGET || true"))
	if _, err := os.Stat("/usr/lib/systemd/systemd"); err != nil || len(roots) == 0 {
		lacking.Skip(t, "this test needs systemd's programs (run make deps-release) and a mounted cgroup2 file system")
	}
	cgroup, err := os.MkdirTemp(roots[0], "quorate-test-")
	require.NoError(t, err)
	h.machine = &machine{base: *h, shared: []string{filepath.Dir(t.TempDir())}, cgroup: cgroup}
	h.machine.base.dir = "/"
	t.Cleanup(func() {
		h.powerOff()
		removeCgroup(t, cgroup)
	})
	h.powerOn()
}

// powerOn returns when systemd has started the enabled units.
func (h *host) powerOn() {
	m := h.machine
	m.base.sh("ip link set lan up")
	boot := m.base.spawn(slices.Concat([]string{
		"sh", "-ec", `echo $$ >"$0/cgroup.procs"; exec unshare --mount --pid --uts --ipc --cgroup --fork --kill-child sh "$@"`,
		m.cgroup, repo(h.t, "test/deploy/testdata/systemd.sh"), h.name,
	}, m.shared)...)
	m.boot = boot
	require.NoError(h.t, boot.WaitOutput(h.t.Context(), "booting"))
	h.until("systemctl is-active --quiet multi-user.target 2>/dev/null")
}

// init returns the process id of systemd: nsenter has forked unshare, and unshare has forked systemd.
func (m *machine) init(t *testing.T) string {
	pid := strconv.Itoa(m.boot.PID())
	for range 2 {
		pid = strings.TrimSpace(read(t, "/proc/"+pid+"/task/"+pid+"/children"))
	}
	return pid
}

// powerOff cuts the host's link, so that its peers see no closed connection, and then kills all its processes.
func (h *host) powerOff() {
	m := h.machine
	if m.boot == nil {
		return
	}
	m.base.sh("ip link set lan down")
	m.kill(h.t)
	m.base.sh("ip -4 addr flush dev lan to $1", vip)
}

func (m *machine) kill(t *testing.T) {
	pid, err := strconv.Atoi(m.init(t))
	require.NoError(t, err)
	systemd, err := os.FindProcess(pid)
	require.NoError(t, err)
	require.NoError(t, systemd.Kill())
	<-m.boot.Done()
	m.boot = nil
	removeCgroup(t, m.cgroup) // the next boot cannot enter a cgroup that has children
	require.NoError(t, os.Mkdir(m.cgroup, 0o700))
}

// removeCgroup waits until the processes of a cgroup are gone.
func removeCgroup(t *testing.T, root string) {
	var dirs []string
	require.NoError(t, filepath.WalkDir(root, func(name string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() {
			dirs = append(dirs, name)
		}
		return err
	}))
	for _, dir := range slices.Backward(dirs) {
		require.Eventually(t, func() bool { return os.Remove(dir) == nil }, patience, 10*time.Millisecond, "cannot remove the cgroup %s", dir)
	}
}

// property returns one of systemd's properties for each unit that matches a pattern.
func (h *host) property(name, units string) []string {
	return strings.Fields(h.sh(`systemctl list-units --all --plain --no-legend "$2" | cut -d' ' -f1 | xargs -r systemctl show --value -p "$1"`, name, units))
}

//go:build deploy

package deploy

import (
	"context"
	"fmt"
	"os"
	"os/exec"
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

// patience bounds every wait. Only a hang uses it up.
const patience = 2 * time.Minute

// host has its own network, processes and system directories. All of them disappear when the test ends.
type host struct {
	t    *testing.T
	name string
	pid  string   // of the process that holds the namespaces
	user string   // numeric id that commands run as
	dir  string   // their working directory
	env  []string // their whole environment

	patience time.Duration // for each script
	machine  *machine      // nil without systemd
}

// server is a background process of a host.
type server struct {
	*process.Process
	host *host
}

// repo returns the absolute path of a file of the repository.
func repo(t *testing.T, name string) string {
	root, err := process.ModuleRoot()
	require.NoError(t, err)
	return filepath.Join(root, name)
}

func read(t *testing.T, name string) string {
	content, err := os.ReadFile(name)
	require.NoError(t, err)
	return string(content)
}

// tool runs a program in the repository's root, outside any host, and returns its standard output.
func tool(t *testing.T, name string, args ...string) string {
	t.Helper()
	if _, err := exec.LookPath(name); err != nil {
		lacking.Skip(t, name+" is missing: run make deps-release")
	}
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = repo(t, ".")
	out, err := process.Run(cmd)
	require.NoError(t, err, "%s", out)
	return string(out)
}

// newHost starts a host that has only a loopback interface.
func newHost(t *testing.T, name, hostsFile string) *host {
	if os.Geteuid() != 0 {
		lacking.Skip(t, "namespaces and overlay mounts need root")
	}
	p, err := process.Start(process.Spec{Name: name, Path: "unshare", Args: []string{
		"--net", "--mount", "--pid", "--kill-child", "--mount-proc", "sh", "testdata/boot.sh", hostsFile,
	}})
	require.NoError(t, err)
	t.Cleanup(p.Kill)
	require.NoError(t, p.WaitOutput(t.Context(), "booted"))
	return &host{t: t, name: name, pid: strconv.Itoa(p.PID()), user: "0", dir: "/", patience: patience, env: []string{"PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}}
}

// newNetwork starts hosts on one bridge. They resolve each other's names through /etc/hosts.
func newNetwork(t *testing.T, names ...string) (hosts []*host) {
	address := func(i int) string { return "198.18.0." + strconv.Itoa(10+i) }
	var hostsFile strings.Builder
	for i, name := range names {
		fmt.Fprintln(&hostsFile, address(i), name)
	}
	bridge := newHost(t, "bridge", "")
	bridge.sh("ip link add br0 up type bridge")
	for i, name := range names {
		h, port := newHost(t, name, hostsFile.String()), "port"+strconv.Itoa(i)
		tool(t, "ip", "link", "add", "lan", "netns", h.pid, "type", "veth", "peer", "name", port, "netns", bridge.pid)
		bridge.sh("ip link set $1 master br0 up", port)
		h.sh("ip addr add $1/24 dev lan; ip link set lan up", address(i))
		hosts = append(hosts, h)
	}
	return hosts
}

// as returns a view of the host whose commands run as another user.
func (h *host) as(user string) *host {
	other := *h
	other.user = user
	return &other
}

func (h *host) spawn(argv ...string) *process.Process {
	enter := []string{"--target", h.pid, "--net", "--mount", "--pid=/proc/" + h.pid + "/ns/pid_for_children"}
	if h.machine != nil {
		enter = []string{"--target", h.machine.init(h.t), "--net", "--mount", "--pid", "--uts", "--ipc", "--cgroup"}
	}
	p, err := process.Start(process.Spec{Name: h.name, Path: "nsenter", Args: slices.Concat(enter,
		[]string{"--setuid", h.user, "--setgid", h.user, "env", "-i", "--default-signal", "-C", h.dir}, h.env, argv)})
	require.NoError(h.t, err)
	return p
}

// try runs a shell script and returns its output and whether it succeeded.
func (h *host) try(script string, args ...string) (string, bool) {
	h.t.Helper()
	p := h.spawn(append([]string{"sh", "-ec", script, "sh"}, args...)...)
	select {
	case <-p.Done():
	case <-time.After(h.patience):
		h.t.Fatalf("%s: timed out: %s %q\n%s", h.name, script, args, p.Tail())
	}
	return p.Output(), p.ExitCode() == 0
}

// sh runs a shell script that must succeed.
func (h *host) sh(script string, args ...string) string {
	h.t.Helper()
	out, ok := h.try(script, args...)
	require.True(h.t, ok, "%s: %s %q\n%s", h.name, script, args, out)
	return out
}

// until repeats a command until it succeeds.
func (h *host) until(command string, args ...string) {
	h.t.Helper()
	h.sh("until "+command+"; do sleep 0.3; done", args...)
}

// write creates a file that only root can change.
func (h *host) write(name, content string) {
	h.as("0").sh(`printf %s "$2" | install -D -m 644 /dev/stdin "$1"`, name, content)
}

func (h *host) start(argv ...string) server {
	s := server{h.spawn(argv...), h}
	h.t.Cleanup(func() {
		if h.t.Failed() {
			h.t.Logf("%s: %s", h.name, s.Tail())
		}
	})
	return s
}

func (s server) await(text string) server {
	s.host.t.Helper()
	ctx, cancel := context.WithTimeout(s.host.t.Context(), patience)
	defer cancel()
	require.NoError(s.host.t, s.WaitOutput(ctx, text))
	return s
}

// child is the process id of the server itself, which nsenter forked.
func (s server) child() string {
	return strings.TrimSpace(tool(s.host.t, "ps", "-o", "pid=", "--ppid", strconv.Itoa(s.PID())))
}

// stop signals only the server's first process, as a container runtime does, and returns the exit code.
func (s server) stop(signal string) int {
	tool(s.host.t, "kill", "-"+signal, s.child())
	return s.ExitCode()
}

// master waits until all brokers are in sync and returns the index of the one that accepts messages.
func master(brokers []*host) int {
	for _, h := range brokers {
		h.until("curl -fsS $1:5557/in-sync", h.name)
	}
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); {
		for i, h := range brokers {
			if _, ok := h.try("curl -fs $1:5557/writable", h.name); ok {
				return i
			}
		}
	}
	brokers[0].t.Fatal("no broker is writable")
	return -1
}

// checkFailover stops the master with a signal and expects another broker to serve every message. It returns the old master.
func checkFailover(t *testing.T, brokers []server, signal string) server {
	var hosts []*host
	for _, b := range brokers {
		hosts = append(hosts, b.host)
	}
	i := master(hosts)
	client := hosts[(i+1)%len(hosts)]
	client.until("quorate topic create orders")
	client.sh("quorate msg send orders before-failover --count 20")
	brokers[i].stop(signal)
	client.until("quorate msg send orders after-failover")
	client.until("quorate msg tail orders --from start --follow=false | grep after-failover") // earlier messages are readable by then
	require.Equal(t, 20, strings.Count(client.sh("quorate msg tail orders --from start --follow=false"), "before-failover"))
	return brokers[i]
}

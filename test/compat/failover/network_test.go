//go:build failover

package failover

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/process"
)

// clientIP is the bridge's address in the benchmark's own network namespace. The clients and the proxy run there.
const clientIP = "198.18.0.1"

func command(t *testing.T, format string, args ...any) {
	t.Helper()
	words := strings.Fields(fmt.Sprintf(format, args...))
	out, err := exec.CommandContext(context.WithoutCancel(t.Context()), words[0], words[1:]...).CombinedOutput() //nolint:gosec // fixed commands
	require.NoError(t, err, "%v: %s", words, out)
}

func createBridge(t *testing.T) {
	addrs, err := net.InterfaceAddrs()
	require.NoError(t, err)
	require.Empty(t, addrs, "the benchmark needs an empty network namespace: run make bench-failover")
	command(t, "ip link set lo up")
	command(t, "ip link add br0 address 02:00:00:00:00:01 up type bridge")
	command(t, "ip addr add %s/24 dev br0", clientIP)
}

// host is a network namespace on the bridge.
type host struct {
	t        *testing.T
	ip, port string
	pid      string // of the process that keeps the namespace alive
	servers  []*server
	store    string // its broker's directory
}

type server struct {
	*process.Process
	spec process.Spec
	addr string
}

var hostCount int

func newHost(t *testing.T) *host {
	keeper, err := process.Start(process.Spec{Name: "namespace", Path: "unshare", Args: []string{"--net", "sh", "-c", "echo ready; exec sleep infinity"}})
	require.NoError(t, err)
	require.NoError(t, keeper.WaitOutput(t.Context(), "ready"))
	hostCount++
	h := &host{t: t, ip: fmt.Sprint("198.18.0.", 10+hostCount), port: fmt.Sprint("port", hostCount), pid: strconv.Itoa(keeper.PID())}
	t.Cleanup(func() { h.kill(); keeper.Kill() })
	command(t, "ip link add %s up type veth peer name eth0 netns %s", h.port, h.pid)
	for _, step := range []string{"addr add " + h.ip + "/24 dev eth0", "link set eth0 up", "link set lo up"} {
		command(t, "nsenter -n -t %s ip %s", h.pid, step)
	}
	h.connect()
	return h
}

func (h *host) connect() { command(h.t, "ip link set %s master br0", h.port) }

// disconnect drops the host's packets in both directions. Its link stays up, so neither side is notified.
func (h *host) disconnect() { command(h.t, "ip link set %s nomaster", h.port) }

func (h *host) add(spec process.Spec, port string) {
	spec.Path, spec.Args = "nsenter", append([]string{"-n", "-t", h.pid, spec.Path}, spec.Args...)
	h.servers = append(h.servers, &server{spec: spec, addr: h.ip + ":" + port})
}

func (h *host) start() {
	for _, s := range h.servers {
		var err error
		s.Process, err = process.Start(s.spec)
		require.NoError(h.t, err)
	}
}

func (h *host) awaitListening() {
	for _, s := range h.servers {
		require.NoError(h.t, s.WaitFor(h.t.Context(), "listen on "+s.addr, func() bool { return process.Answers(s.addr) }))
	}
}

func (h *host) kill() {
	for _, s := range h.servers {
		if s.Process != nil {
			s.Kill()
		}
	}
}

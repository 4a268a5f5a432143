//go:build deploy

package deploy

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// site is a network of hosts as the manual assumes them: each runs systemd, has the deb in its home directory, and reaches the
// others with ssh. A host whose name does not begin with mq is for clients, and has no systemd.
type site struct {
	t     *testing.T
	hosts map[string]*host
}

func newSite(t *testing.T, names ...string) site {
	s, homes := site{t, map[string]*host{}}, t.TempDir()
	for _, h := range newNetwork(t, names...) {
		home := filepath.Join(homes, h.name)
		h.sh(`mkdir "$1"; cp "$2" "$1"; cp "$3"/* /usr/local/bin`, home, artifact(t, "*_"+runtime.GOARCH+".deb"), repo(t, "test/deploy/testdata/bin"))
		h.dir, h.env = home, append(h.env, "HOME="+home)
		s.hosts[h.name] = h
		if !strings.HasPrefix(h.name, "mq") {
			continue
		}
		withSystemd(h)
		t.Cleanup(func() {
			if t.Failed() && h.machine.boot != nil {
				out, _ := h.try("journalctl -q -p warning | grep -v 'port is open' | tail -n 20")
				t.Logf("%s:\n%s", h.name, out)
			}
		})
	}
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", filepath.Join(homes, "ssh"))
	require.NoError(t, err)
	sshd := &httptest.Server{Listener: listener, Config: &http.Server{Handler: s, ReadHeaderTimeout: patience}}
	sshd.Start()
	t.Cleanup(sshd.Close)
	return s
}

// ServeHTTP runs the command that testdata/bin/ssh sends.
func (s site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	command, err := io.ReadAll(r.Body)
	h := s.hosts[r.Host]
	if err != nil || h == nil || h.machine != nil && h.machine.boot == nil {
		http.Error(w, "cannot connect to "+r.Host, http.StatusBadGateway)
		return
	}
	if p := h.spawn("sh", "-c", string(command)); p.ExitCode() != 0 {
		http.Error(w, p.Output(), http.StatusInternalServerError)
	}
}

// named returns the hosts that a text mentions. "Every host" stands for the three of the deployment guide.
func (s site) named(text string) (hosts []*host) {
	for _, name := range regexp.MustCompile(`mq\d`).FindAllString(strings.Replace(text, "every host", "mq1 mq2 mq3", 1), -1) {
		require.Contains(s.t, s.hosts, name)
		hosts = append(hosts, s.hosts[name])
	}
	return hosts
}

// where returns the hosts that the first line of a block names.
func (s site) where(block string) []*host {
	first, _, _ := strings.Cut(block, "\n")
	require.Regexp(s.t, `^# On (every host|mq\d)`, first, "a block of the manual must say where it runs")
	return s.named(first)
}

// follow runs blocks of the manual on their hosts, and returns the output.
func (s site) follow(blocks ...string) (output string) {
	s.t.Helper()
	for _, block := range blocks {
		for _, h := range s.where(block) {
			output += h.sh(block)
		}
	}
	return output
}

// pids returns the main processes of the running units that match a pattern.
func (s site) pids(hosts, units string) (all []string) {
	for _, h := range s.named(hosts) {
		all = append(all, slices.DeleteFunc(h.property("MainPID", units+".service"), func(pid string) bool { return pid == "0" })...)
	}
	require.NotEmpty(s.t, all)
	return all
}

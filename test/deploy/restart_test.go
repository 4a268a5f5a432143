//go:build deploy

package deploy

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// unit holds the settings of a systemd unit, as "Section.Key".
type unit map[string]string

func readUnit(t *testing.T, role string) unit {
	u, section := unit{}, ""
	for line := range strings.Lines(read(t, repo(t, "packaging/systemd/quorate-"+role+".service"))) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "[") {
			section = strings.Trim(line, "[]")
		} else if key, value, ok := strings.Cut(line, "="); ok {
			u[section+"."+key] = value
		}
	}
	return u
}

// requireRestart applies systemd.service(5) to an exit status, which is negative after a signal.
func (u unit) requireRestart(t *testing.T, status int, cause string) {
	t.Helper()
	require.NotZero(t, status, cause)
	require.Equal(t, "on-failure", u["Service.Restart"])
	exempt := strings.Fields(u["Service.RestartPreventExitStatus"] + " " + u["Service.SuccessExitStatus"])
	require.NotContains(t, exempt, strconv.Itoa(status), cause)
	require.Empty(t, exempt, "signals can be exempted by name")
	require.Equal(t, "0", u["Unit.StartLimitIntervalSec"], "systemd gives up after five quick failures")
}

func TestTemplateUnitDiffersOnlyInItsFiles(t *testing.T) {
	want, template := readUnit(t, "broker"), readUnit(t, "broker@")
	want["Unit.Description"] += " of the replica group %i"
	want["Service.EnvironmentFile"] += "@%i"
	want["Service.ExecStart"] = strings.Replace(want["Service.ExecStart"], "broker.conf", "broker.%i.conf", 1)
	require.Equal(t, want, template)
}

func TestUnitsRestartAfterEveryCrashAndFailedStart(t *testing.T) {
	t.Parallel()
	const address = "198.18.0.1"
	for role, keys := range map[string]string{
		"namesrv":    "",
		"broker":     "namesrvAddr=127.0.0.1:9876\nbrokerIP1=127.0.0.1\nbrokerIP2=127.0.0.1\n",
		"controller": "controllerDLegerGroup=g\ncontrollerDLegerPeers=n0-" + address + ":9877\ncontrollerDLegerSelfId=n0\nclusterKeyFile=/etc/quorate/key\n",
		"proxy":      "namesrvAddr=127.0.0.1:9876\n",
		"standalone": "",
	} {
		t.Run(role, func(t *testing.T) {
			u, h := readUnit(t, role), newHost(t, role, "")
			h.sh(`tar -xzf "$1" -C /usr --strip-components=1 --wildcards '*/bin/quorate'; mkdir -p /var/lib/quorate /etc/quorate
				umask 077; quorate generate key >/etc/quorate/key`, artifact(t, tarball))
			h.env = append(h.env, "HOME=/var/lib/quorate", "QUORATE_ARGS=--set metricsPromExporterPort=5557")
			if role == "standalone" {
				h.env[len(h.env)-1] += " --host " + address
			}
			command := []string{"sh", "-c", "exec " + u["Service.ExecStart"]}
			if role != "standalone" {
				u.requireRestart(t, h.start(command...).ExitCode(), "the configuration file is not there yet")
				h.write("/etc/quorate/"+role+".conf", keys+"bindAddress="+address+"\n")
			}
			u.requireRestart(t, h.start(command...).await("cannot assign").ExitCode(), "the address is not up yet")
			h.sh("ip addr add $1/32 dev lo", address)

			// The limit is enough to load the binary, but not for its heap.
			starved := h.start(slices.Concat([]string{"prlimit", "--data=50000000"}, command)...).await("fatal error")
			require.Equal(t, 2, starved.ExitCode())
			u.requireRestart(t, starved.ExitCode(), "out of memory")
			for _, signal := range []string{"SEGV", "ABRT", "KILL", "TERM"} {
				s := h.start(command...)
				h.until("curl -fs 127.0.0.1:5557/metrics -o /dev/null")
				if status := s.stop(signal); signal != "TERM" {
					u.requireRestart(t, status, signal)
				}
			}
		})
	}
}

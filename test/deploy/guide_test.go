//go:build deploy

package deploy

import (
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const guide = "docs/operations/deployment.md"

// shellBlocks returns the sh code blocks of a page, from a heading to the next second-level heading.
func shellBlocks(t *testing.T, page, heading string) (blocks []string) {
	_, section, _ := strings.Cut(read(t, repo(t, page)), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, m := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, m[1])
	}
	require.NotEmpty(t, blocks, "%s has no commands under %q", page, heading)
	return blocks
}

func TestDeploymentGuideReachesFailover(t *testing.T) {
	t.Parallel()
	homes := t.TempDir()
	hosts := newNetwork(t, "mq1", "mq2", "mq3")
	for _, h := range hosts {
		home := filepath.Join(homes, h.name)
		h.sh(`mkdir "$1"; cp "$2" "$1"; cp "$3"/* /usr/local/bin`, home, artifact(t, "*_"+runtime.GOARCH+".deb"), repo(t, "test/deploy/testdata/bin"))
		h.dir, h.env = home, append(h.env, "HOME="+home)
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(h.try("tail -n 20 /run/*.log"))
			}
		})
	}
	var failed *host
	for _, block := range shellBlocks(t, guide, "Three hosts with automatic failover") {
		switch where, _, _ := strings.Cut(block, "\n"); where {
		case "# On every host":
			for _, h := range hosts {
				h.sh(block)
			}
		case "# On mq1":
			hosts[0].sh(block)
		case "# On a surviving host":
			checkQueriedMetricsExist(t, hosts[0])
			// The worst host to lose is mq1: it is first in every address list and usually runs the Controller leader.
			failed = hosts[0]
			if master(hosts) != 0 {
				failed.until("quorate drain mq2:10911")
				failed.until("quorate drain mq3:10911")
				failed.sh("quorate drain --resume mq2:10911; quorate drain --resume mq3:10911")
			}
			require.Zero(t, master(hosts))
			failed.sh("ip link set lan down; systemctl poweroff")
			began := time.Now()
			require.Regexp(t, `(?s)SEND_OK.*\n100\n$`, hosts[1].sh(block))
			t.Logf("messages were sent and read back %s after the master's host was lost", time.Since(began))
		case "# On the restarted host":
			failed.sh("ip link set lan up; systemctl default")
			failed.sh(block)
		default:
			t.Fatalf("a block of the guide does not say where it runs: %s", where)
		}
	}
	require.NotNil(t, failed, "the guide has no failover")
	require.NotEqual(t, failed.name, hosts[master(hosts)].name)

	failed.until("quorate node config set 127.0.0.1:10911 fileReservedTime=99")
	failed.sh("grep 'fileReservedTime *= *99' /etc/quorate/broker.conf")
	require.Empty(t, failed.sh("systemd-analyze verify --recursive-errors=no /usr/lib/systemd/system/quorate-*.service"))
	failed.sh("dpkg --purge quorate; test ! -e /usr/bin/quorate; test -d /var/lib/quorate/store/commitlog; test -f /etc/quorate/cluster.key")
}

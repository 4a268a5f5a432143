//go:build deploy

package deploy

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestSharedHostsGrowAndRoll follows the manual on hosts with several brokers each.
func TestSharedHostsGrowAndRoll(t *testing.T) {
	t.Parallel()
	s := newSite(t, "mq1", "mq2", "mq3", "mq4", "mq7")
	admin := s.hosts["mq1"]
	admin.patience = 5 * time.Minute // for a roll
	setup := shellBlocks(t, guide, "Several replica groups")
	for _, h := range s.named("mq4 mq7") {
		h.sh(setup[0])
	}
	for _, h := range s.hosts {
		h.sh(`echo 'QUORATE_ARGS="--set passOnMillis=500"' >/etc/default/quorate-broker`)
	}
	s.follow(setup...)
	s.follow(shellBlocks(t, scaling, "Add a replica group on hosts in use")...)
	admin.until("quorate cluster health")
	admin.sh("quorate topic create orders")
	admin.until("quorate msg send orders stored --count 100")
	pids := func(hosts, units string) (all []string) {
		for _, h := range s.named(hosts) {
			all = append(all, strings.Fields(h.sh("cat /run/"+units+".pid"))...)
		}
		return all
	}

	out, moved := admin.try("quorate cluster replace mq3 mq2 --broker broker-c --yes")
	require.False(t, moved, out)
	require.Contains(t, out, "nothing was changed", "mq2 is a member already")
	untouched := pids("mq1 mq2", "quorate-*")
	move := shellBlocks(t, scaling, "Move a replica")
	require.Contains(t, s.follow(move[:3]...), "mq3:10931 is still running")
	out, _ = admin.try("quorate cluster operation ls -o json")
	require.Contains(t, out, "cluster replace mq3 mq4 --broker=broker-c")
	s.follow(move[3:]...)
	members := admin.sh("quorate cluster ls")
	require.NotContains(t, members, "mq3:10931")
	for _, address := range []string{"mq3:10911", "mq3:10921", "mq3:10941", "mq4:10911"} {
		require.Contains(t, members, address)
	}

	s.hosts["mq3"].sh("ip link set lan down; systemctl poweroff")
	replace := shellBlocks(t, maintenance, "Replace a host")
	s.follow(replace[:2]...)
	s.hosts["mq7"].sh("systemctl enable --now quorate-broker@broker-b quorate-broker@broker-d")
	s.follow(replace[2:]...)
	require.NotContains(t, admin.sh("quorate cluster ls"), "mq3")
	require.Equal(t, untouched, pids("mq1 mq2", "quorate-*"))

	const hosts = "mq1 mq2 mq4 mq7"
	before := pids(hosts, "quorate-broker*")
	require.Len(t, before, 12)
	roll := shellBlocks(t, maintenance, "Restart or upgrade")
	require.Contains(t, s.follow(roll[0]), "ssh mq7 sudo systemctl restart quorate-broker@broker-d\n")
	s.follow(strings.TrimSpace(roll[1]) + " --role broker")
	for i, pid := range pids(hosts, "quorate-broker*") {
		require.NotEqual(t, before[i], pid)
	}
	admin.until(`[ "$(quorate msg tail orders --from start --follow=false | grep -c stored)" -ge 100 ]`)
	require.Empty(t, admin.sh("systemd-analyze verify --recursive-errors=no /usr/lib/systemd/system/quorate-broker@.service"))
}

//go:build chaos

package chaos

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// acting is a group of two that degrades to one by rule.
func acting() map[string]string {
	return map[string]string{"enableSlaveActingMaster": "true", "enableAutoInSyncReplicas": "true"}
}

// degrades makes a fault bite: sends are acknowledged with one copy; then it is taken back, and they have two again.
func (g *group) degrades(fault, repair func()) {
	g.t.Helper()
	g.copiesBecome(2, time.Now())
	began := time.Now()
	fault()
	g.copiesBecome(1, began)
	g.acked(50)
	repaired := time.Now()
	repair()
	g.copiesBecome(2, repaired)
}

// Two copies of two: without its replica a message is stored and not acknowledged; row 3, row 20.
func TestTwoOfTwoCopies(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, 2, nil)
	g.members[1].Kill()
	g.refusals(20)
	g.start(1)
	g.acked(100)
	require.NoError(t, g.members[1].Signal(syscall.SIGSTOP))
	g.refusals(20)
	require.NoError(t, g.members[1].Signal(syscall.SIGCONT))
	g.acked(100)
	g.settle()
}

// Two copies of three: any one replica may be away, both may not; row 3.
func TestTwoOfThreeCopies(t *testing.T) {
	g := newGroup(t, 3, 2, nil)
	g.members[1].Kill()
	g.acked(100)
	require.NoError(t, g.members[2].Signal(syscall.SIGSTOP))
	g.refusals(20)
	require.NoError(t, g.members[2].Signal(syscall.SIGCONT))
	g.acked(100)
	g.start(1)
	g.copiesReach(3)
	require.NoError(t, g.members[2].Signal(syscall.SIGSTOP)) // Count passes through the other
	g.untroubled(100)
	require.NoError(t, g.members[2].Signal(syscall.SIGCONT))
	g.settle()
}

// Three copies of four.
func TestThreeOfFourCopies(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 4, 3, nil)
	g.members[3].Kill()
	g.acked(100)
	g.members[2].Kill()
	g.refusals(20)
	g.start(2)
	g.acked(100)
	g.start(3)
	g.settle()
}

// Two replicas that degrade 2→1 and return; row 79.
func TestTwoDegradeToOneAndReturn(t *testing.T) {
	g := newGroup(t, 2, 2, acting())
	g.degrades(func() { g.members[1].Kill() }, func() { g.start(1) })
	g.degrades(func() { require.NoError(t, g.members[1].Signal(syscall.SIGSTOP)) }, func() { require.NoError(t, g.members[1].Signal(syscall.SIGCONT)) })
	g.degrades(func() { require.NoError(t, g.members[1].Stop(patience)) }, func() { g.start(1) })
	g.settle()
}

// Without automatic degradation the same group refuses before it stores.
func TestActingWithoutDegradationRefuses(t *testing.T) {
	g := newGroup(t, 2, 2, map[string]string{"enableSlaveActingMaster": "true"})
	g.members[1].Kill()
	from := time.Now()
	g.eventually("not refused before the append", func() bool { // the ledger holds the broker to it
		run := 0
		for e := range g.ledger.begun(from) {
			if run++; !e.refused {
				run = 0
			}
		}
		return run >= 50
	})
	g.start(1)
	g.acked(300)
	g.settle()
}

// Rows 32, 33, 41: silence in both directions, and in each alone, with the connection left half open.
func TestPartitions(t *testing.T) {
	g := newGroup(t, 2, 2, acting())
	replica, master := g.members[1].host, g.members[0].host
	g.degrades(func() { g.lab.cut(replica) }, func() { g.lab.heal(replica) })
	for _, way := range [][2]int{{master, replica}, {replica, master}} {
		ends := g.session(0, 1)
		g.degrades(func() {
			g.lab.mute(way[0], way[1])
			ends()
		}, func() { g.lab.unmute(way[0], way[1]) })
	}
	g.settle()
}

// Row 49 at a replica: it stops acknowledging, and goes on by itself when there is space.
func TestFullDiskOfAReplica(t *testing.T) {
	l := newLab(t, 2)
	dir := tmpfs(t, "96m")
	g := newGroupIn(t, l, 2, 2, acting(), map[int]string{1: filepath.Join(dir, "data")})
	ballast := filepath.Join(dir, "ballast")
	g.copiesBecome(2, time.Now())
	fill(t, ballast)
	stop := g.flood() // its prepared files fill up
	g.copiesReach(1)
	stop()
	g.copiesBecome(1, time.Now())
	repaired := time.Now()
	require.NoError(t, os.Remove(ballast))
	g.copiesBecome(2, repaired)
	g.settle()
}

func tmpfs(t *testing.T, size string) string {
	t.Helper()
	dir := t.TempDir()
	out, err := exec.CommandContext(t.Context(), "mount", "-t", "tmpfs", "-o", "size="+size, "tmpfs", dir).CombinedOutput()
	require.NoError(t, err, "%s", out)
	t.Cleanup(func() {
		out, err := exec.Command("umount", "-l", dir).CombinedOutput() //nolint:noctx // the test is over
		require.NoError(t, err, "%s", out)
	})
	return dir
}

// Rows 44 and 46, I5: after a failed fsync a replica is no copy any more, and a master takes nothing, however well later
// ones go, until a restart has verified what is on disk.
func TestFailingFsyncInAGroup(t *testing.T) {
	needStrace(t)
	g := newGroup(t, 2, 2, acting())
	g.copiesBecome(2, time.Now())
	began := time.Now()
	failing := inject(t, g.members[1].PID(), "fdatasync,fsync", "error=EIO")
	g.copiesBecome(1, began)
	g.says(1, writeFailed)
	failing.end()
	calm := time.Now()
	time.Sleep(time.Second) // a replica that tried again would be back by now
	g.acked(100)
	for e := range g.ledger.begun(calm) {
		require.False(t, e.acknowledged && e.copies != "1", "a replica whose fsync failed counts again: %+v", e)
	}
	g.members[1].Kill()
	g.start(1)
	g.copiesBecome(2, time.Now())

	failing = inject(t, g.members[0].PID(), "fdatasync,fsync", "error=EIO")
	g.says(0, "writes are disabled")
	failing.end()
	g.refuses(200, "writes went on after a failed fsync")
	g.members[0].Kill()
	g.start(0)
	g.copiesBecome(2, time.Now())
	g.settle()
}

// Rows 53 and 54: an fsync that takes long. A replica counts no more until it goes on; a master waits and answers no
// success before the flush.
func TestStalledFsyncInAGroup(t *testing.T) {
	needStrace(t)
	g := newGroup(t, 2, 2, acting())
	var stalled *injection
	g.degrades(
		func() { stalled = inject(t, g.members[1].PID(), "fdatasync,fsync", "delay_enter=3s") },
		func() { stalled.end() },
	)
	const stall = 2 * time.Second
	stalled = inject(t, g.members[0].PID(), "fdatasync,fsync", "delay_enter=2s")
	from := time.Now()
	var during []entry
	g.eventually("no send ends while the master's disk stands still", func() bool {
		during = slices.Collect(g.ledger.begun(from))
		return len(during) >= groupSenders
	})
	stalled.end()
	for _, e := range during {
		require.False(t, e.acknowledged && e.answered.Sub(e.called) < stall, "acknowledged before the flush: %+v", e)
	}
	g.acked(100)
	g.settle()
}

// Row 85: each member in turn stops and starts under load, the master too.
func TestRollingRestart(t *testing.T) {
	g := newGroup(t, 3, 2, nil)
	for _, id := range []int{1, 2, 0} {
		require.NoError(t, g.members[id].Stop(patience))
		require.Zero(t, g.members[id].ExitCode())
		if id > 0 {
			g.acked(50)
		}
		g.start(id)
		g.copiesReach(3)
	}
	g.settle()
}

// Rows 4 and 5: every member killed in turn, and then all at once.
func TestKillsOfEveryMember(t *testing.T) {
	g := newGroup(t, 3, 2, nil)
	for _, id := range []int{0, 1, 2} {
		g.members[id].Kill()
		g.start(id)
		g.acked(50)
	}
	for _, m := range g.members {
		require.NoError(t, m.Signal(syscall.SIGKILL))
	}
	for id, m := range g.members {
		<-m.Done()
		g.start(id)
	}
	g.acked(100)
	g.settle()
}

// Row 39: a link that carries less than what is written. The gap rule takes the replica out, and in when it has caught up.
func TestNarrowLink(t *testing.T) {
	set := acting()
	set["haMaxGapNotInSync"] = "32768"
	set["haReplicaStallTimeoutMillis"] = "0"
	set["haHousekeepingInterval"], set["brokerNotActiveTimeoutMillis"] = "20000", "20000"
	g := newGroup(t, 2, 2, set)
	g.copiesBecome(2, time.Now())
	began := time.Now()
	g.lab.narrow(g.members[1].host, 400)
	stop := g.flood()
	g.copiesBecome(1, began)
	g.acked(100)
	stop()
	repaired := time.Now()
	g.lab.widen(g.members[1].host)
	g.copiesBecome(2, repaired)
	g.settle()
}

// The same narrow link without automatic degradation, with as many copies asked for as there are brokers: a peak of load that
// the link cannot carry is a peak of refusals, which ends with it (how to choose haMaxGapNotInSync).
func TestNarrowLinkWithoutDegradationRefuses(t *testing.T) {
	g := newGroup(t, 2, 2, map[string]string{
		"enableSlaveActingMaster": "true", "haMaxGapNotInSync": "32768", "haReplicaStallTimeoutMillis": "0",
		"haHousekeepingInterval": "20000", "brokerNotActiveTimeoutMillis": "20000",
	})
	g.lab.narrow(g.members[1].host, 400)
	stop := g.flood()
	g.refusals(50)
	stop()
	g.lab.widen(g.members[1].host)
	g.acked(300)
	g.settle()
}

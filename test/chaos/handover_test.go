//go:build chaos

package chaos

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The lease outlasts the test and the master keeps sending heartbeats, so only its health can replace it.
func TestMasterThatCannotServeHandsOver(t *testing.T) {
	needStrace(t)
	t.Parallel()
	keys := defaultTiming()
	keys["earlyElectionSilenceMillis"] = "8000" // a slow fsync of the promised epoch also delays heartbeats
	g := setup{lease: time.Hour, raftMillis: "1000", keys: keys}.start(t)
	replacedFor := func(reason string) func(int, time.Time) {
		return func(master int, at time.Time) {
			g.replaced(master, at)
			_, state := g.controls()
			elections := state.Groups[0].Elections
			require.Contains(t, elections[len(elections)-1].Reason, reason)
		}
	}
	var slow *injection
	g.rows(
		fault{
			"the master is cut from both replicas", func(m int) { g.lab.apart(g.brokerHosts(m), g.brokerHosts(others(m))) },
			replacedFor("cannot reach the other members"), func(m int) { g.lab.join(g.brokerHosts(m), g.brokerHosts(others(m))) },
		},
		fault{
			"each fsync of the master takes 2 s", func(m int) { slow = inject(t, g.members[m].PID(), "fdatasync", "delay_enter=2000000") },
			replacedFor("fsync is slow"), func(int) { slow.end() },
		},
	)
}

// Only the master and one replica have the newest messages. That replica pauses, and the master's disk is rolled back in place.
func TestSnapshotDoesNotCountInAnElection(t *testing.T) {
	t.Parallel()
	g := newPatientGroup(t, map[string]string{"haMaxTimeSlaveNotCatchup": "600000", "haSendHeartbeatInterval": "600000"})
	signal := func(id int, s syscall.Signal) { require.NoError(t, g.members[id].Signal(s)) }
	var lagging, whole int
	g.rows(fault{"the master is rolled back to a snapshot", func(m int) {
		lagging, whole = others(m)
		data, snapshot := g.members[m].data, filepath.Join(t.TempDir(), "data")
		signal(m, syscall.SIGSTOP)
		copyDir(t, data, snapshot)
		signal(m, syscall.SIGCONT)
		g.lab.apart(g.brokerHosts(m), g.brokerHosts(lagging))
		g.acked(50)
		g.goesOn(m, time.Now()) // the Controllers have heard of the messages since the snapshot
		signal(whole, syscall.SIGSTOP)
		g.members[m].Kill()
		// The snapshot of a disk keeps the creation time of this file, by which a copy would be refused.
		require.NoError(t, os.Rename(filepath.Join(data, "brokerIncarnation"), filepath.Join(snapshot, "brokerIncarnation")))
		require.NoError(t, os.RemoveAll(data))
		require.NoError(t, os.Rename(snapshot, data))
		g.lab.join(g.brokerHosts(m), g.brokerHosts(lagging))
		g.start(m)
	}, func(m int, at time.Time) {
		g.eventually("the election does not wait for the paused replica", func() bool {
			_, state := g.controls()
			waits := state.Groups[0].WaitsFor
			return strings.Contains(waits, "1 of 2 reports") && strings.Contains(waits, "shorter than they last reported")
		})
		signal(whole, syscall.SIGCONT)
		g.replaced(m, at)
	}, nil})
}

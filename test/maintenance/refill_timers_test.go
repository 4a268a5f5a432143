package maintenance_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/test/cluster"
)

// runWithUnindexedTimer restarts a member on a disk of which percent is used, without its timer index and without the file that has
// the first of two pending timers.
func runWithUnindexedTimer(t *testing.T, id int, percent uint64, test func(b *backlog)) {
	t.Parallel()
	cluster.Run(t, cluster.FakeTime, func(_ *testing.T, rig *cluster.Cluster) {
		b := staticBacklog(rig, 2, nil)
		for _, body := range []string{"missing", "retained"} {
			b.OK(b.SendTo(0, "Later", body, "TIMER_DELAY_MS\x01180000"))
			for range 6 {
				b.OK(b.SendTo(0, "Filler", strings.Repeat("x", 200<<10), ""))
			}
		}
		b.AwaitTimers(1, 2)
		n := b.Nodes[id]
		b.Stop(id)
		require.NoError(b, n.Disk.Remove(n.Dir+"/commitlog/00000000000000000000"))
		require.NoError(b, vfs.RemoveTree(n.Disk, n.Dir+"/quorate-timers"))
		b.disks[id].percent.Store(percent)
		b.Start(id)
		test(b)
	})
}

func (b *backlog) awaitBothTimers() {
	b.Helper()
	time.Sleep(2 * time.Minute)
	cluster.Wait(b, func() bool { return slices.Contains(b.Bodies(0, "Later"), "retained") })
	require.ElementsMatch(b, []string{"missing", "retained"}, b.Bodies(0, "Later"))
}

func TestAMasterWithRoomWaitsForTimersThatWereNeverIndexed(t *testing.T) {
	runWithUnindexedTimer(t, 0, 10, func(b *backlog) {
		b.awaitWhole(0)
		b.awaitBothTimers()
	})
}

func TestAFullMasterReportsTheUnindexedTimersThatItGivesUp(t *testing.T) {
	runWithUnindexedTimer(t, 0, 87, func(b *backlog) {
		cluster.Wait(b, func() bool { return b.begin(0) >= 2<<20 }, "no forced deletion")
		require.Regexp(b, "timers may be lost.*timers_max=1", b.Nodes[0].Log())
		time.Sleep(3 * time.Minute)
		cluster.Wait(b, func() bool { return slices.Contains(b.Bodies(0, "Later"), "retained") })
	})
}

func TestAReplicaPassesUnindexedTimersOnceItsMasterHasCopiedThem(t *testing.T) {
	runWithUnindexedTimer(t, 1, 87, func(b *backlog) {
		cluster.Wait(b, func() bool { return b.begin(1) >= 2<<20 }, "no forced deletion")
		b.AwaitTimers(1, 2)
		b.awaitBothTimers()
	})
}

func TestARefillDoesNotRepeatATimerThatWasDeliveredBeforeTheFirstIndexedOne(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.FakeTime, func(_ *testing.T, rig *cluster.Cluster) {
		b := staticBacklog(rig, 2, nil)
		b.OK(b.SendTo(0, "Later", "delivered", "TIMER_DELAY_MS\x0120000"))
		for range 6 {
			b.OK(b.SendTo(0, "Filler", strings.Repeat("x", 200<<10), ""))
		}
		cluster.Wait(b, func() bool { return slices.Contains(b.Bodies(0, "Later"), "delivered") })
		b.OK(b.SendTo(0, "Later", "pending", "TIMER_DELAY_MS\x01180000"))
		n := b.Nodes[0]
		b.Stop(0)
		require.NoError(b, n.Disk.Remove(n.Dir+"/commitlog/00000000000000000000"))
		require.NoError(b, vfs.RemoveTree(n.Disk, n.Dir+"/quorate-timers"))
		b.disks[0].percent.Store(82) // too full for a refill
		b.Start(0)
		b.AwaitTimers(0, 1)
		b.disks[0].percent.Store(10)
		b.awaitWhole(0)
		time.Sleep(3 * time.Minute)
		cluster.Wait(b, func() bool { return slices.Contains(b.Bodies(0, "Later"), "pending") })
		require.Equal(b, []string{"delivered", "pending"}, b.Bodies(0, "Later"))
	})
}

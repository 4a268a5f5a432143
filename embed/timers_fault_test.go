package embed_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/vfs"
	"github.com/quorate/quorate/protocol"
)

func (g *replicas) fillLogFile() {
	g.Helper()
	for range 3 {
		g.ok(g.sendTo(0, "Filler", strings.Repeat("x", 500<<10), ""))
	}
}

// through waits for a timer that is due after all that are due now, and returns the topic's earlier messages.
func (g *replicas) through(id int, topic string) (bodies []string) {
	g.Helper()
	g.ok(g.sendTo(id, topic, "last", timerIn(time.Millisecond)))
	require.Eventually(g, func() bool { bodies = g.bodies(id, topic); return slices.Contains(bodies, "last") }, time.Minute, 20*time.Millisecond)
	return bodies[:len(bodies)-1]
}

func TestPromotedLateReplicaDeliversPendingTimersOnce(t *testing.T) {
	t.Parallel()
	for delay := time.Second; ; delay *= 2 {
		g := newGroup(t, 1, map[string]string{"recallMessageEnable": "true"}, map[int]map[string]string{0: {"brokerRole": "ASYNC_MASTER"}})
		g.stop(1)
		require.NoError(t, os.RemoveAll(g.dirs[1]))
		began := time.Now()
		g.ok(g.sendTo(0, "T", "delivered", timerIn(time.Millisecond)))
		g.ok(g.sendTo(0, "T", "pending", timerIn(delay)))
		handle := g.ok(g.sendTo(0, "T", "recalled", timerIn(time.Hour))).Ext.Get("recallHandle")
		g.ok(g.ask(0, &protocol.RecallMessageRequest{Topic: "T", RecallHandle: handle}, nil))
		g.fillLogFile() // an empty replica would start at the last file
		g.start(1)
		g.awaitOffsetSync(1)
		g.equal()
		g.stop(1)
		g.stop(0)
		if time.Since(began) >= delay { // the master may have delivered it
			continue
		}
		g.keys[1] = g.keys[0]
		g.start(1)
		g.awaitTimers(1, 0)
		require.Equal(t, []string{"delivered", "pending"}, g.through(1, "T"))
		return
	}
}

// fullUntilCleaned is a disk that is 95% full while it has the first and the second CommitLog file.
type fullUntilCleaned struct {
	vfs.FS
	root string
}

func (d fullUntilCleaned) Usage(string) (vfs.Usage, error) {
	exists := func(offset int) bool {
		_, err := d.Stat(fmt.Sprintf("%s/commitlog/%020d", d.root, offset))
		return err == nil
	}
	if exists(0) && exists(1<<20) {
		return vfs.Usage{Total: 100 << 30, Free: 5 << 30}, nil
	}
	return vfs.Usage{Total: 100 << 30, Free: 95 << 30}, nil
}

func TestGroupWithPendingTimersRecoversFromFullDisks(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, map[string]string{"inSyncReplicas": "2"}, nil)
	g.both()
	g.ok(g.sendTo(0, "T", "pending", timerIn(time.Hour)))
	g.fillLogFile()
	for id := range 2 {
		g.stop(id)
		g.disks = append(g.disks, &stallable{FS: fullUntilCleaned{vfs.OS(), g.dirs[id]}})
		g.keys[id]["cleanResourceInterval"] = "100"
	}
	g.start(0)
	g.start(1)
	for id := range 2 {
		require.Eventually(t, func() bool { return g.runtime(id)["commitLogMinOffset"] == "1048576" }, time.Minute, 20*time.Millisecond)
		g.awaitTimers(id, 1)
	}
	g.sendsBecome(protocol.Success)
}

func TestActingMasterOvertakesUnroutableTimers(t *testing.T) {
	t.Parallel()
	for delay := 500 * time.Millisecond; ; delay *= 2 {
		ns := actingNameServer(t)
		g := newGroupAt(t, "g", ns, 1, actingKeys("enableRemoteEscape", "true"), nil)
		other := newGroupAt(t, "other", ns, 0, map[string]string{"brokerRole": "ASYNC_MASTER"}, nil)
		other.ok(other.sendTo(0, "Shared", "first", ""))
		g.both()
		began := time.Now()
		for i, topic := range []string{"Local", "Shared", "AlsoLocal", "Local", "Shared"} {
			g.ok(g.sendTo(0, topic, fmt.Sprint(i), timerIn(delay)))
		}
		g.both()
		g.stop(0)
		if time.Since(began) >= delay { // the master may have delivered some
			continue
		}
		require.Eventually(t, func() bool { return slices.Contains(other.bodies(0, "Shared"), "4") }, time.Minute, 20*time.Millisecond)
		require.Contains(t, other.bodies(0, "Shared"), "1")
		g.awaitTimers(1, 3)
		g.start(0)
		g.both()
		require.Empty(t, g.through(0, "Shared"))
		require.Equal(t, []string{"0", "3"}, g.bodies(0, "Local"))
		require.Equal(t, []string{"2"}, g.bodies(0, "AlsoLocal"))
		return
	}
}

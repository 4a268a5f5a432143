package cluster_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/cluster"
)

// xorLogByte flips the lowest bit of a byte in a member's first CommitLog file.
func xorLogByte(g *cluster.Group, id, at int) {
	g.Helper()
	f, err := g.Nodes[id].Disk.Open(fmt.Sprintf("%s/commitlog/%020d", g.Nodes[id].Dir, 0))
	require.NoError(g, err)
	_, err = f.WriteAt([]byte{g.CommitLog(id)[at] ^ 1}, int64(at))
	require.NoError(g, err)
	require.NoError(g, f.Close())
}

// The repair is off, so that the damage lasts. The test ends it by restoring the bit.
func TestDamageOnAMasterDoesNotReachAReplica(t *testing.T) {
	const bodyAt = 88
	for name, c := range map[string]struct {
		controlled bool
		body       string // of the damaged record
		at         int    // from the body
	}{
		"static, tag":                       {false, "missed", len("missed") + 4 + len("TAGS\x01")},
		"static, header of the last it has": {false, "shared", 60 - bodyAt},
		"controlled, magic":                 {true, "missed", 5 - bodyAt},
		"controlled, body":                  {true, "missed", 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster.Run(t, cluster.FakeTime, func(t *testing.T, rig *cluster.Cluster) {
				keys := cluster.Keys{"inSyncReplicas": "2", "enableAutoRepair": "false"}
				var g *cluster.Group
				master := 0
				if c.controlled {
					rig.StartControllers(1, nil)
					g = rig.ControlledGroup("g", 3, keys)
					master = g.Settled()
					_, err := g.Admin().Drain(t.Context(), g.Addr((master+2)%3)) // or the damaged master would hand over to it
					require.NoError(t, err)
				} else {
					g = rig.StaticGroup("g", 3, keys)
					g.AwaitReplicas()
				}
				replica := (master + 1) % 3
				g.OK(g.SendTo(master, "T", "shared", ""))
				g.AwaitEqualLogs()
				g.Stop(replica)
				g.OK(g.SendTo(master, "T", "missed", "TAGS\x01paid\x02"))
				for range 40 { // more than a master keeps in memory
					g.OK(g.SendTo(master, "T", strings.Repeat("x", 500_000), ""))
				}
				good, had := g.CommitLog(master), g.CommitLog(replica)
				at := bytes.Index(good, []byte(c.body)) + c.at
				xorLogByte(g, master, at)

				require.NoError(t, g.Nodes[replica].Launch())
				cluster.Wait(t, func() bool { return strings.Contains(g.Nodes[master].Log(), "damaged CommitLog records") })
				time.Sleep(20 * time.Second) // longer than a replica refuses a body
				require.True(t, g.Nodes[replica].Running())
				require.True(t, bytes.Equal(had, g.CommitLog(replica)))
				require.NotContains(t, g.Nodes[replica].Log(), "damaged CommitLog records")

				xorLogByte(g, master, at)
				cluster.Wait(t, func() bool { return bytes.Equal(good, g.CommitLog(replica)) })
			})
		})
	}
}

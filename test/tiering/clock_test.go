package tiering

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/cluster"
)

func TestMasterWithAWrongClockExpiresNothingFromTheArchive(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := newSite(rig, cluster.Keys{"inSyncReplicas": "2"})
		s.Group = rig.StaticGroup("g", 3, s.keys, s.equip)
		s.AwaitReplicas()
		s.master = s.Nodes[0]
		s.putTopic("orders", 1, "")
		s.sendMany("orders", "young", 41)
		s.expire()

		s.master.SetSkew(4 * day)
		time.Sleep(30 * time.Second) // six deletion rounds
		require.Len(t, s.read("orders", 0), 41)

		s.age(4 * day) // now that the majority agrees, the same clock expires them
		s.awaitMinOffset("orders", 41)
	})
}

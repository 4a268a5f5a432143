package tiering

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/cluster"
)

func TestAFormerMasterRejoinsAfterItsSuccessorHasArchivedBeyondItsEnd(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := newSite(rig, nil)
		s.Group = rig.ControlledGroup("g", 3, s.keys, s.equip)
		s.findMaster()
		s.putTopic("orders", 1, "")
		ids := s.sendMany("orders", "before", 10)
		former := s.master
		former.Kill()
		s.findMaster()
		ids = append(ids, s.sendMany("orders", "after", 100)...)
		s.expire()

		former.Keys["fileReservedTime"] = "2000" // by its own rule, its files are unexpired
		require.NoError(t, former.Launch())
		cluster.Wait(t, func() bool { return strings.Contains(former.Log(), "rejoined the replica group") })
		s.findMaster()
		require.Equal(t, ids, s.read("orders", 0))
	})
}

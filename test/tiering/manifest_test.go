package tiering

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/cluster"
)

func TestAnIdleMasterReplacesALostManifest(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := lone(rig, nil)
		s.sendMany("T", "a", 3)
		time.Sleep(time.Minute) // each background task has recorded its first position
		s.sendMany("T", "b", 3)
		s.awaitBackup()
		lost := s.requireIntact()
		require.NoError(t, s.objects.Delete(t.Context(), lost.Manifest))
		cluster.Wait(t, func() bool { return s.requireIntact().LogEnd == lost.LogEnd })
	})
}

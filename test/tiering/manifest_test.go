package tiering

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/objectstore/backupformat"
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

func TestAnEmptiedPrefixIsFilledAgainOrReported(t *testing.T) {
	for name, hours := range map[string]string{"backup": "0", "local archive": "72", "archive": "72"} {
		t.Run(name, func(t *testing.T) {
			fakeTime(t, func(_ *testing.T, rig *cluster.Cluster) {
				s := lone(rig, cluster.Keys{"tieredStoreDeleteFileInterval": "3600000", "tieredStoreFileReservedTime": hours})
				s.sendMany("T", "a", 100)
				if name == "archive" {
					s.expire()
				}
				time.Sleep(2 * time.Minute) // the first deletion round has passed
				for _, o := range s.objects.Objects("") {
					require.NoError(s, s.objects.Delete(s.Context(), o.Name))
				}
				if s.sendMany("T", "b", 1); name == "archive" {
					s.awaitError("has none of the")
					return
				}
				cluster.Wait(s, func() bool {
					return len(s.objects.Objects(backupformat.ManifestDir)) > 0 && s.status().UnarchivedBytes == 0
				})
				s.awaitBackup()
				s.requireIntact()
			})
		})
	}
}

package tiering

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/objectstore/backupformat"
	"github.com/quorate/quorate/internal/testkit/membucket"
	"github.com/quorate/quorate/test/cluster"
)

const remove = "delete"

func TestRefillDoesNotRevivePiecesThatAreBeingDeleted(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := newSite(rig, cluster.Keys{"inSyncReplicas": "2"})
		s.Group = rig.StaticGroup("g", 2, s.keys, s.equip)
		s.AwaitReplicas()
		s.master = s.Nodes[0]
		s.putTopic("orders", 1, "")
		ids := s.sendMany("orders", "m", 41)
		end := s.roll()
		s.awaitBackup()

		var mu sync.Mutex
		var late []membucket.Call
		s.inject(func(_ context.Context, c membucket.Call) error {
			if c.Method != remove || !strings.HasPrefix(c.Name, backupformat.LogDir) {
				return c.Do()
			}
			mu.Lock()
			defer mu.Unlock()
			late = append(late, c)
			return nil
		})
		cluster.Wait(t, func() bool { s.clean(s.master); return s.logBegin(s.master) >= end })
		time.Sleep(12 * time.Second) // two deletion rounds

		_, err := s.admin.SetBrokerConfig(t.Context(), s.master.Addr(), "fileReservedTime", "72")
		require.NoError(t, err)
		cluster.Wait(t, func() bool { return s.logBegin(s.master) == 0 }, "the refill")
		time.Sleep(12 * time.Second)

		mu.Lock()
		defer mu.Unlock()
		require.NotEmpty(t, late)
		for _, c := range late {
			require.NoError(t, c.Do())
		}
		require.Zero(t, s.requireIntact().LogBegin, "the backup has the files that came back")
		require.Equal(t, ids, s.read("orders", 0))
	})
}

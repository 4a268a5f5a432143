package tiering

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/testkit/membucket"
	"github.com/quorate/quorate/internal/tiered"
	"github.com/quorate/quorate/test/cluster"
)

func (s *site) replica() *cluster.Node {
	running := s.running()
	return running[slices.IndexFunc(running, func(n *cluster.Node) bool { return n != s.master })]
}

func TestAFailedManifestIsRepeatedWhileTheReplicaIsAway(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := controlled(rig, cluster.Keys{"slaveTimeout": "100"})
		s.putTopic("T", 1, "")
		s.awaitBackup()
		s.inject(func(_ context.Context, c membucket.Call) error {
			if c.Method == put && strings.HasPrefix(c.Name, tiered.ManifestDir) {
				return errDown
			}
			return c.Do()
		})
		s.sendMany("T", "a", 3)
		acknowledged := s.statistic(s.master, "commitLogMaxOffset")
		s.replica().Kill()
		require.NotZero(t, s.try("T", 0, "unconfirmed").Code)
		s.awaitError(errDown.Error())
		s.inject(nil)
		time.Sleep(time.Minute)
		require.GreaterOrEqual(t, s.requireIntact().LogEnd, acknowledged)
	})
}

// With controllerLease=compat, a master that is back before the Controller has missed it keeps its epoch.
func TestAMasterThatRestartsInItsEpochContinuesTheBackup(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := controlled(rig, cluster.Keys{"controllerLease": "compat"})
		s.sendMany("T", "a", 3)
		s.awaitBackup()
		controller := rig.Controllers()[0]
		controller.Stop()
		s.master.Kill()
		require.NoError(t, s.master.Launch())
		controller.Start()
		s.findMaster()
		s.sendMany("T", "b", 3)
		time.Sleep(time.Minute)
		require.Empty(t, s.status().Error)
	})
}

func TestAFileIsNotUploadedAgainWhileItsRecordCannotBeConfirmed(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := controlled(rig, cluster.Keys{"slaveTimeout": "100"})
		s.awaitBackup()
		s.inject(refuse)
		s.sendMany("T", "a", 70)
		s.replica().Kill()
		require.NotZero(t, s.try("T", 0, "unconfirmed").Code)
		s.inject(nil)
		time.Sleep(10 * time.Minute)
		require.LessOrEqual(t, len(s.dataObjects()), 1)
	})
}

package tiering

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/admin/backupadmin"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/objectstore/backupformat"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/testkit/membucket"
	"github.com/quorate/quorate/test/cluster"
)

// listPoints requires that every one is whole.
func (s *site) listPoints() []backupformat.Listed {
	all, err := backupformat.List(s.Context(), s.objects.Clone())
	require.NoError(s, err)
	for _, p := range all {
		require.Empty(s, p.Damage, p.Name)
	}
	return slices.DeleteFunc(all, func(p backupformat.Listed) bool { return !p.Point })
}

// resend is quorate backup restore --topic. It returns the number of messages.
func (s *site) resend(r backupadmin.Resend, at time.Time) int64 {
	r.Group, r.Confirm = s.group("g"), func(backupformat.Report, string, []string) error { return nil }
	report, err := r.Run(s.Context(), s.objects, backupformat.Options{At: at})
	require.NoError(s, err)
	require.Empty(s, report.Damage)
	time.Sleep(time.Second)
	return r.Done
}

func TestADeletedTopicComesBackFromARestorePoint(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		keys := points()
		keys["dedupWindowMillis"] = "600000"
		s := controlled(rig, keys)
		s.sendMany("T", "former", 70)
		require.NoError(t, s.admin.DeleteTopic(t.Context(), "DefaultCluster", "T"))
		s.putTopic("T", 2, "+reserve.time=720")
		ids := s.sendMany("T", "archived", 100)
		s.expire()
		ids = append(ids, s.sendMany("T", "local", 10)...)
		s.age(0)
		before := time.Now()

		time.Sleep(2 * time.Second)
		require.NoError(t, s.admin.DeleteTopic(t.Context(), "DefaultCluster", "T"))
		other := s.sendMany("other", "o", 100)
		s.expire()
		s.failOverToNewReplica()
		s.age(2 * time.Hour)

		require.EqualValues(t, len(ids), s.resend(backupadmin.Resend{Topic: "T", Target: "T", DryRun: true}, before))
		s.resend(backupadmin.Resend{Topic: "T", Target: "T"}, before)
		records := s.readAt(s.master, "T", 0, "*")
		require.Equal(t, ids, idsOf(records))
		require.Equal(t, "Uarchived0", records[0].Properties.Get(message.UniqueKey))
		config, err := s.admin.TopicConfig(t.Context(), s.master.Addr(), "T")
		require.NoError(t, err)
		require.Equal(t, "720", config.Attributes["reserve.time"])
		require.Equal(t, other, s.read("other", 0))

		s.resend(backupadmin.Resend{Topic: "T", Target: "copy", Sent: 100}, before)
		require.Equal(t, ids[100:], s.read("copy", 0))
	})
}

func TestAGroupReturnsToARestorePoint(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := controlled(rig, points())
		ids := s.sendMany("T", "a", 100)
		s.expire()
		ids = append(ids, s.sendMany("T", "b", 70)...)
		s.age(0)
		before := time.Now()
		time.Sleep(2 * time.Second)
		require.NoError(t, s.admin.DeleteTopic(t.Context(), "DefaultCluster", "T"))
		s.sendMany("other", "o", 100)
		s.expire()
		s.age(0)
		s.destroy()

		s.restore(backupformat.Options{At: before, Chosen: func(r backupformat.Report) error {
			require.Greater(t, r.NewerTime, r.BackupTime)
			require.Positive(t, r.NewerBytes)
			return nil
		}}).Start()
		s.newBroker().Start()
		s.findMaster()
		ids = append(ids, s.sendMany("T", "c", 70)...)
		s.expire()
		s.age(2 * day)
		require.Equal(t, ids, s.read("T", 0))
		require.Empty(t, s.status().Error)
		s.requireIntact()
	})
}

func TestARestorePointLastsForADayAfterItsStateHasEnded(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := lone(rig, points())
		s.putTopic("T", 1, "+reserve.time=720")
		s.sendMany("T", "precious", 70)
		s.expire()
		time.Sleep(time.Minute) // each background task has recorded its first position
		s.age(10 * day)
		time.Sleep(time.Minute)
		writes := s.status().Writes
		time.Sleep(time.Minute)
		require.Equal(t, writes, s.status().Writes, "an idle group gets no new one")

		require.NoError(t, s.admin.DeleteTopic(t.Context(), "DefaultCluster", "T"))
		s.expire()
		s.age(20 * day)
		s.age(20*day + 23*time.Hour)
		s.listPoints()
		require.True(t, s.bucketHas("precious1 "))
		s.age(20*day + 25*time.Hour)
		require.False(t, s.bucketHas("precious1 "))
	})
}

func TestABackupOnRequestIsARestorePoint(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := lone(rig, cluster.Keys{"tieredStoreBackupIntervalMillis": never, "tieredStoreDeleteFileInterval": never, "tieredStoreRestorePointHours": "24"})
		time.Sleep(2 * time.Minute)
		s.sendMany("T", "a", 3)
		outcome, err := s.group("g").BackUpNow(t.Context())
		require.NoError(t, err)
		require.True(t, outcome.RestorePoint)
		require.EqualValues(t, 3, s.resend(backupadmin.Resend{Topic: "T", Target: "T", DryRun: true}, time.UnixMilli(outcome.Time)))

		s.inject(refuse)
		_, err = s.group("g").BackUpNow(t.Context())
		require.ErrorContains(t, err, errDown.Error())
	})
}

// A successor may delete the objects of a backup that it has not seen.
func TestAReplacedMasterStartsNoRestorePointAndConfirmsNoBackup(t *testing.T) {
	for _, c := range []struct {
		stalled, hours string
		pointArrives   bool
	}{{backupformat.LogDir, "24", false}, {backupformat.PointDir, "24", true}, {backupformat.LogDir, "0", false}} {
		t.Run(c.stalled+c.hours, func(t *testing.T) {
			fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
				s := lone(rig, cluster.Keys{"tieredStoreBackupIntervalMillis": never, "tieredStoreDeleteFileInterval": never, "tieredStoreRestorePointHours": c.hours})
				time.Sleep(2 * time.Minute)
				s.sendMany("T", "a", 3)
				reached, release, failed := make(chan struct{}), make(chan struct{}), make(chan error)
				s.inject(func(_ context.Context, call membucket.Call) error {
					if call.Method == "put" && strings.HasPrefix(call.Name, c.stalled) { //nolint:usestdlibvars // not an HTTP method
						s.inject(nil)
						close(reached)
						<-release
					}
					return call.Do()
				})
				group := s.group("g")
				go func() {
					_, err := group.BackUpNow(t.Context())
					failed <- err
				}()
				<-reached
				successor := s.restore(backupformat.Options{})
				successor.Keys["namesrvAddr"] = rig.StartNameServer(nil).Addr()
				successor.Start()
				time.Sleep(5 * time.Second)
				before := len(s.objects.Objects(backupformat.PointDir))
				close(release)
				require.ErrorContains(t, <-failed, "restored elsewhere")
				require.Equal(t, c.pointArrives, len(s.objects.Objects(backupformat.PointDir)) > before)
			})
		})
	}
}

func TestABackupOnRequestFailsIfTheBucketIsEmptiedMeanwhile(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := lone(rig, cluster.Keys{"tieredStoreBackupIntervalMillis": never, "tieredStoreDeleteFileInterval": never, "tieredStoreRestorePointHours": "24"})
		time.Sleep(2 * time.Minute)
		s.sendMany("T", "a", 3)
		s.inject(func(_ context.Context, call membucket.Call) error {
			if call.Method == "put" && strings.HasPrefix(call.Name, backupformat.PointDir) { //nolint:usestdlibvars // not an HTTP method
				s.inject(nil)
				defer s.objects.Empty("")
			}
			return call.Do()
		})
		_, err := s.group("g").BackUpNow(t.Context())
		require.ErrorContains(t, err, "emptied during the backup")
		_, err = s.group("g").BackUpNow(t.Context())
		require.NoError(t, err)
		require.NotEmpty(t, s.objects.Objects(backupformat.LogDir))
	})
}

func TestACleanStopMakesALastBackup(t *testing.T) {
	for name, start := range map[string]func(*cluster.Cluster, cluster.Keys) *site{"static": lone, "elected": controlled} {
		for _, order := range []string{"master first", "master last"} {
			t.Run(name+", "+order, func(t *testing.T) {
				fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
					s := start(rig, cluster.Keys{"tieredStoreBackupIntervalMillis": never, "tieredStoreDeleteFileInterval": never})
					time.Sleep(2 * time.Minute)
					s.sendMany("T", "a", 100)
					if order == "master first" {
						s.master.Stop()
					}
					for _, n := range slices.DeleteFunc(s.running(), func(n *cluster.Node) bool { return n == s.master }) {
						n.Stop()
					}
					s.master.Stop()
					drill := s.restore(backupformat.Options{Drill: true})
					drill.Keys = maps.Clone(s.keys)
					drill.Start()
					require.Len(t, s.readAt(drill, "T", 0, "*"), 100)
				})
			})
		}
	}
}

func TestTheLastBackupHasATimeLimit(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := lone(rig, nil)
		s.awaitBackup()
		s.inject(stall)
		s.sendMany("T", "a", 1)
		began := time.Now() // on the fake clock
		s.master.Stop()
		require.Less(t, time.Since(began), 15*time.Second)
		require.Contains(t, s.master.Log(), "cannot store a last backup")
	})
}

func TestADamagedNewestManifestIsListed(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := lone(rig, points())
		s.sendMany("T", "a", 3)
		s.age(0)
		s.sendMany("T", "b", 3)
		s.master.Stop()
		newest := s.requireIntact().Manifest
		s.objects.FlipBit(newest, 20)
		all, err := backupformat.List(t.Context(), s.objects)
		require.NoError(t, err)
		require.Equal(t, newest, all[len(all)-1].Name)
		require.NotEmpty(t, all[len(all)-1].Damage)
		_, err = backupformat.Verify(t.Context(), s.objects, backupformat.Options{At: time.Now().Add(time.Minute)})
		require.ErrorContains(t, err, "is damaged")
	})
}

func TestARestoredTopicKeepsItsRetentionAndItsLMQs(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		const lmq = names.LMQPrefix + "device"
		keys := points()
		maps.Copy(keys, lmqKeys())
		s := lone(rig, keys)
		s.putTopic("T", 2, "+reserve.time=720")
		ids := s.sendToLMQ("T", "a", 30, names.DispatchProperty, lmq)
		s.expire()
		s.age(0)
		before := time.Now()
		time.Sleep(2 * time.Second)
		require.NoError(t, s.admin.DeleteTopic(t.Context(), "DefaultCluster", "T"))
		s.send("T", 0, "creates it again")
		s.resend(backupadmin.Resend{Topic: "T", Target: "T"}, before)
		require.ElementsMatch(t, ids, s.read(lmq, int64(len(ids))))
		config, err := s.admin.TopicConfig(t.Context(), s.master.Addr(), "T")
		require.NoError(t, err)
		require.Equal(t, "720", config.Attributes["reserve.time"])
	})
}

func TestTheLastBackupHasItsTopicsAlthoughASendIsUnconfirmed(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := static(rig, cluster.Keys{"tieredStoreBackupIntervalMillis": never, "tieredStoreDeleteFileInterval": never, "slaveTimeout": "100"})
		time.Sleep(2 * time.Minute)
		ids := s.sendMany("T", "a", 50)
		rig.Net.Cut(s.master.Host(), s.Nodes[1].Host())
		require.NotZero(t, s.try("T", 0, "unconfirmed").Code)
		s.master.Stop()
		require.Contains(t, s.master.Log(), "with earlier consumer offsets")
		drill := s.restore(backupformat.Options{Drill: true})
		drill.Keys = maps.Clone(s.keys)
		drill.Keys["brokerRole"], drill.Keys["inSyncReplicas"] = "ASYNC_MASTER", "1"
		drill.Start()
		require.Equal(t, ids, idsOf(s.readAt(drill, "T", 0, "*")))
	})
}

func TestRestoringATopicShortensNoRetention(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		keys := points()
		keys["tieredStoreFileReservedTime"] = "72"
		s := lone(rig, keys)
		s.putTopic("T", 2, "+reserve.time=6")
		s.putTopic("other", 2, "")
		s.sendMany("T", "a", 3)
		s.awaitBackup()
		require.EqualValues(t, 3, s.resend(backupadmin.Resend{Topic: "T", Target: "other"}, time.Time{}))
		config, err := s.admin.TopicConfig(t.Context(), s.master.Addr(), "other")
		require.NoError(t, err)
		require.NotContains(t, config.Attributes, "reserve.time")
	})
}

func TestTheLastBackupIsListedAlthoughItHasThePointsTime(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		keys := points()
		maps.Copy(keys, cluster.Keys{"tieredStoreBackupIntervalMillis": never, "tieredStoreDeleteFileInterval": never, "slaveTimeout": "100"})
		s := static(rig, keys)
		s.sendMany("T", "a", 5)
		s.putTopic("gone", 1, "")
		_, err := s.group("g").BackUpNow(t.Context())
		require.NoError(t, err)
		point := s.listPoints()[len(s.listPoints())-1]
		require.NoError(t, s.admin.DeleteTopic(t.Context(), "DefaultCluster", "gone"))
		s.sendMany("T", "b", 5)
		rig.Net.Cut(s.master.Host(), s.Nodes[1].Host())
		require.NotZero(t, s.try("T", 0, "unconfirmed").Code)
		s.master.Stop()
		require.Contains(t, s.master.Log(), "with earlier topics")

		last, err := backupformat.Verify(t.Context(), s.objects, backupformat.Options{At: time.Now()})
		require.NoError(t, err)
		require.Greater(t, last.LogEnd, point.LogEnd)
		older, err := backupformat.Verify(t.Context(), s.objects, backupformat.Options{Manifest: point.Name})
		require.NoError(t, err)
		require.Equal(t, last.LogEnd-point.LogEnd, older.NewerBytes)
	})
}

func TestABackupOnRequestOrAtAStopChecksTheBucket(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := lone(rig, cluster.Keys{"tieredStoreDeleteFileInterval": never})
		s.sendMany("T", "a", 100)
		time.Sleep(2 * time.Minute)
		s.objects.Empty(backupformat.LogDir)
		_, err := s.group("g").BackUpNow(t.Context())
		require.NoError(t, err)
		s.requireIntact()

		s.objects.Empty(s.dataObjects()[0])
		_, err = s.group("g").BackUpNow(t.Context())
		require.ErrorContains(t, err, "has lost a part of its archive")
		s.age(0)
		s.requireIntact()

		s.objects.Empty(backupformat.LogDir)
		s.master.Stop()
		s.requireIntact()
	})
}

func TestTheLastBackupOutlastsABurstOfErrors(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := lone(rig, nil)
		s.awaitBackup()
		s.inject(refuse)
		ids := s.sendMany("T", "a", 5)
		time.AfterFunc(2*time.Second, func() { s.inject(nil) })
		s.returnTo(backupformat.Options{})
		require.Equal(t, ids, s.read("T", 0))
	})
}

func TestAnEmptiedBucketGetsOnlyWholeRestorePoints(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := lone(rig, points())
		s.sendMany("T", "a", 150)
		time.Sleep(2 * time.Minute)
		s.objects.Empty("")
		s.age(0)
		require.NotEmpty(t, s.listPoints())
	})
}

func TestRestoringIntoAStaticTopicKeepsLogicalQueues(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := lone(rig, points())
		other := rig.StaticGroup("a", 1, nil).Nodes[0]
		for topic, groups := range map[string][]string{"S": {"a", "g"}, "here": {"g"}, "elsewhere": {"a"}} {
			_, err := s.admin.PutStaticTopic(t.Context(), topic, 2, groups)
			require.NoError(t, err)
		}
		s.send("S", 1, "m") // in physical queue 0
		s.point()
		before := time.Now()
		for _, c := range []struct {
			target string
			owner  *cluster.Node
			offset int64
		}{{"here", s.master, 0}, {"elsewhere", other, 0}, {"S", s.master, 1}} {
			s.resend(backupadmin.Resend{Topic: "S", Target: c.target}, before)
			_, records := s.pullAt(c.owner, c.target, 1, c.offset, "*")
			require.Equal(t, []string{"m"}, idsOf(records), c.target)
		}
	})
}

func TestARestorePointDecidesWhatAPurgeHides(t *testing.T) {
	fakeTime(t, func(t *testing.T, rig *cluster.Cluster) {
		s := controlled(rig, points())
		s.putTopic("T", 1, "+reserve.time=720")
		purge := func() {
			require.NoError(t, s.admin.PurgeTopic(t.Context(), s.master.Addr(), protocol.PurgeTopicRequest{Topic: "T"}))
		}
		s.sendMany("T", "purged", 70)
		s.expire()
		s.sendMany("T", "purged too", 5)
		purge()
		ids := s.sendMany("T", "kept", 10)
		s.age(0)
		before := time.Now()

		time.Sleep(2 * time.Second)
		purge()
		s.age(2 * time.Hour)
		s.resend(backupadmin.Resend{Topic: "T", Target: "copy"}, before)
		require.Equal(t, ids, s.read("copy", 0))
		require.Zero(t, s.resend(backupadmin.Resend{Topic: "T", Target: "T", DryRun: true}, time.Time{}))
	})
}

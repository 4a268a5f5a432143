package repair

import (
	"bytes"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/observe/condition"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/store"
	"github.com/quorate/quorate/test/cluster"
)

// crashAfterSends cuts the master's power after ten acknowledged messages that its checkpoint does not cover. It returns each member's
// checkpoint from before them.
func (g *group) crashAfterSends() (checkpoints [][]byte) {
	g.Helper()
	g.send(5)
	cluster.Wait(g, func() bool {
		_, err := g.disk(0).Stat(path.Join(g.Nodes[0].Dir, "config/members.json"))
		return err == nil
	})
	g.restart()
	for _, n := range g.Nodes {
		checkpoints = append(checkpoints, n.ReadFile("checkpoint"))
	}
	g.send(10)
	g.awaitEqual()
	g.Nodes[0].PowerCut(func() bool { return true })
	synctest.Wait() // the test's client sees the reset, so that its next request gets a new connection
	g.writeFile(0, "checkpoint", checkpoints[0])
	return checkpoints
}

// killAt leaves a member as if it had been killed before it could replace an earlier checkpoint.
func (g *group) killAt(id int, checkpoint []byte) {
	g.Helper()
	g.Stop(id)
	g.writeFile(id, "checkpoint", checkpoint)
	g.writeFile(id, "abort", nil)
}

// loseFrom wipes the rest of a CommitLog file.
func (g *group) loseFrom(id int, offset int64) {
	g.Helper()
	require.NoError(g, g.disk(id).Corrupt(g.logFile(id, offset), offset%fileBytes, fileBytes-offset%fileBytes, func(b []byte) { clear(b) }))
}

// cutAllAfter cuts every member's power after count messages that no checkpoint covers.
func (g *group) cutAllAfter(count int) {
	g.Helper()
	g.send(5)
	g.restart()
	var checkpoints [][]byte
	for _, n := range g.Nodes {
		checkpoints = append(checkpoints, n.ReadFile("checkpoint"))
	}
	g.send(count)
	g.awaitEqual()
	for id, n := range g.Nodes {
		n.PowerCut(func() bool { return true })
		g.writeFile(id, "checkpoint", checkpoints[id])
	}
}

func TestStaticMasterTakesLostFilesFromARestartedReplica(t *testing.T) {
	runStatic(t, 2, nil, func(g *group) {
		g.cutAllAfter(170)
		g.loseFrom(0, g.offsets[g.sent[8]])
		for at := int64(fileBytes); g.disk(0).Remove(g.logFile(0, at)) == nil; {
			at += fileBytes
		}
		g.Start(1)
		g.Start(0)
		g.settle()
		g.awaitEqual()
		g.requireDelivery(0)
		require.Empty(g, g.conditions(1))
	})
}

func TestMemberRepairsItsStartFromARestartedPeer(t *testing.T) {
	for name, c := range map[string]struct {
		controlled, peerFirst bool
		damaged, record       int
	}{
		"static master":                {false, true, 0, 8},
		"static replica":               {false, true, 1, 14},
		"controlled":                   {true, true, 1, 14},
		"controlled, before its peers": {true, false, 0, 8},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, c.controlled, 2, nil, func(g *group) {
				g.cutAllAfter(10)
				g.flipBody(c.damaged, g.sent[c.record])
				order := []int{c.damaged, 1 - c.damaged}
				if c.peerFirst {
					slices.Reverse(order)
				}
				require.NoError(g, g.Nodes[order[0]].Launch())
				g.Start(order[1])
				g.settle()
				g.awaitEqual()
				g.requireDelivery(g.master)
				require.Len(g, g.events(c.damaged, "repaired"), 1)
				_, err := g.disk(c.damaged).Stat(path.Join(g.Nodes[c.damaged].Dir, "set-aside"))
				require.ErrorIs(g, err, fs.ErrNotExist)
			})
		})
	}
}

func TestControlledMemberDoesNotGuessWhereItsLogEnded(t *testing.T) {
	run(t, true, 2, nil, func(g *group) {
		g.cutAllAfter(10)
		g.loseFrom(1, g.offsets[g.sent[4]]+500) // from before the checkpoint on
		g.flipBody(1, g.sent[3])
		require.NoError(g, vfs.RemoveTree(g.disk(1), path.Join(g.Nodes[1].Dir, "consumequeue")))
		g.Start(0)
		require.NoError(g, g.Nodes[1].Launch())
		g.awaitConditions(1, condition.RejoinRefused)
		require.Contains(g, g.Nodes[1].Log(), "its former length is unknown")
	})
}

func TestStaticMasterTakesItsDamagedTailFromAReplica(t *testing.T) {
	for name, spoil := range map[string]func(g *group){
		"bit":             func(g *group) { g.flipBody(0, g.sent[8]) },
		"bit in the last": func(g *group) { g.flipBody(0, g.sent[14]) },
		"zeros":           func(g *group) { g.zero(0, 8, 10) },
		"torn suffix":     func(g *group) { g.loseFrom(0, g.offsets[g.sent[8]]+500) },
		"whole records":   func(g *group) { g.loseFrom(0, g.offsets[g.sent[8]]) },
		"no NameServer": func(g *group) {
			g.loseFrom(0, g.offsets[g.sent[8]])
			g.NameServers()[0].Stop()
			require.NoError(g, g.Nodes[0].Launch())
			g.NameServers()[0].Start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			runStatic(t, 2, nil, func(g *group) {
				g.crashAfterSends()
				spoil(g)
				if !g.Nodes[0].Running() {
					g.Start(0)
				}
				g.settle()
				g.awaitEqual()
				g.requireDelivery(0)
				require.Len(g, g.events(0, "repaired"), 1)
			})
		})
	}
}

func TestStaticReplicaSavesWhatItsMasterLost(t *testing.T) {
	runStatic(t, 2, nil, func(g *group) {
		checkpoint := g.crashAfterSends()[1]
		g.killAt(1, checkpoint)
		g.zero(0, 8, 10)
		g.Start(0)
		g.Start(1)
		g.settle()
		cluster.Wait(g, func() bool { return g.State(1).Appended == g.State(0).Appended })

		dir := path.Join(g.Nodes[1].Dir, "quorate-truncated")
		saved, err := g.disk(1).ReadDir(dir)
		require.NoError(g, err)
		require.Len(g, saved, 1)
		files, err := store.OpenFiles(g.disk(1), path.Join(dir, saved[0].Name), "")
		require.NoError(g, err)
		var bodies []string
		_, bad, err := files.Records(g.Context(), 0, func(r *message.Record) (bool, error) {
			bodies = append(bodies, string(r.Body))
			return true, nil
		})
		require.NoError(g, err)
		require.Empty(g, bad)
		require.Equal(g, g.sent[8:], bodies)
		require.NoError(g, files.Close())

		g.awaitConditions(1, condition.MessagesTruncated)
		g.Stop(1)
		g.Start(1)
		g.awaitConditions(1, condition.MessagesTruncated)
		require.NoError(g, vfs.RemoveTree(g.disk(1), dir))
		g.awaitConditions(1)
	})
}

// removeAll deletes the files below dir whose names have a prefix.
func (g *group) removeAll(id int, dir, prefix string) {
	entries, err := g.disk(id).ReadDir(dir)
	require.NoError(g, err)
	for _, e := range entries {
		if name := path.Join(dir, e.Name); e.Dir {
			g.removeAll(id, name, prefix)
		} else if strings.HasPrefix(e.Name, prefix) {
			require.NoError(g, g.disk(id).Remove(name))
		}
	}
}

func TestAConsumerOffsetBeyondALostTailIsLowered(t *testing.T) { testLoweredOffset(t, false) }

func TestAConsumerOffsetOfARestoredTopicIsLowered(t *testing.T) { testLoweredOffset(t, true) }

func testLoweredOffset(t *testing.T, loseTopics bool) {
	runStatic(t, 1, cluster.Keys{"brokerRole": "ASYNC_MASTER"}, func(g *group) {
		stored := func(group string) string {
			return g.OK(g.Ask(0, &protocol.QueryConsumerOffsetRequest{ConsumerGroup: group, Topic: "T"}, nil)).Ext.Get("offset")
		}
		g.send(5)
		g.Stop(0)
		checkpoint := g.Nodes[0].ReadFile("checkpoint")
		ends := g.Nodes[0].ReadFile("quorate-queue-ends")
		g.Start(0)
		g.send(10)
		for group, offset := range map[string]int64{"ahead": 15, "behind": 7} {
			g.requireDelivery(0)
			g.OK(g.Ask(0, &protocol.PullMessageRequest{ConsumerGroup: group, Topic: "T", MaxMsgNums: 1, SysFlag: 4, Subscription: "*", ExpressionType: "TAG"}, nil))
			g.OK(g.Ask(0, &protocol.UpdateConsumerOffsetRequest{ConsumerGroup: group, Topic: "T", CommitOffset: offset}, nil))
		}
		g.Stop(0)
		g.writeFile(0, "checkpoint", checkpoint)
		g.writeFile(0, "quorate-queue-ends", ends)
		g.writeFile(0, "abort", nil)
		g.loseFrom(0, g.offsets[g.sent[8]])
		if loseTopics {
			g.removeAll(0, g.Nodes[0].Dir, "topics.")
		}
		g.Start(0)
		g.send(10)
		require.Equal(g, "8", stored("ahead"))
		require.Equal(g, "7", stored("behind"))
	})
}

func TestStaticMasterTakesALostTailWithoutAReboot(t *testing.T) {
	runStatic(t, 2, nil, func(g *group) {
		g.send(5)
		g.restart()
		checkpoint := g.Nodes[0].ReadFile("checkpoint")
		g.send(10)
		g.awaitEqual()
		g.killAt(0, checkpoint)
		g.loseFrom(0, g.offsets[g.sent[8]])
		g.Start(0)
		g.settle()
		g.requireDelivery(0)
	})
}

func TestStaticMasterReturnsToAReplicaWithOneBadRecord(t *testing.T) {
	for _, bad := range []int{1, 2} {
		t.Run(strconv.Itoa(bad), func(t *testing.T) {
			runStatic(t, 3, nil, func(g *group) {
				checkpoint := g.crashAfterSends()[0]
				g.Start(0)
				g.settle()
				g.Stop(3 - bad)
				g.send(10)
				g.awaitEqual()
				g.killAt(0, checkpoint)
				g.loseFrom(0, g.offsets[g.sent[8]])
				g.Stop(bad)
				g.flipBody(bad, g.sent[10])
				g.Start(1)
				g.Start(2)
				g.Start(0)
				g.settle()
				g.requireDelivery(0)
			})
		})
	}
}

func TestStaticMasterDoesNotStartWithoutATailThatItCannotStore(t *testing.T) {
	runStatic(t, 2, nil, func(g *group) {
		g.crashAfterSends()
		g.loseFrom(0, g.offsets[g.sent[8]])
		g.disk(0).SetFault(func(kind, name string) error {
			if kind == "write" && name == g.logFile(0, 0) {
				return syscall.ENOSPC
			}
			return nil
		})
		require.ErrorContains(g, g.Nodes[0].Launch(), "store the lost CommitLog tail")
		g.disk(0).SetFault(nil)
		g.Start(0)
		g.settle()
		g.requireDelivery(0)
	})
}

func TestStaticMemberRepairsZerosThatItsCheckpointCovers(t *testing.T) {
	for name, id := range map[string]int{"master": 0, "replica": 1} {
		t.Run(name, func(t *testing.T) {
			runStatic(t, 2, nil, func(g *group) {
				g.send(90)
				g.restart()
				g.Stop(0)
				g.Stop(1)
				g.loseFrom(id, g.offsets[g.sent[86]]+500)
				require.ErrorIs(g, g.Nodes[id].Launch(), store.ErrCorrupt, "the other member is down")
				g.Start(1 - id)
				g.Start(id)
				g.settle()
				g.send(1)
				g.awaitEqual()
				g.requireDelivery(0)
			})
		})
	}
}

// crashWithoutChecksums leaves a member as a kill does just after its last appends.
func (g *group) crashWithoutChecksums(id int, checkpoint []byte) {
	g.Helper()
	g.killAt(id, checkpoint)
	require.NoError(g, vfs.RemoveTree(g.disk(id), path.Join(g.Nodes[id].Dir, "quorate-checksums")))
}

func TestRecordsWithoutChecksumsAreComparedAfterACrash(t *testing.T) {
	for _, controlled := range []bool{true, false} {
		for _, text := range []string{"\x01T", "paid"} {
			t.Run(fmt.Sprintf("controlled=%t %q", controlled, text), func(t *testing.T) {
				run(t, controlled, 3, nil, func(g *group) {
					g.send(1)
					g.restart()
					id := g.master
					checkpoint := g.Nodes[id].ReadFile("checkpoint")
					g.send(90)
					g.awaitEqual()
					intact := g.log(id)
					g.crashWithoutChecksums(id, checkpoint)
					at := g.offsets[g.sent[80]]
					at += int64(bytes.LastIndex(intact[at:g.offsets[g.sent[81]]], []byte(text)) + len(text) - 1)
					require.NoError(g, g.disk(id).FlipBit(g.logFile(id, at), at%fileBytes, 0))
					g.Start(id)
					g.settle()
					require.Equal(g, intact, g.log(id)[:len(intact)])
					g.requireDelivery(id)
				})
			})
		}
	}
}

func TestAMemberThatCrashedTooVouchesForNothing(t *testing.T) {
	runStatic(t, 2, nil, func(g *group) {
		g.send(1)
		g.restart()
		checkpoints := [][]byte{g.Nodes[0].ReadFile("checkpoint"), g.Nodes[1].ReadFile("checkpoint")}
		g.send(10)
		g.awaitEqual()
		g.crashWithoutChecksums(1, checkpoints[1])
		g.crashWithoutChecksums(0, checkpoints[0])
		g.flip(1, g.sent[5], "paid")
		g.Start(1)
		g.Stop(1) // a clean restart proves nothing
		g.Start(1)
		g.Start(0)
		g.settle()
		g.requireDelivery(0)
	})
}

func TestARefusedStartDoesNotForgetTheCrash(t *testing.T) {
	runStatic(t, 2, nil, func(g *group) {
		g.crashAfterSends()
		g.loseFrom(0, g.offsets[g.sent[2]])
		g.Stop(1)
		require.ErrorIs(g, g.Nodes[0].Launch(), store.ErrCorrupt, "the replica is down")
		g.Start(1)
		g.Start(0)
		g.settle()
		g.requireDelivery(0)
		g.awaitEqual()
		require.Empty(g, g.conditions(1))
	})
}

// pullFrom returns the response code and the next offset.
func (g *group) pullFrom(id int, consumers string, offset int64) (protocol.ResponseCode, string) {
	r := g.Ask(id, &protocol.PullMessageRequest{
		ConsumerGroup: consumers, Topic: "T", QueueOffset: offset, MaxMsgNums: 1, SysFlag: 4, Subscription: "*", ExpressionType: "TAG",
	}, nil)
	return protocol.ResponseCode(r.Code), r.Ext.Get("nextBeginOffset")
}

// requireRewound checks a consumer that has pulled 15 messages and committed 3, of a queue that has kept 8.
func (g *group) requireRewound(id int) {
	g.Helper()
	code, next := g.pullFrom(id, "running", 15)
	require.Equal(g, protocol.PullOffsetMoved, code)
	require.Equal(g, "3", next)
	for _, offset := range []int64{3, 15} {
		code, _ = g.pullFrom(id, "running", offset)
		require.Equal(g, protocol.Success, code, "offset %d", offset)
	}
}

// requireUnknownRewound is requireRewound for a consumer without a stored offset, such as a broadcasting one.
func (g *group) requireUnknownRewound(id int) {
	g.Helper()
	code, next := g.pullFrom(id, "unknown", 15)
	require.Equal(g, protocol.PullOffsetMoved, code)
	require.Equal(g, "8", next)
}

func TestARunningConsumerSkipsNothingAfterAPowerCut(t *testing.T) {
	for name, c := range map[string]struct {
		before, after string
		ahead         bool
	}{
		"ASYNC_FLUSH":                                 {before: "ASYNC_FLUSH", after: "ASYNC_FLUSH"},
		"the next run has SYNC_FLUSH":                 {before: "ASYNC_FLUSH", after: "SYNC_FLUSH"},
		"an offset shows that the disk ignores fsync": {before: "SYNC_FLUSH", after: "SYNC_FLUSH", ahead: true},
	} {
		t.Run(name, func(t *testing.T) {
			runAlone(t, cluster.Keys{"flushDiskType": c.before}, func(g *group) {
				g.send(5)
				g.commit("running", 3)
				g.restart()
				checkpoint, ends := g.Nodes[0].ReadFile("checkpoint"), g.Nodes[0].ReadFile("quorate-queue-ends")
				g.send(10)
				if c.ahead {
					g.commit("ahead", 15)
				}
				time.Sleep(10 * time.Second) // fake time; the offsets are stored
				g.Nodes[0].PowerCut(func() bool { return true })
				g.writeFile(0, "checkpoint", checkpoint)
				g.writeFile(0, "quorate-queue-ends", ends)
				g.loseFrom(0, g.offsets[g.sent[8]])
				g.Nodes[0].Keys["flushDiskType"] = c.after
				g.Start(0)
				g.sendReadable(10, 18)

				g.requireRewound(0)
				g.requireUnknownRewound(0)
				require.Contains(g, g.events(0, "consumer-moved"),
					"consumer group running, topic T, queue 0: from offset 15 to 3, because the queue may have lost messages that the consumer had read")
			})
		})
	}
}

// outrun leaves a replica stopped with 8 messages, and then stops the master with 18. The consumer group has committed 3.
func (g *group) outrun(replica int) {
	g.Helper()
	g.send(8)
	g.OK(g.Ask(g.master, &protocol.UpdateConsumerOffsetRequest{ConsumerGroup: "running", Topic: "T", CommitOffset: 3}, nil))
	g.awaitEqual()
	g.AwaitOffsetSync(replica)
	g.Stop(replica)
	g.send(10)
	for _, id := range g.running() {
		g.Stop(id)
	}
	g.master = replica
}

func (g *group) promoteByHand(id int) {
	g.Nodes[id].Keys["brokerRole"], g.Nodes[id].Keys["brokerId"] = "ASYNC_MASTER", "0"
	g.Start(id)
}

func TestARunningConsumerSkipsNothingAfterAPromotionByHand(t *testing.T) {
	runStatic(t, 2, cluster.Keys{"inSyncReplicas": "1"}, func(g *group) {
		g.outrun(1)
		g.promoteByHand(1)
		g.send(10)
		g.Stop(1) // before the consumer's first pull
		g.Start(1)
		cluster.Wait(g, func() bool { return len(g.Bodies(1, "T")) == 18 })
		g.requireRewound(1)
		g.requireUnknownRewound(1)

		time.Sleep(6 * time.Minute) // until then, a new connection counts as a former owner of the queue
		g.Stop(1)
		g.Start(1)
		g.send(5)
		cluster.Wait(g, func() bool { return len(g.Bodies(1, "T")) == 23 })
		code, _ := g.pullFrom(1, "running", 20)
		require.Equal(g, protocol.Success, code, "a clean restart undoes no seek")
	})
}

func TestAPromotionByHandLowersAnOffsetThatWasCommittedAtTheReplica(t *testing.T) {
	runStatic(t, 2, cluster.Keys{"inSyncReplicas": "1"}, func(g *group) {
		g.outrun(1)
		g.Start(1)
		g.OK(g.Ask(1, &protocol.UpdateConsumerOffsetRequest{ConsumerGroup: "running", Topic: "T", CommitOffset: 18}, nil))
		g.Stop(1)
		g.promoteByHand(1)
		response := g.OK(g.Ask(1, &protocol.QueryConsumerOffsetRequest{ConsumerGroup: "running", Topic: "T"}, nil))
		require.Equal(g, "8", response.Ext.Get("offset"))
	})
}

func TestARunningConsumerSkipsNothingAfterAnUncleanElection(t *testing.T) {
	for name, failover := range map[string]bool{"at once": false, "after another failover": true} {
		t.Run(name, func(t *testing.T) {
			runControlled(t, nil, func(g *group) {
				stale := g.replica(1)
				g.outrun(stale)
				for _, c := range g.Controllers() {
					g.OK(g.Invoke(c.Addr(), &protocol.UpdateControllerConfigRequest{}, []byte("enableElectUncleanMaster=true")))
				}
				g.Start(stale)
				require.Equal(g, stale, g.Leader())
				g.Start(g.replica(1))
				g.Start(g.replica(2))
				g.settle()
				require.Equal(g, stale, g.master)
				g.send(10)
				if failover {
					g.Stop(stale)
					g.settle()
				}
				cluster.Wait(g, func() bool { return len(g.Bodies(g.master, "T")) == 18 })
				g.requireRewound(g.master)
				g.requireUnknownRewound(g.master)
			})
		})
	}
}

func TestARunningConsumerSkipsNothingAfterAnUnfencedMasterResumes(t *testing.T) {
	run(t, true, 1, cluster.Keys{"controllerLease": "compat"}, func(g *group) {
		g.send(8)
		g.commit("running", 3)
		epoch := g.store("Other", "before", "").Ext.Get("masterEpoch")
		controller := g.Controllers()[0]
		controller.Stop()
		g.Stop(0)
		g.markRepaired(0)
		require.NoError(g, g.Nodes[0].Launch())
		controller.Start()
		g.settle()
		require.Equal(g, epoch, g.store("Other", "after", "").Ext.Get("masterEpoch"))
		g.sendReadable(10, 18)
		g.requireRewound(0)
	})
}

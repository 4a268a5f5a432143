package embed_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/protocol"
)

// Under ASYNC_FLUSH and one copy an election that asks the master waits for its disk, when nobody else's has what the master
// acknowledged in memory; it says for whom, and so does the master. Nothing is lost to it, whomever an operator wanted.
func TestWhatAMasterAcknowledgedInMemoryOutlivesAnElection(t *testing.T) {
	t.Parallel()
	disks := []*stallable{newStallable(), newStallable()}
	g := newControlledOn(t, disks, 1, 2, map[string]string{"flushDiskType": "ASYNC_FLUSH", "inSyncReplicas": "1", "haReplicaStallTimeoutMillis": "1000"}, nil)
	g.sendLocalSomewhere("before")
	master := g.settled()
	before := g.state(master)
	for _, d := range disks {
		d.stall()
		t.Cleanup(d.goOn)
	}
	require.Equal(t, "memory", g.ok(g.sendTo(master, "T", "kept", "")).Ext.Get("durability"))

	a, wanted := admin.New(g.client, g.namesrv.NameServers()), g.state(1-master).BrokerID
	missing := fmt.Sprintf("1 of 2 reports needed from the SyncStateSet [1 2], missing [%d]", before.BrokerID)
	require.Eventually(t, func() bool { // the replica's report may come after the first answer
		_, _, err := a.ElectMaster(t.Context(), g.controllers.Controllers()[0], "DefaultCluster", "g", wanted)
		return err != nil && strings.Contains(err.Error(), missing)
	}, time.Minute, 20*time.Millisecond, missing)
	s := g.state(master)
	require.Equal(t, protocol.LacksMaster, s.Lacks)
	require.Contains(t, s.Refused, "once it has flushed the messages")
	require.Equal(t, protocol.LacksMaster, g.state(1-master).Lacks)

	began := time.Now()
	disks[master].goOn()
	require.Equal(t, master, g.sendLocalSomewhere("after"), "the other's disk stands still, and has less")
	t.Logf("messages are taken %v after the disk went on", time.Since(began).Round(time.Millisecond))
	require.Greater(t, g.state(master).Epoch, before.Epoch)
	disks[1-master].goOn()
	require.Contains(t, string(g.log(master)), "kept")
	g.settled()
	g.equal()
}

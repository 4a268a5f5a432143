package embed_test

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/protocol"
)

// Case 33, rows 49 and 53, I26: a master whose disk hangs, or is full, is no master for long while another broker could go on;
// it says what it lacks, and comes back as a replica without a start when its disk is well. Where all disks are full the
// master stays, and takes messages when there is room.
func TestCase33AMasterWhoseDiskAilsIsReplaced(t *testing.T) {
	for name, fault := range map[string]struct {
		bite, heal func(*stallable)
	}{
		"hangs": {func(d *stallable) { d.all.Store(true); d.stall() }, func(d *stallable) { d.goOn() }},
		"full":  {func(d *stallable) { d.full.Store(true) }, func(d *stallable) { d.full.Store(false) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			disks := []*stallable{newStallable(), newStallable(), newStallable()}
			g := newControlledOn(t, disks, 1, 3, map[string]string{"haReplicaStallTimeoutMillis": "1000"}, nil)
			g.sendSomewhere("before")
			old := g.settled()
			t.Cleanup(func() { fault.heal(disks[old]) })
			before := g.state(old).Epoch
			fault.bite(disks[old])
			began := time.Now()
			master := -1
			for i := 0; master < 0 || master == old; i++ {
				g.sendTo(old, "T", "to the old one", "")
				for id := range g.nodes {
					if id != old && protocol.ResponseCode(g.sendTo(id, "T", "after", "").Code) == protocol.Success {
						master = id
					}
				}
				require.Less(t, time.Since(began), time.Minute, "nobody takes over")
			}
			t.Logf("%s: another takes messages after %v", name, time.Since(began).Round(time.Millisecond))
			g.acked["after"] = true
			require.Greater(t, g.state(master).Epoch, before)
			require.NotEqual(t, protocol.Success, protocol.ResponseCode(g.sendTo(old, "T", "stale", "").Code))
			require.NotEmpty(t, g.state(old).Refused)
			fault.heal(disks[old])
			require.Eventually(t, func() bool {
				g.sendSomewhere("more")
				return bytes.Equal(g.log(old), g.log(master))
			}, time.Minute, 200*time.Millisecond, "the old master does not come back by itself")
			g.settled()
			g.keepsAll(old)
		})
	}
	t.Run("all full", func(t *testing.T) {
		t.Parallel()
		disks := []*stallable{newStallable(), newStallable()}
		g := newControlledOn(t, disks, 1, 2, nil, nil)
		g.sendSomewhere("before")
		master := g.settled()
		before := g.state(master)
		for _, d := range disks {
			d.full.Store(true)
		}
		require.Eventually(t, func() bool { return g.state(master).Lacks == protocol.LacksStore }, time.Minute, 20*time.Millisecond)
		time.Sleep(2 * time.Second) // longer than a master with a worse disk than another's stays
		require.Equal(t, before.Epoch, g.state(master).Epoch)
		require.Equal(t, protocol.LacksStore, g.state(master).Lacks)
		for _, d := range disks {
			d.full.Store(false)
		}
		require.Equal(t, master, g.sendSomewhere("again"))
	})
}

// HA.md 56: a broker that becomes master has its promise on disk before the epoch of its log, and that before it takes a
// message, which takes a lease; what it knew as a replica is there, and then clients find it as the master.
func TestAPromotionGoesInOrder(t *testing.T) {
	t.Parallel()
	disks := []*stallable{newStallable(), newStallable(), newStallable()}
	g := newControlledOn(t, disks, 1, 3, nil, nil)
	g.sendSomewhere("before")
	old := g.settled()
	const text = "after the promotion"
	for _, d := range disks {
		d.marks(text)
	}
	g.halt(old)
	master := g.sendSomewhere(text)
	order := disks[master].given()
	promised, begun, message := slices.Index(order, "promisedEpoch"), slices.Index(order, "epochFileCheckpoint"), slices.Index(order, logMarked)
	require.True(t, 0 <= promised && promised < begun && begun < message, "%v", order)
	require.NotContains(t, order[message:], "promisedEpoch", "all of it came before")
	s := g.state(master)
	require.Positive(t, s.LeaseMillis)
	require.Equal(t, s.Epoch, s.Epochs[len(s.Epochs)-1].Epoch)
	g.keepsAll(master)
	a := admin.New(g.client, g.namesrv.NameServers())
	require.Eventually(t, func() bool {
		route, err := a.Route(t.Context(), "T")
		return err == nil && len(route.BrokerDatas) == 1 && route.BrokerDatas[0].BrokerAddrs[0] == g.addrs[master]
	}, time.Minute, 20*time.Millisecond)
}

// Case 42, row 76: after an unclean election the log is shorter than consumers were. A replica never takes their progress beyond
// its own log, so that they get everything that is sent from then on; the election is in the audit.
func TestCase42ConsumersAreNeverBeyondTheEnd(t *testing.T) {
	t.Parallel()
	disks := []*stallable{newStallable(), newStallable()}
	g := newControlledOn(t, disks, 1, 2, map[string]string{"inSyncReplicas": "1", "haReplicaStallTimeoutMillis": "0", "metricsPromExporterPort": ""},
		map[string]string{"enableElectUncleanMaster": "true"})
	g.sendLocalSomewhere("before")
	old := g.settled()
	lags := 1 - old
	t.Cleanup(disks[lags].goOn)
	disks[lags].stall()
	const sent = 50
	lost := strings.Repeat("lost", 100<<10) // more in all than connections hold: the rest never reaches the replica
	for range sent {
		require.Equal(t, protocol.Success, protocol.ResponseCode(g.sendTo(old, "T", lost, "").Code))
	}
	answer := g.ask(old, &protocol.UpdateConsumerOffsetRequest{ConsumerGroup: "cg", Topic: "T", CommitOffset: sent}, nil)
	require.Equal(t, protocol.Success, protocol.ResponseCode(answer.Code), "%s", answer.Remark)
	fetches := func() string {
		_, text := httpGet(t, g.nodes[old].Metrics()[0], "/metrics")
		return regexp.MustCompile(`_count\{.*request_code="get_all_consumer_offset".*`).FindString(text)
	}
	before := fetches()
	require.Eventually(t, func() bool { return fetches() != before }, time.Minute, 100*time.Millisecond, "the replica does not fetch consumer offsets")
	require.Eventually(t, func() bool { return g.state(old).Required.SyncStateSet == 1 }, time.Minute, 20*time.Millisecond)
	confirmed := g.state(old).Confirmed
	g.halt(old)
	disks[lags].goOn()
	number := func(id int, req protocol.Request) int64 {
		answer := g.ask(id, req, nil)
		if protocol.ResponseCode(answer.Code) != protocol.Success {
			return -1
		}
		n, err := strconv.ParseInt(answer.Ext.Get("offset"), 10, 64)
		require.NoError(t, err)
		return n
	}
	require.Equal(t, lags, g.sendLocalSomewhere("first"))
	end := number(lags, &protocol.GetMaxOffsetRequest{Topic: "T"})
	require.Less(t, end, int64(sent), "the fault did not bite: nothing is missing")
	require.LessOrEqual(t, number(lags, &protocol.QueryConsumerOffsetRequest{ConsumerGroup: "cg", Topic: "T"}), end-1, "a consumer would miss the next message")
	a := admin.New(g.client, g.namesrv.NameServers())
	c, err := a.ControllerState(t.Context(), g.controllers.Controllers()[0])
	require.NoError(t, err)
	require.Len(t, c.Groups[0].Unclean, 1, "nobody is told what may be lost")
	epochs := g.state(lags).Epochs
	require.Equal(t, confirmed-epochs[len(epochs)-1].Start, c.Groups[0].Unclean[0].Lost, "the winner's log went to where its epoch begins")

	// The old master cuts its log, and what it knew of consumers that nobody else knows.
	g.start(old)
	require.Equal(t, lags, g.settled())
	end = number(lags, &protocol.GetMaxOffsetRequest{Topic: "T"}) // of all that was dispatched meanwhile
	require.Less(t, number(old, &protocol.QueryConsumerOffsetRequest{ConsumerGroup: "cg", Topic: "T"}), end, "a consumer would miss a message once this one is master again")
}

// sendLocalSomewhere sends to whoever takes it, where one copy is enough.
func (g *controlled) sendLocalSomewhere(body string) (by int) {
	g.Helper()
	require.Eventually(g, func() bool {
		for id, node := range g.nodes {
			if node != nil && protocol.ResponseCode(g.sendTo(id, "T", body, "").Code) == protocol.Success {
				by = id
				return true
			}
		}
		return false
	}, time.Minute, 20*time.Millisecond)
	return by
}

package embed_test

import (
	"bytes"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/protocol"
)

// sendKeyed repeats a send whose UNIQ_KEY is its body until a member acknowledges it, and returns its message id.
func (g *replicas) sendKeyed(id int, body string) string {
	g.Helper()
	var response *protocol.Command
	require.Eventually(g, func() bool {
		response = g.sendTo(id, "T", body, "UNIQ_KEY\x01"+body)
		return response.Code == int32(protocol.Success)
	}, time.Minute, 20*time.Millisecond)
	return response.Ext.Get("msgId")
}

func TestDeduplicationHoldsAcrossFailover(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 3, map[string]string{"dedupWindowMillis": "3600000", "dedupMaxBytes": "65536"}, nil)
	master := g.settled()
	first := g.sendKeyed(master, "once")
	g.halt(master)
	master = g.leader()
	require.Equal(t, first, g.sendKeyed(master, "once"))
	require.Equal(t, 1, bytes.Count(g.log(master), []byte("UNIQ_KEY\x01once")))
}

func TestDeduplicationMetrics(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 0, map[string]string{
		"dedupWindowMillis": "3600000", "dedupMaxBytes": "65536", "inSyncReplicas": "1", "metricsPromExporterPort": strconv.Itoa(freePort(t)),
	}, nil)
	first := g.sendKeyed(0, "once")
	require.Equal(t, first, g.sendKeyed(0, "once"))
	_, metrics := httpGet(t, g.nodes[0].Metrics()[0], "/metrics")
	for _, series := range []string{`duplicates_total\S* [1-9]\d*`, `entries\S* 1`, `evictions_total\S* 0`, `window_seconds\S* 3600`} {
		require.Regexp(t, "(?m)^rmq_dedup_"+series+"$", metrics)
	}
}

func TestDuplicateWaitsForTheOriginalsReplicas(t *testing.T) {
	t.Parallel()
	disks := []*stallable{newStallable(), newStallable()}
	g := newControlledOn(t, disks, 1, 2, map[string]string{
		"dedupWindowMillis": "3600000", "dedupMaxBytes": "65536", "haMaxTimeSlaveNotCatchup": "60000",
	}, nil)
	master := g.settled()
	acknowledged := g.sendKeyed(master, "acknowledged")
	g.set(master, "slaveTimeout=50\n")
	disks[1-master].stall()
	first, again := g.sendTo(master, "T", "late", "UNIQ_KEY\x01late"), g.sendTo(master, "T", "late", "UNIQ_KEY\x01late")
	earlier := g.sendTo(master, "T", "acknowledged", "UNIQ_KEY\x01acknowledged")
	disks[1-master].goOn()
	require.EqualValues(t, protocol.FlushSlaveTimeout, first.Code)
	require.EqualValues(t, protocol.FlushSlaveTimeout, again.Code)
	require.Equal(t, acknowledged, g.ok(earlier).Ext.Get("msgId"))
	require.Equal(t, first.Ext.Get("msgId"), g.sendKeyed(master, "late"))
}

func TestTruncatedSendSuppressesNothing(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 2, map[string]string{"dedupWindowMillis": "3600000", "dedupMaxBytes": "65536", "inSyncReplicas": "1", "passOnMillis": "0"},
		map[string]string{"enableElectUncleanMaster": "true"})
	a := g.settled()
	b := 1 - a
	g.halt(b)
	g.sendKeyed(a, "truncated")
	g.halt(a)
	g.start(b)
	replacement := g.sendKeyed(b, "replaced!")
	g.start(a)
	require.Equal(t, b, g.settled())
	g.halt(b)
	require.NotContains(t, string(g.log(a)), "truncated")
	require.Equal(t, replacement, g.sendKeyed(a, "replaced!"))
	g.sendKeyed(a, "truncated")
	require.Contains(t, string(g.log(a)), "truncated")
}

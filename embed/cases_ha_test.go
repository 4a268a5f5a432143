package embed_test

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/protocol"
)

// Case 3: what a replica lacks is not handed out, by nobody, until it has it.
func TestCase3NobodyReadsWhatAReplicaLacks(t *testing.T) {
	g, peers := withPeers(t, 1, map[string]string{"inSyncReplicas": "2"})
	require.Equal(t, protocol.Success, protocol.ResponseCode(g.sendTo(0, "T", "both", "").Code))
	require.Eventually(t, func() bool { return g.count("T", "both") == 1 }, time.Minute, time.Millisecond)
	peers[0].will("frozen")
	g.set(0, "slaveTimeout=200\n")
	require.Equal(t, protocol.FlushSlaveTimeout, protocol.ResponseCode(g.sendTo(0, "T", "one", "").Code))
	require.Less(t, g.state(0).Confirmed, g.state(0).Appended)
	require.Zero(t, g.count("T", "one"), "the replica lacks it")
	g.set(0, "slaveTimeout=60000\n")
	peers[0].will("follows")
	require.Equal(t, protocol.Success, protocol.ResponseCode(g.sendTo(0, "T", "both again", "").Code))
	require.Eventually(t, func() bool { return g.count("T", "one") == 1 }, time.Minute, 10*time.Millisecond)
}

// Case 4: what is acknowledged can be read, though a replica that was not needed lacks it, and when fewer are needed.
func TestCase4WhatIsAcknowledgedCanBeRead(t *testing.T) {
	g, peers := withPeers(t, 2, map[string]string{
		"inSyncReplicas": "2", "enableSlaveActingMaster": "true", "enableAutoInSyncReplicas": "true", "haMaxGapNotInSync": "2000",
	})
	peers[1].will("frozen")
	for i := range 100 {
		require.Equal(t, protocol.Success, protocol.ResponseCode(g.sendTo(0, "T", fmt.Sprint(i), "").Code))
		require.Eventually(t, func() bool { return g.count("T", fmt.Sprint(i)) == 1 }, time.Minute, time.Millisecond)
	}
	require.NoError(t, peers[0].conn.Close())
	require.Eventually(t, func() bool { return len(g.status(0).HAConnectionInfo) == 1 }, time.Minute, 5*time.Millisecond)
	answer := g.sendTo(0, "T", "degraded", "")
	require.Equal(t, protocol.Success, protocol.ResponseCode(answer.Code), "%s", answer.Remark)
	require.Eventually(t, func() bool { return g.count("T", "degraded") == 1 }, time.Minute, time.Millisecond)
}

// Case 5: flush and replica are two conditions; the faster does not stand for the slower.
func TestCase5OneConditionDoesNotStandForTheOther(t *testing.T) {
	disk := newStallable()
	g, peers := withPeersOn(t, disk, 1, map[string]string{"inSyncReplicas": "2"})
	const slow = 300 * time.Millisecond
	took := func() time.Duration {
		began := time.Now()
		require.Equal(t, protocol.Success, protocol.ResponseCode(g.sendTo(0, "T", "x", "").Code))
		return time.Since(began)
	}
	peers[0].takes(slow)
	require.GreaterOrEqual(t, took(), slow, "answered before the replica")
	peers[0].takes(0)
	disk.slow.Store(int64(slow))
	require.GreaterOrEqual(t, took(), slow, "answered before the flush")
}

// Case 6: traffic that waits for nobody uses up nobody's patience, and a deadline is a time.
func TestCase6PatienceIsCountedInTime(t *testing.T) {
	g, peers := withPeers(t, 1, map[string]string{"inSyncReplicas": "2"})
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-stop:
				return
			default:
				g.sendTo(0, "Other", "x", "WAIT\x01false\x02")
				time.Sleep(2 * time.Millisecond)
			}
		}
	}()
	defer func() {
		close(stop)
		<-done
	}()
	peers[0].takes(time.Millisecond) // for each transfer
	for range 20 {
		require.Equal(t, protocol.Success, protocol.ResponseCode(g.sendTo(0, "T", "x", "").Code))
	}
	peers[0].will("frozen")
	g.set(0, "slaveTimeout=1000\n")
	began := time.Now()
	require.Equal(t, protocol.FlushSlaveTimeout, protocol.ResponseCode(g.sendTo(0, "T", "late", "").Code))
	require.GreaterOrEqual(t, time.Since(began), time.Second)
	require.Less(t, time.Since(began), 30*time.Second)
}

// Case 12: with the defaults of both sides a client is told the status before it gives up. They are 300 ms apart: a pause of the
// machine may take one answer beyond that, not each of several.
func TestCase12ADefaultClientSeesTheStatus(t *testing.T) {
	t.Parallel()
	ns := startMembers(t, 2)
	g := &replicas{T: t, client: newRawClient(t)}
	g.nodes = append(g.nodes, g.run(oneBroker(ns.addr, t.TempDir(), map[string]string{"brokerRole": "SYNC_MASTER", "totalReplicas": "2", "inSyncReplicas": "2"})))
	g.addrs = g.nodes[0].Brokers()
	ns.master.Store(&g.addrs[0])
	c, err := client.New(client.Config{NameServers: []string{ns.addr}}, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	defer func() { require.NoError(t, c.Close()) }()
	p := c.NewProducer(client.ProducerConfig{Group: "pg"})
	r, err := p.Send(t.Context(), &client.Message{Topic: "T", Body: []byte("x")})
	for range 9 {
		if err == nil {
			break
		}
		r, err = p.Send(t.Context(), &client.Message{Topic: "T", Body: []byte("x")})
	}
	require.NoError(t, err, "it gave up each time")
	require.Equal(t, client.FlushSlaveTimeout, r.Status)
}

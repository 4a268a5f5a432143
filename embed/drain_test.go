package embed_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/protocol"
)

func (g *replicas) state(id int) (s protocol.HAState) {
	g.Helper()
	require.NoError(g, fastjson.Unmarshal(g.ok(g.ask(id, &protocol.GetHAStateRequest{}, nil)).Body, &s))
	return s
}

// settled waits until a master writes with all members in its sync-state set, and returns it.
func (g *controlled) settled() (master int) {
	g.Helper()
	require.Eventually(g, func() bool {
		for id, node := range g.nodes {
			if node == nil {
				continue
			}
			if s := g.state(id); s.Lacks == "" && s.Required.SyncStateSet == g.running() {
				master = id
				return true
			}
		}
		return false
	}, time.Minute, 20*time.Millisecond, "no master with everybody in its sync-state set")
	return master
}

func (g *controlled) running() (n int) {
	for _, node := range g.nodes {
		if node != nil {
			n++
		}
	}
	return n
}

// Behaviour 43: a master hands over by command while clients send. No send fails beyond a client's own retry, nothing that
// was acknowledged is missing, and nobody waits for the end of a lease, which here is minutes away. A drained broker is
// not elected, and is when it is resumed.
func TestADrainedMasterHandsOverAndNoSendFails(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 3, nil, map[string]string{"controllerLeaseDurationMillis": "300000", "controllerLeaseMarginMillis": "60000"})
	g.sendSomewhere("first")
	master := g.settled()

	c := connect(t, g.namesrv)
	p := c.NewProducer(client.ProducerConfig{Group: "drain", TopicQueues: 1, Retries: 8})
	var failed atomic.Value
	var mu sync.Mutex
	var wg sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	for s := range 4 {
		wg.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				body := fmt.Sprintf("drain-%d-%d.", s, n)
				r, err := p.Send(t.Context(), &client.Message{Topic: "T", Body: []byte(body)})
				if err != nil || r.Status != client.SendOK {
					failed.Store(fmt.Sprintf("%s: %v %v", body, r.Status, err))
					return
				}
				mu.Lock()
				g.acked[body] = true
				mu.Unlock()
			}
		})
	}
	a := admin.New(g.client, g.namesrv.NameServers())
	for range 2 {
		r, err := a.Drain(t.Context(), g.addrs[master])
		require.NoError(t, err)
		require.Positive(t, r.ClosedMillis)
		t.Logf("broker %d hands over to broker %d: nobody was master for %d ms", master+1, r.MasterBrokerID, r.ClosedMillis)
		require.NotEqual(t, g.addrs[master], r.MasterAddress)
		require.True(t, g.state(master).Drained)
		master = g.settled()
		require.Equal(t, r.MasterAddress, g.addrs[master])
	}
	require.Eventually(t, func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(g.acked) > 20 || failed.Load() != nil
	}, time.Minute, 10*time.Millisecond, "void run")
	stop()
	wg.Wait()
	require.Nil(t, failed.Load())
	g.keepsAll(master)

	// The two that were drained are not elected in place of the third, which goes on in the end.
	_, err := a.Drain(t.Context(), g.addrs[master])
	require.ErrorContains(t, err, "no other broker was elected")
	g.sendSomewhere("still")
	require.Equal(t, master, g.settled())
	other := (master + 1) % 3
	_, err = a.Resume(t.Context(), g.addrs[other])
	require.NoError(t, err)
	master = g.settled()
	r, err := a.Drain(t.Context(), g.addrs[master])
	require.NoError(t, err)
	require.Equal(t, g.addrs[other], r.MasterAddress)
	g.settled()
	g.keepsAll(other)
}

// Behaviours 36 and 40: ready is not writable, and a broker names the one thing that it lacks.
func TestABrokerNamesWhatItLacks(t *testing.T) {
	t.Parallel()
	// No Controller has ever answered.
	alone := newControlled(t, 0, 0, nil, nil)
	alone.dirs, alone.keys = []string{t.TempDir()}, []map[string]string{{
		"enableControllerMode": "true", "controllerAddr": fmt.Sprintf("127.0.0.1:%d", freePort(t)),
	}}
	n, err := embed.Start(t.Context(), embed.Config{Brokers: []embed.Broker{{Name: "g", Dir: alone.dirs[0], NameServers: alone.namesrv.NameServers(), Settings: alone.keys[0]}}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Stop()) })
	alone.nodes, alone.addrs = []*embed.Node{n}, n.Brokers()
	require.Eventually(t, func() bool {
		s := alone.state(0)
		return s.Lacks == protocol.LacksRegistration && s.Refused != ""
	}, time.Minute, 20*time.Millisecond)
	require.EqualValues(t, protocol.ServiceNotAvailable, alone.sendTo(0, "T", "x", "").Code)

	g := newControlled(t, 1, 2, map[string]string{"minInSyncReplicas": "2"}, nil)
	var metrics [2]string
	for id := range metrics {
		port := freePort(t)
		g.halt(id)
		g.keys[id]["metricsPromExporterPort"], metrics[id] = fmt.Sprint(port), fmt.Sprintf("127.0.0.1:%d", port)
	}
	g.start(0)
	g.start(1)
	g.sendSomewhere("x")
	master := g.settled()
	replica := 1 - master
	require.Equal(t, protocol.LacksRole, g.state(replica).Lacks)
	require.Contains(t, g.state(replica).Refused, fmt.Sprintf("broker %d at %s is master", g.state(master).BrokerID, g.addrs[master]))
	s := g.state(master)
	require.True(t, s.Leases && s.Controlled && !s.Unfenced)
	require.Positive(t, s.LeaseMillis)

	for id, want := range map[int]string{master: "accepting messages\n", replica: "role: broker"} {
		code, text := httpGet(t, metrics[id], "/ready")
		require.Equal(t, http.StatusOK, code, text)
		_, text = httpGet(t, metrics[id], "/writable")
		require.Contains(t, text, want)
		_, text = httpGet(t, metrics[id], "/metrics")
		require.Regexp(t, `rmq_lease_remaining_seconds\{[^}]*\} [0-9]\.?[0-9]*\n`, text)
		require.Regexp(t, `rmq_unfenced\{[^}]*\} 0\n`, text)
		require.Regexp(t, `rmq_refused_total\{[^}]*reason="lease"[^}]*\} [0-9]+\n`, text)
	}
	_, text := httpGet(t, metrics[master], "/metrics")
	require.Regexp(t, `rmq_masterships_total\{[^}]*\} [1-9]\n`, text)
	// A topic that it does not know, and one that it comes to know, are counted alike.
	refused := func() (n int) {
		_, text := httpGet(t, metrics[replica], "/metrics")
		found := regexp.MustCompile(`rmq_refused_total\{[^}]*reason="role"[^}]*\} ([0-9]+)\n`).FindStringSubmatch(text)
		require.Len(t, found, 2)
		n, err := strconv.Atoi(found[1])
		require.NoError(t, err)
		return n
	}
	before := refused()
	require.EqualValues(t, protocol.ServiceNotAvailable, g.sendTo(replica, "Unknown", "x", "").Code)
	require.EqualValues(t, protocol.ServiceNotAvailable, g.sendTo(replica, "T", "x", "").Code)
	require.Equal(t, before+2, refused())

	g.halt(replica)
	require.Eventually(t, func() bool { return g.state(master).Lacks == protocol.LacksReplicas }, time.Minute, 20*time.Millisecond)
	g.start(replica)
	master = g.settled()

	require.NoError(t, g.controllers.Stop())
	require.Eventually(t, func() bool { return g.state(master).Lacks == protocol.LacksLease }, time.Minute, 20*time.Millisecond)
	require.Contains(t, g.state(master).Refused, "no response from a Controller leader for")
	require.Zero(t, g.state(master).LeaseMillis)
}

// HA.md §3: an acknowledgement has to reach the socket within the effect budget of its last check, or it is checked again. A
// client that does not read keeps it in the broker until the lease is over: then the answer is a refusal.
func TestAnAcknowledgementThatWaitedBeyondItsLeaseIsNone(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 1, map[string]string{"inSyncReplicas": "1", "mappedFileSizeCommitLog": "67108864"},
		map[string]string{"controllerLeaseDurationMillis": "6000", "controllerLeaseMarginMillis": "1000"}) // long enough that a slow machine admits the send under it
	g.sendLocal("x")
	large := strings.Repeat("l", 3<<20)
	const pulls = 7 // more than two socket buffers take
	for range pulls {
		require.Equal(t, protocol.Success, protocol.ResponseCode(g.sendTo(0, "Large", large, "").Code))
	}
	require.Eventually(t, func() bool {
		answer := g.ask(0, &protocol.GetMaxOffsetRequest{Topic: "Large"}, nil)
		return answer.Ext.Get("offset") == fmt.Sprint(pulls)
	}, time.Minute, 20*time.Millisecond)

	pull := func(n int) *protocol.PullMessageRequest {
		return &protocol.PullMessageRequest{ConsumerGroup: "cg", Topic: "Large", QueueOffset: int64(n), MaxMsgNums: 1, SysFlag: 4, Subscription: "*"}
	}
	require.Equal(t, protocol.Success, protocol.ResponseCode(g.ask(0, pull(0), nil).Code)) // and the group is made
	c, err := new(net.Dialer).DialContext(t.Context(), "tcp", g.addrs[0])
	require.NoError(t, err)
	defer c.Close()
	var requests []byte
	for n := range pulls {
		cmd := protocol.NewRequest(pull(n), nil)
		cmd.Opaque = int32(n)
		requests = protocol.AppendFrame(requests, cmd)
	}
	send := protocol.NewRequest(&protocol.SendMessageRequest{ProducerGroup: "pg", Topic: "T", DefaultTopic: "TBW102", DefaultTopicQueueNums: 1}, []byte("late"))
	send.Opaque = pulls
	_, err = c.Write(protocol.AppendFrame(requests, send))
	require.NoError(t, err)
	require.Eventually(t, func() bool { return bytes.Contains(g.log(0), []byte("late")) }, time.Minute, 100*time.Millisecond)

	require.NoError(t, g.controllers.Stop())
	require.Eventually(t, func() bool { return g.state(0).Lacks == protocol.LacksLease }, time.Minute, 20*time.Millisecond)
	in := bufio.NewReader(c)
	require.NoError(t, c.SetReadDeadline(time.Now().Add(time.Minute)))
	for {
		var size [4]byte
		_, err := io.ReadFull(in, size[:])
		require.NoError(t, err)
		frame := make([]byte, binary.BigEndian.Uint32(size[:]))
		_, err = io.ReadFull(in, frame)
		require.NoError(t, err)
		var answer protocol.Command
		require.NoError(t, protocol.DecodeFrame(frame, &answer))
		if answer.Opaque == pulls {
			require.Equal(t, protocol.ServiceNotAvailable, protocol.ResponseCode(answer.Code), "an acknowledgement left after the lease")
			return
		}
	}
}

// sendLocal sends to a group of one.
func (g *controlled) sendLocal(body string) {
	g.Helper()
	require.Eventually(g, func() bool { return g.sendTo(0, "T", body, "").Code == int32(protocol.Success) }, time.Minute, 20*time.Millisecond)
}

//go:build chaos

package chaos

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/client"
	"github.com/quorate/quorate/internal/protocol"
)

const (
	floodTopic = "flood"
	// floodQueues is also the number of connections. Each sends to its own queue, so the queue shows its order.
	floodQueues = 4
	// floodRate is what each connection offers per second: several times what a starved server carries.
	floodRate = 2000
)

// flood is producers that send at a fixed rate through a proxy, whatever the responses. A send's body is its number.
type flood struct {
	g              *controlled
	addr           string
	acked, refused atomic.Int64
	epoch          atomic.Int64 // of the last acknowledgement

	// By queue, and then by number. Each belongs to its producer while that runs.
	offsets  [floodQueues]map[int32]int64
	unstored [floodQueues]map[int32]bool
}

// An overloaded cluster loses its master. Every acknowledged message is at its offset, in the order of its producer, and no refused one is stored.
func TestOverloadWithAKilledMasterLosesAndReordersNothing(t *testing.T) {
	for _, starved := range []string{"brokers", "proxy"} {
		t.Run(starved, func(t *testing.T) {
			g := setup{lease: 10 * time.Second}.start(t)
			master, dir, cpu := g.leads(), t.TempDir(), newCgroup(t, "cpu")
			f := &flood{g: g, addr: g.lab.addr(spareHost) + ":8080"}
			proxy := g.run(g.command(spareHost, dir, g.binary, "proxy", "-c", conf(t, dir, "proxy.conf", map[string]string{"namesrvAddr": g.nameServer})))
			g.answers(proxy, f.addr)
			c := g.client()
			defer func() { require.NoError(t, c.Close()) }()
			g.eventually("the flood's topic is not created", func() bool {
				_, err := c.NewProducer(client.ProducerConfig{Group: "chaos", TopicQueues: floodQueues}).Send(t.Context(), &client.Message{Topic: floodTopic, Body: []byte("-1")})
				return err == nil
			})
			g.stop()

			if cpu.starve(3); starved == "proxy" {
				cpu.add(proxy.PID())
			} else {
				cpu.starve(10)
				for _, m := range g.members {
					cpu.add(m.PID())
				}
			}
			stop := f.start()
			defer stop()
			f.overloads(0)
			g.members[master].Kill()
			f.overloads(int64(g.led))
			stop()
			cpu.feed()
			g.start(master)
			g.leads()
			f.settle()
			t.Logf("%d sends were acknowledged, and %d refused", f.acked.Load(), f.refused.Load())
		})
	}
}

// overloads waits until sends are both acknowledged and refused, under a master that follows an epoch.
func (f *flood) overloads(after int64) {
	f.g.t.Helper()
	f.g.eventually("no master acknowledges the flood", func() bool { return f.epoch.Load() > after })
	acked, refused := f.acked.Load(), f.refused.Load()
	f.g.eventually("the flood is not both served and shed", func() bool { return f.acked.Load() > acked+1000 && f.refused.Load() > refused+100 })
}

func (f *flood) start() (stop func()) {
	ctx, cancel := context.WithCancel(f.g.t.Context())
	var producers sync.WaitGroup
	for queue := range floodQueues {
		f.offsets[queue], f.unstored[queue] = map[int32]int64{}, map[int32]bool{}
		producers.Go(func() {
			for next := int32(0); ctx.Err() == nil; time.Sleep(time.Millisecond) {
				if conn, err := f.g.lab.dial(ctx, f.addr); err == nil {
					next = f.produce(ctx, conn, queue, next)
				}
			}
		})
	}
	return func() {
		cancel()
		producers.Wait()
	}
}

// produce sends on one connection until it ends, and returns the next unused number.
func (f *flood) produce(ctx context.Context, conn net.Conn, queue int, first int32) (next int32) {
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { conn.Close() })
	var reader sync.WaitGroup
	defer reader.Wait()
	reader.Go(func() {
		defer cancel()
		f.read(bufio.NewReader(conn), queue)
	})
	for began, n := time.Now(), int32(0); ; n++ {
		born := began.Add(time.Duration(n) * time.Second / floodRate)
		time.Sleep(time.Until(born))
		cmd := protocol.Command{Code: int32(protocol.CodeSendMessageV2), Opaque: first + n, Body: fmt.Appendf(nil, "%-1024d", first+n)}
		cmd.Ext = cmd.Ext.Add("a", "chaos").Add("b", floodTopic).Add("c", floodTopic).Add("d", "4").Add("e", strconv.Itoa(queue)).
			Add("f", "0").Add("g", strconv.FormatInt(born.UnixMilli(), 10)).Add("h", "0").Add("n", groupName)
		if _, err := conn.Write(protocol.AppendFrame(nil, &cmd)); err != nil {
			return first + n + 1
		}
	}
}

func (f *flood) read(r *bufio.Reader, queue int) {
	for {
		lead, err := r.Peek(8)
		if err != nil {
			return
		}
		size, err := protocol.FrameBytes(lead)
		frame, resp := make([]byte, size), protocol.Command{}
		if _, failure := io.ReadFull(r, frame); failure != nil {
			return
		}
		if err != nil || protocol.DecodeFrame(frame[4:], &resp) != nil {
			f.g.t.Errorf("malformed response %q", frame)
			return
		}
		offset, errOffset := strconv.ParseInt(resp.Ext.Get("queueOffset"), 10, 64)
		epoch, errEpoch := strconv.ParseInt(resp.Ext.Get("masterEpoch"), 10, 64)
		switch {
		case resp.Code == int32(protocol.Success) && errOffset == nil && errEpoch == nil:
			f.offsets[queue][resp.Opaque] = offset
			f.epoch.Store(epoch)
			f.acked.Add(1)
		case resp.Code == int32(protocol.Success):
			f.g.t.Errorf("incomplete acknowledgement %q", frame)
		case resp.Code == int32(protocol.SystemBusy) && bytes.Contains(resp.Remark, []byte("was not stored")):
			f.unstored[queue][resp.Opaque] = true
			f.refused.Add(1)
		}
	}
}

// settle reads the topic back. A send whose first attempt ended with the master may be stored twice.
func (f *flood) settle() {
	t, c := f.g.t, f.g.client()
	t.Helper()
	defer func() { require.NoError(t, c.Close()) }()
	_, err := c.WaitForRoute(t.Context(), floodTopic)
	require.NoError(t, err)
	queues, err := c.Queues(t.Context(), floodTopic)
	require.NoError(t, err)
	require.Len(t, queues, floodQueues)
	for _, q := range queues {
		var stored []int32 // by offset
		acked := f.offsets[q.QueueID]
		for more := true; more; {
			r, err := c.Pull(t.Context(), client.PullRequest{Group: "chaos-reader", Queue: q, Offset: int64(len(stored))})
			require.NoError(t, err)
			for _, m := range r.Messages {
				require.EqualValues(t, len(stored), m.Offset)
				n, err := strconv.ParseInt(strings.TrimSpace(string(m.Body)), 10, 32)
				require.NoError(t, err)
				require.False(t, f.unstored[q.QueueID][int32(n)], "send %d was refused, and is stored in queue %d", n, q.QueueID)
				stored = append(stored, int32(n))
			}
			more = len(r.Messages) > 0
		}
		last, found := int32(-1), 0
		for offset, n := range stored {
			if at, ok := acked[n]; ok && at == int64(offset) {
				require.Greater(t, n, last, "queue %d is out of order at offset %d", q.QueueID, offset)
				last, found = n, found+1
			}
		}
		require.Equal(t, len(acked), found, "queue %d lacks acknowledged messages", q.QueueID)
	}
}

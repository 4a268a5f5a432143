package cluster_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/test/cluster"
)

// A message may be a timer, and is retried once before it is a dead letter. The manual's reserve is then five times the limit: one
// copy for the timer, two for the retry and one for the dead letter.
func TestOneTeamFloodsASmallDiskAndTheOtherIsNeverRefused(t *testing.T) {
	const limit, copies = 1 << 20, 5
	onWard(t, smallFiles(), func(t *testing.T, w *ward) {
		for _, team := range []string{"shop", "bank"} {
			require.NoError(t, w.Admin().SetQuota(t.Context(), w.Addr(w.master), admin.Quota{Resource: "Topic:" + team + "-*", StoredBytes: limit, Topics: 2}))
		}
		w.OK(w.SendTo(w.master, "bank-ledger", "first", ""))
		for _, disk := range w.disks {
			disk.SetCapacity((disk.Used() + (copies+1)*limit) * 100 / 75)
		}
		body, kept, refusals := strings.Repeat("x", 8<<10), []string{"first"}, 0
		flood := func(topic, properties string) {
			if response := w.SendTo(w.master, topic, body, properties); response.Code != int32(protocol.Success) {
				require.Contains(t, string(response.Remark), "quota Topic:shop-* exceeded")
				refusals++
			}
		}
		next := map[string]int64{}
		fail := func(topic string) { // the team's consumer returns every message
			response := w.Ask(w.master, &protocol.PullMessageRequest{ConsumerGroup: "shop-g", Topic: topic, QueueOffset: next[topic], MaxMsgNums: 32, SysFlag: 4, Subscription: "*"}, nil)
			for rest := response.Body; len(rest) > 0; {
				r, err := message.DecodeRecord(rest, false)
				require.NoError(t, err)
				back := &protocol.ConsumerSendMsgBackRequest{Group: "shop-g", Offset: r.PhysicalOffset, DelayLevel: 1 - 2*r.ReconsumeTimes}
				w.OK(w.Ask(w.master, back, nil))
				rest, next[topic] = rest[r.Size:], r.QueueOffset+1
			}
		}
		for round := range 100 {
			for range 8 {
				flood("shop-orders", "")
				flood("shop-orders", string(message.Properties{}.Append("TIMER_DELAY_SEC", "1")))
				flood("shop-scratch", "")
			}
			time.Sleep(1500 * time.Millisecond)
			fail("shop-orders")
			fail("%RETRY%shop-g")
			switch round % 20 {
			case 5:
				w.OK(w.Ask(w.master, &protocol.PurgeTopicRequest{Topic: "shop-scratch"}, nil))
			case 10:
				w.OK(w.Ask(w.master, &protocol.DeleteTopicRequest{Topic: "shop-scratch"}, nil))
			}
			if round == 50 {
				killed := w.master
				w.Kill(killed)
				w.Start(killed)
				w.master = w.Settled()
			}
			kept = append(kept, fmt.Sprint(round, body))
			w.OK(w.SendTo(w.master, "bank-ledger", kept[len(kept)-1], ""))
		}
		require.Greater(t, refusals, 2000)
		w.awaitDispatch()
		require.True(t, slices.Equal(kept, w.Bodies(w.master, "bank-ledger")), "the other team has lost messages")
		require.NotEmpty(t, w.Bodies(w.master, "%DLQ%shop-g"), "retries continue at the limit")
		require.Equal(t, "0", w.logBegin(w.master), "a file was deleted")

		w.Set(w.master, "fileReservedTime=0")
		cluster.Wait(t, func() bool { return w.SendTo(w.master, "shop-orders", body, "").Code == int32(protocol.Success) }, "expired bytes still count")
	})
}

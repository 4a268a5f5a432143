package cluster_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/test/cluster"
)

// Each kind of work comes due at once, 30 s after it was accepted.
func TestBackgroundWorkSharesItsFsyncs(t *testing.T) {
	t.Parallel()
	const count, wait = 512, 30 * time.Second
	sendAll := func(w *ward, properties string) {
		for i := range count {
			w.OK(w.SendTo(w.master, "Bulk", fmt.Sprint(i), properties))
		}
	}
	for name, c := range map[string]struct {
		accept      func(w *ward)
		destination string
	}{
		"timers":       {func(w *ward) { sendAll(w, fmt.Sprintf("TIMER_DELAY_MS\x01%d\x02", wait.Milliseconds())) }, "Bulk"},
		"delay levels": {func(w *ward) { sendAll(w, "DELAY\x014\x02") }, "Bulk"},
		"transaction checks": {func(w *ward) {
			sendAll(w, "TRAN_MSG\x01true\x02PGROUP\x01pg\x02CHECK_IMMUNITY_TIME_IN_SECONDS\x01600\x02")
		}, ""},
		"POP failures": {func(w *ward) {
			sendAll(w, "")
			cluster.Wait(w, func() bool { return len(w.Bodies(w.master, "Bulk")) == count })
			pop := &protocol.PopMessageRequest{ConsumerGroup: "g", Topic: "Bulk", QueueID: -1, MaxMsgNums: 32, InvisibleTime: wait.Milliseconds()}
			pop.BornTime = new(time.Now().UnixMilli())
			for range count / 32 {
				w.OK(w.Ask(w.master, pop, nil))
			}
		}, "%RETRY%g_Bulk"},
	} {
		t.Run(name, func(t *testing.T) {
			onWard(t, cluster.Keys{"flushDiskType": "SYNC_FLUSH"}, func(t *testing.T, w *ward) {
				c.accept(w)
				var fsyncs, writes atomic.Int64
				w.disks[w.master].SetFault(func(kind, name string) error {
					if strings.Contains(name, "/commitlog/") && kind == "sync" {
						fsyncs.Add(1)
					} else if strings.Contains(name, "/commitlog/") && kind == "write" {
						writes.Add(1)
					}
					return nil
				})
				time.Sleep(wait + 10*time.Second)
				if c.destination != "" {
					require.Len(t, w.Bodies(w.master, c.destination), count)
				}
				require.Positive(t, fsyncs.Load())
				require.Less(t, fsyncs.Load(), int64(count/10))
				require.Less(t, writes.Load(), int64(count/10), "on a fast disk, each write starts an fsync")
				t.Log(fsyncs.Load(), "fsyncs;", writes.Load(), "writes")
			})
		})
	}
}

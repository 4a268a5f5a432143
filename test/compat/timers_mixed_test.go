package compat

import (
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/javapeer"
)

func timerCall(t *testing.T, c *cluster, code int, ext map[string]string, body string) (map[string]string, []byte) {
	t.Helper()
	a, err := invoke(t.Context(), c.broker, code, ext, []byte(body))
	require.NoError(t, err)
	require.Zero(t, a.Code, a.Remark)
	return a.Ext, a.Body
}

// scheduleRaw sends a timer to topic Replicated and returns its recall handle.
func scheduleRaw(t *testing.T, c *cluster, key string, delay time.Duration) string {
	t.Helper()
	ext, _ := timerCall(t, c, 10, map[string]string{
		"producerGroup": "pg", "topic": "Replicated", "defaultTopic": "TBW102", "defaultTopicQueueNums": "1", "queueId": "0", "sysFlag": "0", "flag": "0",
		"bornTimestamp": fmt.Sprint(time.Now().UnixMilli()), "properties": fmt.Sprintf("UNIQ_KEY\x01%s\x02TIMER_DELAY_MS\x01%d\x02", key, delay.Milliseconds()),
	}, key)
	return ext["recallHandle"]
}

// firedTimers counts deliveries by key, and requires that none was early.
func firedTimers(t *testing.T, c *cluster) map[string]int {
	t.Helper()
	times := map[string]int{}
	for _, m := range drainQueue(t, c.broker, "Replicated", 0) {
		if delay, err := strconv.ParseInt(m.GetProperty("TIMER_DELAY_MS"), 10, 64); err == nil {
			require.GreaterOrEqual(t, m.StoreTimestamp, m.BornTimestamp+delay)
			times[string(m.Body)]++
		}
	}
	return times
}

func listedTimers(t *testing.T, c *cluster) string {
	t.Helper()
	_, body := timerCall(t, c, 29022, map[string]string{"limit": "1000"}, "")
	return string(body)
}

// Quorate leads a RocketMQ replica, the two swap stores and roles, and then each product is promoted on the Quorate
// replica's store. RocketMQ thus runs as master on files that a Quorate master and a Quorate replica exported.
func TestMixedPairsShareTimerProgress(t *testing.T) {
	needsProduct(t)
	t.Parallel()
	peer, ns, first, second := openJava(t, javapeer.V5), startNameServer(t).nameServer, t.TempDir(), t.TempDir()
	keys := func(role map[string]string) map[string]string {
		maps.Copy(role, map[string]string{
			"bindAddress": "127.0.0.1", "timerWheelEnable": "true", "recallMessageEnable": "true", "mappedFileSizeTimerLog": "1024",
		})
		return role
	}
	async := func() map[string]string { return keys(map[string]string{}) }
	recall := func(c *cluster, handle string) {
		timerCall(t, c, 370, map[string]string{"topic": "Replicated", "recallHandle": handle}, "")
	}

	ours, want := startOurBroker(t, ns, first, async()), map[string]int{"delivered": 1}
	var handles []string
	for i := range 50 { // several timer log files
		handles = append(handles, scheduleRaw(t, ours, fmt.Sprint("far", i), 2*time.Hour))
	}
	replicated(t, ours) // the replica must not start at the last CommitLog file
	recall(ours, handles[0])
	scheduleRaw(t, ours, "delivered", time.Millisecond)
	due := time.Now().UnixMilli() + 2
	java := startJavaBroker(t, peer, ns, second, keys(slave()))
	eventually(t, "the RocketMQ replica has indexed the timers and adopted the progress", func() bool {
		c, err := os.ReadFile(filepath.Join(java.store, "config", "timercheck"))
		return err == nil && len(c) >= 24 && int64(binary.BigEndian.Uint64(c)) > due && binary.BigEndian.Uint64(c[16:]) == 52
	})
	sameLogs(t, ours, java)
	java.kill()
	for i := range 30 {
		want[fmt.Sprint("near", i)] = 1
		scheduleRaw(t, ours, fmt.Sprint("near", i), time.Duration(1000+100*i)*time.Millisecond)
	}
	want["last"] = 1 // the newest record of the timer queue is not pending
	scheduleRaw(t, ours, "last", time.Millisecond)
	eventually(t, "Quorate delivers", func() bool { return firedTimers(t, ours)["last"] > 0 })
	ours.stop()

	java = startJavaBroker(t, peer, ns, first, async())
	ours = startOurBroker(t, ns, second, keys(slave()))
	recall(java, handles[1])
	javaHandle := scheduleRaw(t, java, "theirs", time.Hour)
	eventually(t, "RocketMQ delivers the exported timers", func() bool { return len(firedTimers(t, java)) >= len(want) })
	eventually(t, "RocketMQ copies the far timers", func() bool {
		ext, _ := timerCall(t, java, 30, map[string]string{"topic": "rmq_sys_wheel_timer", "queueId": "0"}, "")
		end, err := strconv.Atoi(ext["offset"])
		return err == nil && end >= 52+31+2+49
	})
	eventually(t, "the Quorate replica has the progress", func() bool {
		listed := listedTimers(t, ours)
		return strings.Contains(listed, `"theirs"`) && strings.Count(listed, "uniqueKey") == 49
	})
	eventually(t, "the Quorate replica has the deliveries", func() bool { return len(firedTimers(t, ours)) >= len(want) })
	java.kill()
	ours.stop()

	third := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(third, "store"), os.DirFS(ours.store)))
	ours = startOurBroker(t, ns, second, async())
	recall(ours, javaHandle)
	want["final"] = 1
	scheduleRaw(t, ours, "final", time.Millisecond)
	eventually(t, "the promoted replica delivers", func() bool { return firedTimers(t, ours)["final"] > 0 })
	require.Equal(t, want, firedTimers(t, ours))
	require.Equal(t, 48, strings.Count(listedTimers(t, ours), "uniqueKey"))
	ours.stop()

	java = startJavaBroker(t, peer, ns, third, async())
	scheduleRaw(t, java, "final", 2*time.Second) // a due time in the past would bypass RocketMQ's timer queue
	eventually(t, "RocketMQ delivers on the replica's store", func() bool { return firedTimers(t, java)["final"] > 0 })
	require.Equal(t, want, firedTimers(t, java))
}

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed/quoratetest"
)

func TestSendAndRecallTimers(t *testing.T) {
	c := newSession(t, quoratetest.Start(t))
	c.ok("topic create orders -q 1")
	sent := c.object("msg send orders later --at " + time.Now().Add(time.Hour).Format(time.RFC3339))
	require.Equal(t, sent["unique_key"], c.object(fmt.Sprint("msg recall ", sent["recall_handle"]))["unique_key"])

	earliest := time.Now().Add(200 * time.Millisecond).Truncate(time.Millisecond)
	c.ok("msg send orders soon --delay 200ms")
	require.Equal(t, "soon", c.object("msg tail orders --from start -c 1")["body_text"])
	require.False(t, time.Now().Before(earliest))

	for _, flags := range []string{"--delay -1s", "--at 1h", "--at 1700000000", "--delay 1s --delay-level 1", "--delay 1s --at 2999-01-01"} {
		require.Equal(t, "usage", c.failure("msg send orders x " + flags)["kind"], flags)
	}
	require.Equal(t, "usage", c.failure("msg recall nonsense")["kind"])
}

func TestTailFiltersBySQL(t *testing.T) {
	c := newSession(t, quoratetest.Start(t, quoratetest.With(map[string]string{"enablePropertyFilter": "false"})))
	c.ok("topic create orders -q 1")
	c.ok("msg send orders small -p amount=5")
	c.ok("msg send orders large -p amount=50")
	const tail = "msg tail orders --from start -c 1 --sql "
	c.await(exitFailed, tail+"amount>10", "enablePropertyFilter=true")
	c.ok("node config set broker-a enablePropertyFilter=true")
	require.Equal(t, "large", c.object(tail + "amount>10")["body_text"])
	c.await(exitUsage, tail+"amount!=10", "position 7")
	c.await(exitUsage, tail+"amount>10 --tags a")
}

func TestSetConsumeMode(t *testing.T) {
	c := newSession(t, quoratetest.Start(t))
	c.ok("topic create orders")
	require.Empty(t, c.rows("group modes billing"))
	c.ok("group set-mode billing orders pop --share 2")
	require.Subset(t, c.rows("group modes billing")[0], fields{"topic": "orders", "mode": "POP", "share": 2.0})
	c.ok("admin setConsumeMode -c DefaultCluster -g billing -t orders -m PULL")
	require.Equal(t, "PULL", c.rows("group modes billing")[0]["mode"])
	require.Equal(t, "usage", c.failure("group set-mode billing orders push")["kind"])
}

func TestTrySkipsDisabledFeatures(t *testing.T) {
	c := newSession(t, quoratetest.Start(t, quoratetest.With(map[string]string{"enablePropertyFilter": "false", "recallMessageEnable": "false"})))
	result := c.object("try")
	require.Subset(t, result, fields{"ok": true, "pop": true})
	require.Equal(t, []string{"recall", "sql92"}, sortedKeys(result["skipped"].(map[string]any)))
}

func TestBenchTimersSQLAndPOP(t *testing.T) {
	c := newSession(t, quoratetest.Start(t))
	c.ok("bench produce -t load -w 1 -q 20 --tags 2 --timer 50ms")
	for words, count := range map[string]float64{
		"consume": 20, "consume --sql TAGS='tag0'": 10, "pop -g half --sql TAGS='tag0'": 10, "pop -g all -w 2": 20,
	} {
		result := c.object(fmt.Sprintf("bench %s -t load -q %v", words, count))
		require.Subset(t, result, fields{"messages": count, "failed": 0.0}, words)
		if strings.HasPrefix(words, "consume") {
			require.Subset(t, result["lateness_us"], fields{"count": count})
		}
	}
	require.Contains(t, c.object("bench pop -t load -g late -q 20 --redeliver --invisible 100ms"), "lateness_us")
	for _, words := range []string{"pop -b 33", "pop --invisible 0", "consume --sql a!=1", "produce --timer 1s -b 2"} {
		require.Equal(t, "usage", c.failure("bench " + words)["kind"], words)
	}
}

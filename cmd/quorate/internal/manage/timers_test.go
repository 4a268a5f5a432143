package manage

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed/quoratetest"
)

func TestRecallReportsAnIncompleteHandle(t *testing.T) {
	c := newSession(t, quoratetest.Start(t, quoratetest.With(map[string]string{"recallMessageEnable": "false"})))
	c.OK("topic create orders -q 1")
	c.OK("node config set broker-a recallMessageEnable=true")
	handle := fmt.Sprint(c.Object("msg send orders x --delay 1h")["recall_handle"])
	c.OK("msg send orders y --delay 2h -c 2")
	require.Contains(t, c.Object("msg recall "+handle[:len(handle)-8]), "unmatched")
	c.Await(0, "msg delayed", "timer  3 ")
	require.NotContains(t, c.Object("msg recall "+handle), "unmatched")
	c.Await(0, "msg delayed", "timer  2 ")
}

func TestTimerDelayAcceptsDays(t *testing.T) {
	var d delayFlag
	for text, want := range map[string]time.Duration{"2d": 48 * time.Hour, "1d2h": 26 * time.Hour, "90s": 90 * time.Second} {
		require.NoError(t, d.Set(text))
		require.EqualValues(t, want, d)
	}
	for _, text := range []string{"30", "d", "1d1d", "999999d"} {
		require.Error(t, d.Set(text), text)
	}
}

func TestDelayedShowsTimers(t *testing.T) {
	c := newSession(t, quoratetest.Start(t))
	c.OK("topic create orders -q 1")
	c.OK("msg send orders second --delay 2d")
	first := c.Object("msg send orders first --delay 1h")
	c.Await(0, "msg delayed", "timer  2 ")
	c.Await(0, "msg delayed -o json", `"level": 0`)
	c.Await(0, "msg delayed --timers -c 1", fmt.Sprint(first["recall_handle"]))
	c.Await(0, "msg delayed --topic other", "no pending timers")
	require.Equal(t, "usage", c.Failure("msg delayed --count 0")["kind"])
}

func TestSendAndRecallTimers(t *testing.T) {
	c := newSession(t, quoratetest.Start(t))
	c.OK("topic create orders -q 1")
	sent := c.Object("msg send orders later --at " + time.Now().Add(time.Hour).Format(time.RFC3339))
	require.Equal(t, sent["unique_key"], c.Object(fmt.Sprint("msg recall ", sent["recall_handle"]))["unique_key"])

	earliest := time.Now().Add(200 * time.Millisecond).Truncate(time.Millisecond)
	c.OK("msg send orders soon --delay 200ms")
	require.Equal(t, "soon", c.Object("msg tail orders --from start -c 1")["body_text"])
	require.False(t, time.Now().Before(earliest))

	for _, flags := range []string{"--delay -1s", "--at 1h", "--at 1700000000", "--delay 1s --delay-level 1", "--delay 1s --at 2999-01-01"} {
		require.Equal(t, "usage", c.Failure("msg send orders x " + flags)["kind"], flags)
	}
	require.Equal(t, "usage", c.Failure("msg recall nonsense")["kind"])
}

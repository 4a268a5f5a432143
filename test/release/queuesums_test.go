//go:build history

package release

import (
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/client"
)

// 0.3 knows neither the checksums of ConsumeQueues nor those of offset files, and rewrites what they cover.
func TestQueuesAndOffsetsChangedDuringARollbackAreNotDamaged(t *testing.T) {
	t.Parallel()
	const count = 300 // two blocks with a checksum, and a part of a third
	released := buildRelease(t, "bd15984")
	ns := newServer(t, "namesrv", freePort(t), func(string) string { return "" })
	b := newServer(t, "broker", freePort(t), func(dir string) string {
		return "brokerName=broker-a\nbrokerIP1=127.0.0.1\nbrokerIP2=127.0.0.1\nmappedFileSizeCommitLog=8388608\n" +
			"namesrvAddr=" + ns.addr + "\nstorePathRootDir=" + filepath.Join(dir, "store")
	})
	ns.start(t, current)
	s := connect(t, ns.addr, nil)
	tag, sent := "", 0
	requireIntact := func(round int) {
		for next := 0; next < sent; {
			result, err := s.client.Pull(t.Context(), client.PullRequest{
				Group: "cg", Queue: queue("Orders"), Offset: int64(next), Expression: tag, Hold: time.Second,
			})
			require.NoError(t, err)
			for _, m := range result.Messages {
				require.Equal(t, strconv.Itoa(next), string(m.Body))
				next++
			}
			require.EqualValues(t, next, result.Next)
		}
		committed, _, err := s.client.Committed(t.Context(), "cg", queue("Kept"))
		require.NoError(t, err)
		require.EqualValues(t, round, committed)
	}
	for round, build := range []build{released, current, released, current} {
		b.start(t, build)
		s.createTopic("Kept")
		if round > 0 {
			eventually(t, func() error { _, err := s.admin.Route(t.Context(), "Orders"); return err })
			requireIntact(round)
			require.NoError(t, s.admin.DeleteTopic(t.Context(), "DefaultCluster", "Orders"))
		}
		s.createTopic("Orders")
		tag = "round" + strconv.Itoa(round)
		sent = count
		for i := range count {
			eventually(t, func() error {
				return s.send(&client.Message{Topic: "Orders", Tags: tag, Body: []byte(strconv.Itoa(i))})
			})
		}
		eventually(t, func() error { return s.send(&client.Message{Topic: "Kept", Body: []byte(tag)}) })
		require.NoError(t, s.client.Commit(t.Context(), "cg", queue("Kept"), int64(round+1)))
		require.NoError(t, b.Stop(time.Minute))
		require.NotContains(t, b.Output(), "damaged")
	}
}

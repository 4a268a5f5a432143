package cluster_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/client"
)

// Clients drop their prefetched messages and commit the new offset when a pull is out of line.
func TestResetOfStaticQueueSkipsNoItem(t *testing.T) {
	onStaticTopic(t, 1, func(t *testing.T, r *staticRig) {
		for _, to := range []string{"b", "a"} {
			r.send(2)
			r.move(to)
		}
		require.NoError(t, r.client.Commit(t.Context(), "g", logicalQueue, 2))
		require.NoError(t, r.client.Commit(t.Context(), "g", logicalQueue, 10001))
		_, err := r.Admin().ResetOffsets(t.Context(), "g", "S", 1, true)
		require.NoError(t, err)
		reset, err := r.client.Pull(t.Context(), client.PullRequest{Group: "g", Queue: logicalQueue, Offset: 10001})
		require.NoError(t, err)
		require.True(t, reset.OffsetOutOfLine)
		require.Zero(t, reset.Next)
	})
}

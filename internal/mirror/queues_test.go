package mirror

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/protocol"
)

// A new master may hide a message from a pull after its predecessor has reported it. The bounds then never change.
func TestQueueThatEndedShortIsCopiedAgain(t *testing.T) {
	key, bounds := queueKey{topic: "T"}, protocol.TopicOffset{MaxOffset: 5}
	for end, again := range map[int64]bool{4: true, 5: false} {
		qs, q := newQueues(nil, nil), &queue{key: key, last: protocol.MirrorEnd{End: end}, checked: bounds, verified: true}
		qs.all[key], qs.copying = q, nil // a worker waits for its turn
		ctx, stop := qs.start(t.Context())
		require.NoError(t, qs.update(ctx, map[queueKey]protocol.TopicOffset{key: bounds}, nil, protocol.MirrorStatus{}))
		stop()
		if again {
			require.ErrorIs(t, q.problem, context.Canceled)
		} else {
			require.NoError(t, q.problem)
		}
	}
}

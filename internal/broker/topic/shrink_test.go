package topic

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/testkit/memlog"
)

// lateMessage is a message that arrives during a change.
type lateMessage struct{ arrived bool }

func (m *lateMessage) AwaitSends(context.Context) { m.arrived = true }

func (m *lateMessage) Unread(string, int32, int32) int64 {
	if m.arrived {
		return 1
	}
	return 0
}

func TestReadQueuesStayForAMessageThatArrivesDuringTheirRemoval(t *testing.T) {
	h := &Handlers{Table: open(t, memlog.New(), DefaultReloadable()), Backlogs: &lateMessage{}}
	require.NoError(t, h.wish(t.Context(), []Config{{Name: "T", ReadQueues: 4, WriteQueues: 4, Perm: 6}}, false, admitAll))
	var refusal *protocol.Error
	require.ErrorAs(t, h.wish(t.Context(), []Config{{Name: "T", ReadQueues: 2, WriteQueues: 2, Perm: 6}}, false, admitAll), &refusal)
	require.Equal(t, protocol.IllegalOperation, refusal.Code)
	require.Equal(t, []int32{4, 2}, []int32{h.Table.Get("T").ReadQueues, h.Table.Get("T").WriteQueues})
}

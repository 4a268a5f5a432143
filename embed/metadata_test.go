package embed_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/broker/offset"
	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/protocol"
)

func TestResetAndDeletionReachTheReplicaBeforeTheResponse(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 2, nil, nil)
	master := g.settled()
	g.ok(g.sendTo(master, "Reset", "x", ""))
	g.ok(g.ask(master, &protocol.UpdateConsumerOffsetRequest{ConsumerGroup: "cg", Topic: "Reset", CommitOffset: 1}, nil))
	onReplicaAfter := func(req protocol.Request) (c offset.Content) {
		require.Eventually(t, func() bool { return g.ask(master, req, nil).Code == 0 }, time.Minute, 20*time.Millisecond)
		require.NoError(t, fastjson.Unmarshal(g.ask(1-master, &protocol.GetAllConsumerOffsetRequest{}, nil).Body, &c))
		return c
	}
	c := onReplicaAfter(&protocol.ResetOffsetRequest{Group: "cg", Topic: "Reset", QueueID: new(int32(0))})
	require.Equal(t, map[int32]int64{0: 0}, c.OffsetTable["Reset@cg"])
	require.Equal(t, map[int32]int64{0: 0}, c.PendingResets["Reset@cg"])
	var set map[protocol.MessageQueue]int64
	require.Eventually(t, func() bool {
		var err error
		set, err = admin.New(g.client, g.namesrv.NameServers()).ResetOffsets(t.Context(), "cg", "Reset", admin.End, false)
		return err == nil && len(set) > 0
	}, time.Minute, 20*time.Millisecond)
	require.Zero(t, slices.Max(slices.Collect(maps.Values(set))), "without force, ResetOffsets never moves forward")
	require.NotContains(t, onReplicaAfter(&protocol.DeleteTopicRequest{Topic: "Reset"}).OffsetTable, "Reset@cg")
}

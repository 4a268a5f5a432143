package cluster_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/test/cluster"
)

func TestBroadcastersBehindAFormerMasterEachReadARecreatedTopic(t *testing.T) {
	onWard(t, cluster.Keys{"passOnMillis": "35000"}, func(t *testing.T, w *ward) {
		fill := func(count int) {
			require.NoError(t, w.Admin().PutTopic(t.Context(), w.Addr(w.master), admin.NewTopic("U"), ""))
			for range count {
				w.OK(w.SendTo(w.master, "U", "m", ""))
			}
			time.Sleep(10 * time.Second)
		}
		fill(9)
		clients := map[string]*remoting.Client{"first": w.broadcast("first", 0, 32), "second": w.broadcast("second", 0, 32)}
		require.NoError(t, w.Admin().DeleteTopic(t.Context(), "DefaultCluster", "U"))
		fill(4)
		_, err := w.Admin().Drain(t.Context(), w.Addr(w.master))
		require.NoError(t, err)

		for id, client := range clients {
			heartbeat, err := json.Marshal(protocol.HeartbeatData{ClientID: id, ConsumerDataSet: []protocol.ConsumerData{{
				GroupName: "fans", ConsumeType: protocol.ConsumePassively, MessageModel: protocol.Broadcasting,
			}}})
			require.NoError(t, err)
			_, err = remoting.InvokeTyped(t.Context(), client, w.Addr(w.master), &protocol.HeartbeatRequest{}, heartbeat, nil)
			require.NoError(t, err)
			response, err := client.Invoke(t.Context(), w.Addr(w.master), protocol.NewRequest(&protocol.PullMessageRequest{
				ConsumerGroup: "fans", Topic: "U", QueueOffset: 9, MaxMsgNums: 32, SysFlag: 4, Subscription: "*", ExpressionType: "TAG",
			}, nil))
			require.NoError(t, err)
			require.Equal(t, "0", response.Ext.Get("nextBeginOffset"), id)
			require.EqualValues(t, 4, w.pullFrom(client, "fans", "U", "*", 0, 32))
		}
	})
}

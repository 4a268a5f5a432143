package cluster_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/test/cluster"
)

// hiddenCases are the unreadCases in which hiding the messages frees their file.
func hiddenCases() map[string]unreadCase {
	stopped := func(w *ward) { w.put("U"); w.commit("cg", "U", 1) }
	const stoppedHolds = "consumer group cg has not consumed 2 messages of U"
	purge := func(w *ward) { w.OK(w.Ask(w.master, &protocol.PurgeTopicRequest{Topic: "U"}, nil)) }
	return map[string]unreadCase{
		"the topic is purged": {stopped, stoppedHolds, purge},
		"the topic gets a maximum age": {stopped, stoppedHolds, func(w *ward) {
			w.OK(w.Ask(w.master, &protocol.CreateTopicRequest{
				Topic: "U", ReadQueueNums: 8, WriteQueueNums: 8, Perm: 6, Attributes: admin.MaxAgeChange(time.Second),
			}, nil))
		}},
		"the topic of a retry is purged": {func(w *ward) { w.sendBack(1); time.Sleep(2 * time.Second) }, "%RETRY%cg", purge},
	}
}

func TestAWrongClockSkipsNoMessage(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.FakeTime, func(t *testing.T, rig *cluster.Cluster) {
		g := rig.StaticGroup("g", 3, cluster.Keys{"inSyncReplicas": "2"})
		g.AwaitReplicas()
		g.OK(g.Ask(0, &protocol.CreateTopicRequest{Topic: "U", ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6, Attributes: admin.MaxAgeChange(time.Minute)}, nil))
		pull := func(offset int64) *protocol.Command {
			return g.Ask(0, &protocol.PullMessageRequest{ConsumerGroup: "cg", Topic: "U", QueueOffset: offset, MaxMsgNums: 1, SysFlag: 4, Subscription: "*"}, nil)
		}
		g.OK(g.SendTo(0, "U", "old", ""))
		time.Sleep(2 * time.Minute)
		g.OK(g.SendTo(0, "U", "young", ""))

		g.Nodes[0].SetSkew(48 * time.Hour)
		cluster.Wait(t, func() bool { return strings.Contains(string(pull(1).Body), "young") })
		refused := pull(0)
		require.Contains(t, string(refused.Remark), "confirms this broker's clock")
		require.Equal(t, "0", refused.Ext.Get("nextBeginOffset"))

		g.Nodes[0].SetSkew(0)
		cluster.Wait(t, func() bool { return pull(0).Ext.Get("nextBeginOffset") == "1" })
	})
}

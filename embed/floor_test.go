package embed_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/broker/event"
	"github.com/quorate/quorate/protocol"
)

func TestReplicasTakeOverAfterTheyFailedBeforeTheMaster(t *testing.T) {
	t.Parallel()
	for _, allAck := range []string{"false", "true"} {
		t.Run("allAck="+allAck, func(t *testing.T) {
			t.Parallel()
			g := newControlled(t, 1, 3, map[string]string{"minInSyncReplicas": "2", "allAckInSyncStateSet": allAck}, nil)
			master := g.settled()
			one, other := (master+1)%3, (master+2)%3
			since, id := g.quiet(master), g.state(one).BrokerID
			g.halt(one)
			left := g.happened(master, since, event.SetShrank)[0]
			require.Equal(t, id, left.Replica)
			require.Contains(t, left.Reason, "not connected")
			g.sendSomewhere("on two")

			g.halt(other) // stays a member until a replacement has caught up
			g.start(one)
			require.Equal(t, id, g.happened(master, left.Number, event.SetShrank, event.SetGrew)[1].Replica)
			g.sendSomewhere("on another two")

			g.halt(one)
			g.answersUntil(master, protocol.SystemError, protocol.FlushSlaveTimeout)
			require.EqualValues(t, protocol.SystemError, g.sendTo(master, "T", "x", "WAIT\x01false\x02").Code)
			g.halt(master)
			g.start(one)
			g.start(other)
			g.keepsAll(g.sendSomewhere("without the old master"))
		})
	}
}

func TestNoWaitSendNeedsReplicasOnlyWithEarlyElection(t *testing.T) {
	t.Parallel()
	for enabled, want := range map[string]protocol.ResponseCode{"true": protocol.FlushSlaveTimeout, "false": protocol.Success} {
		t.Run(enabled, func(t *testing.T) {
			t.Parallel()
			g := newControlled(t, 1, 2, slowToShrink("enableEarlyElection", enabled), nil)
			master := g.sendSomewhere("first")
			require.Eventually(t, func() bool { // the current master still corrects an offset beyond the queue
				pull := &protocol.PullMessageRequest{ConsumerGroup: "cg", Topic: "T", QueueOffset: 1000, MaxMsgNums: 1, SysFlag: 4, Subscription: "*"}
				return g.ask(master, pull, nil).Code == int32(protocol.PullOffsetMoved)
			}, time.Minute, 20*time.Millisecond)
			g.halt(1 - master)
			require.EqualValues(t, want, g.sendTo(master, "T", "x", "WAIT\x01false\x02").Code)
		})
	}
}

func TestHealthWarnsUntilAGroupCanFailOver(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 2, map[string]string{"inSyncReplicas": "1"}, nil)
	master := g.settled()
	a := admin.New(g.client, g.namesrv.NameServers())
	warns := func(want ...string) {
		t.Helper()
		var problems []admin.Problem
		require.Eventually(t, func() bool {
			var err error
			problems, err = a.Health(t.Context())
			ok := err == nil && len(problems) == len(want)
			for i, text := range want {
				ok = ok && !problems[i].Stops && strings.Contains(problems[i].What, text)
			}
			return ok
		}, time.Minute, 50*time.Millisecond, "%v", &problems)
	}
	warns("cannot fail over: with inSyncReplicas=1")
	g.set(master, "inSyncReplicas=2")
	warns("an election needs every member", "has inSyncReplicas=1, but the master has inSyncReplicas=2")
	g.set(1-master, "inSyncReplicas=2")
	require.Eventually(t, func() bool { _, err := a.Drain(t.Context(), g.addrs[master]); return err == nil }, time.Minute, 50*time.Millisecond)
	_, err := a.Resume(t.Context(), g.addrs[master])
	require.NoError(t, err)
	warns()
}

package maintenance_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// broadcaster is a broadcasting client of topic T in the consumer group b.
type broadcaster struct {
	r      *scaleRig
	id     string
	client *remoting.Client

	buffered        atomic.Int32
	silent, refuses atomic.Bool
}

func (r *scaleRig) broadcaster(id string) *broadcaster {
	b := &broadcaster{r: r, id: id}
	router, err := remoting.NewRouter([]remoting.Route{remoting.Handle(remoting.Admin, b.report)})
	require.NoError(r, err)
	b.client = remoting.NewClient(remoting.ClientConfig{Dial: r.Dial, Router: router}, slog.New(slog.DiscardHandler))
	r.Cleanup(func() { require.NoError(r, b.client.Close()) })
	b.join()
	return b
}

func (b *broadcaster) report(ctx context.Context, _ remoting.Call[protocol.GetConsumerRunningInfoRequest]) (*remoting.Reply, error) {
	if b.refuses.Load() {
		return nil, errors.New("no report")
	}
	for b.silent.Load() && ctx.Err() == nil {
		time.Sleep(100 * time.Millisecond)
	}
	body, err := fastjson.Marshal(protocol.ConsumerRunningInfo{MQTable: fastjson.Map[protocol.MessageQueue, protocol.ProcessQueueInfo]{
		{Topic: "T", BrokerName: "g"}: {CachedMsgCount: b.buffered.Load()}, {Topic: "T", BrokerName: "h"}: {CachedMsgCount: 99},
	}})
	return &remoting.Reply{Body: body}, err
}

func (b *broadcaster) ask(request protocol.Request, body []byte) {
	_, err := b.client.Invoke(b.r.Context(), b.r.master("g"), protocol.NewRequest(request, body))
	require.NoError(b.r, err)
}

func (b *broadcaster) join() {
	body, err := json.Marshal(protocol.HeartbeatData{ClientID: b.id, ConsumerDataSet: []protocol.ConsumerData{{
		GroupName: "b", ConsumeType: protocol.ConsumePassively, MessageModel: protocol.Broadcasting, ConsumeFromWhere: "CONSUME_FROM_FIRST_OFFSET",
		SubscriptionDataSet: []protocol.SubscriptionData{{Topic: "T", SubString: "*"}},
	}}})
	require.NoError(b.r, err)
	b.ask(&protocol.HeartbeatRequest{}, body)
}

func (b *broadcaster) leave() {
	b.ask(&protocol.UnregisterClientRequest{ClientID: b.id, ConsumerGroup: "b"}, nil)
}

func (b *broadcaster) pull(offset int64) {
	b.join()
	b.ask(&protocol.PullMessageRequest{ConsumerGroup: "b", Topic: "T", QueueOffset: offset, MaxMsgNums: 32, ExpressionType: "TAG"}, nil)
}

// broadcastTest starts with 5 messages in T, which the clustering group c has consumed.
func broadcastTest(t *testing.T, controlled bool, test func(*scaleRig)) {
	scaleTest(t, controlled, func(r *scaleRig) {
		for range 5 {
			r.OK(r.send("g", "T"))
		}
		r.commit("g", "c", "T", 5)
		test(r)
	})
}

func (r *scaleRig) requireLagWait(text string) {
	r.Helper()
	require.Contains(r, r.awaitWaits(protocol.WaitLag).Waits[0].Text, text)
}

func TestRetirementWaitsForEachBroadcastingClient(t *testing.T) {
	broadcastTest(t, false, func(r *scaleRig) {
		slow, fast := r.broadcaster("slow"), r.broadcaster("fast")
		slow.pull(2)
		fast.pull(5)
		r.retire()
		r.requireLagWait(`client "slow" of consumer group b to consume 3 messages of topic T`)

		slow.buffered.Store(2)
		slow.pull(5)
		r.requireLagWait(`client "slow" of consumer group b to consume 2 messages of topic T`)
		slow.buffered.Store(0)
		slow.silent.Store(true)
		r.requireLagWait(`client "slow" of consumer group b to report`)

		r.OK(r.Invoke(r.master("g"), &protocol.ResetOffsetRequest{Group: "b", Topic: "T", Timestamp: 1, RewindOnly: new(true)}, nil))
		slow.silent.Store(false)
		slow.pull(0)
		slow.pull(5)
		r.requireLagWait(`client "fast" of consumer group b to consume 5 messages of topic T`)
		fast.pull(0)
		fast.pull(5)
		fast.leave()
		require.Empty(r, r.awaitWaits(protocol.WaitRoutes).LeftBehind)
		require.Equal(r, protocol.ScalingRetired, r.awaitWaits().State)
	})
}

func TestRetirementAsksEachConnectionThatSharesAClientID(t *testing.T) {
	broadcastTest(t, false, func(r *scaleRig) {
		slow, fast := r.broadcaster("host@DEFAULT"), r.broadcaster("host@DEFAULT")
		slow.buffered.Store(2)
		slow.pull(2)
		fast.pull(5)
		r.retire()
		r.requireLagWait("to consume 2 messages")
	})
}

func TestRetirementWaitsForBroadcastingClientsToFindANewMaster(t *testing.T) {
	broadcastTest(t, true, func(r *scaleRig) {
		slow := r.broadcaster("slow")
		slow.pull(2)
		r.retire()
		r.failOver()
		r.requireLagWait(`client "slow" of consumer group b to consume 5 messages of topic T (it is offline`)
		slow.pull(0)
		slow.pull(5)
		require.Empty(r, r.awaitWaits(protocol.WaitRoutes).LeftBehind)
	})
}

func TestRetirementNamesTheBroadcastingClientsThatItCannotAwait(t *testing.T) {
	broadcastTest(t, false, func(r *scaleRig) {
		gone, mute := r.broadcaster("gone"), r.broadcaster("mute")
		gone.pull(1)
		gone.leave()
		mute.refuses.Store(true)
		mute.pull(5)
		const offline = "up to 4 messages of topic T that offline broadcasting clients of consumer group b have not read"
		require.Contains(r, fmt.Sprint(r.retire().Warnings), offline)
		r.requireLagWait("may be reconnecting")
		for range 3 {
			time.Sleep(time.Minute)
			mute.join()
		}
		left := admin.DescribeWaits(r.awaitWaits(protocol.WaitRoutes).LeftBehind)
		require.Contains(r, left, offline)
		require.Contains(r, left, `the buffer of broadcasting client "mute"`)
	})
}

package embed_test

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/broker/topic"
	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/protocol"
)

// lockRequest repeats a request until the member serves it, and returns the queues that it granted.
func (g *controlled) lockRequest(id int, req protocol.Request, client string, queues ...int32) (granted []int32) {
	g.Helper()
	request := protocol.LockBatchRequestBody{ConsumerGroup: "cg", ClientID: client}
	for _, q := range queues {
		request.MQSet = append(request.MQSet, protocol.MessageQueue{Topic: "T", BrokerName: "g", QueueID: q})
	}
	body, err := fastjson.Marshal(request)
	require.NoError(g, err)
	var response *protocol.Command
	require.Eventually(g, func() bool {
		response = g.ask(id, req, body)
		return response.Code == int32(protocol.Success)
	}, time.Minute, 20*time.Millisecond)
	var locked protocol.LockBatchResponseBody
	if len(response.Body) > 0 {
		require.NoError(g, fastjson.Unmarshal(response.Body, &locked))
	}
	for _, q := range locked.LockOKMQSet {
		granted = append(granted, q.QueueID)
	}
	return granted
}

func (g *controlled) tryLock(id int, client string, queues ...int32) []int32 {
	g.Helper()
	return g.lockRequest(id, &protocol.LockBatchMqRequest{}, client, queues...)
}

// mustLock waits for less than a lock's life, so expiry cannot satisfy it.
func (g *controlled) mustLock(id int, client string, queues ...int32) {
	g.Helper()
	require.Eventually(g, func() bool { return len(g.tryLock(id, client, queues...)) == len(queues) }, 50*time.Second, 20*time.Millisecond)
}

func TestQueueLocksSurviveFailoverAndRestart(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 3, nil, nil)
	first := g.settled()
	many := make([]int32, 300) // more than one record holds
	for i := range many {
		many[i] = int32(i)
	}
	g.mustLock(first, "one", many...)
	checkpoint := regexp.MustCompile(`\{"from":[1-9]\d*\}`)
	require.Eventually(t, func() bool { return checkpoint.Match(g.log(first)) }, time.Minute, 50*time.Millisecond)
	g.lockRequest(first, &protocol.UnlockBatchMqRequest{}, "one", 0)
	g.lockRequest(first, &protocol.UnlockBatchMqRequest{}, "two", 1) // not the owner
	require.EqualValues(t, protocol.NoPermission, g.sendTo(first, topic.QueueLocks, "{}", "").Code)

	g.halt(first)
	master := g.settled()
	g.mustLock(master, "two", 0)
	require.Equal(t, []int32{0}, g.tryLock(master, "two", many...))

	g.halt(3 - first - master)
	g.halt(master)
	for id := range 3 {
		g.start(id)
	}
	master = g.settled()
	require.Empty(t, g.tryLock(master, "three", many...))
	require.Equal(t, many[1:], g.tryLock(master, "one", many...))
}

// A master that an early election has replaced is in the same position: it has a lease, but no replica acknowledges.
func TestWithoutReplicasLocksAreRenewedButNotGranted(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 2, nil, nil)
	master := g.settled()
	g.mustLock(master, "one", 0)
	g.halt(1 - master)
	for range 2 {
		require.Equal(t, []int32{0}, g.tryLock(master, "one", 0, 1))
	}
	g.start(1 - master)
	g.mustLock(master, "one", 0, 1)
}

package pull_test

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/broker/messaging/pull"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/store"
	"github.com/quorate/quorate/internal/testkit/rig"
)

func TestSendIsFlushedWhileTheNextPullOfItsConnectionReads(t *testing.T) {
	until := make(chan struct{})
	defer close(until)
	r := rig.New(t, rig.Options{TCP: true, Queues: func(q pull.Queues) pull.Queues { return observedQueues{q, func(store.Filter) { <-until }} }})
	require.NoError(t, r.Topics.Put(topic.Config{Name: "T", ReadQueues: 1, WriteQueues: 1, Perm: 6}))
	fill(t, r, "")
	require.NotNil(t, r.Groups.Find("g"))
	before := r.Store.Appended().Load()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", r.Addr)
	require.NoError(t, err)
	defer conn.Close()

	send := protocol.NewRequest(&protocol.SendMessageRequestV2{ProducerGroup: "pg", Topic: "T", DefaultTopic: topic.Template}, []byte("x"))
	_, err = conn.Write(protocol.AppendFrame(protocol.AppendFrame(nil, send), protocol.NewRequest(from(0), nil)))
	require.NoError(t, err)
	require.Eventually(t, func() bool { return r.Store.Durable().Load() > before }, time.Minute, time.Millisecond)
}

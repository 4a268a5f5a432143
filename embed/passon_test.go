package embed_test

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// What clients ask of a drained broker, and of no other that is not master, is the master's to answer: with its label, once.
func TestADrainedBrokerAsksTheMaster(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 3, nil, map[string]string{"controllerLeaseDurationMillis": "300000", "controllerLeaseMarginMillis": "60000"})
	g.sendSomewhere("first")
	drained := g.settled()
	a := admin.New(g.client, g.namesrv.NameServers())
	_, err := a.Drain(t.Context(), g.addrs[drained])
	require.NoError(t, err)
	master := g.settled()
	other := 3 - drained - master
	problems, err := a.Health(t.Context())
	require.NoError(t, err)
	require.Len(t, problems, 1, "%v", problems)
	require.Equal(t, "quorate drain --resume "+g.addrs[drained], problems[0].Remedy)

	answer := g.ok(g.sendTo(drained, "T", "through", ""))
	require.Equal(t, "replicated", answer.Ext.Get("durability"))
	require.Equal(t, fmt.Sprint(g.state(master).Epoch), answer.Ext.Get("masterEpoch"))
	require.Equal(t, protocol.ServiceNotAvailable, protocol.ResponseCode(g.sendTo(other, "T", "x", "").Code))

	require.Eventually(t, func() bool { s := g.state(master); return s.Dispatched == s.Appended }, time.Minute, time.Millisecond) // it can be read
	pulled := g.ok(g.ask(drained, &protocol.PullMessageRequest{ConsumerGroup: "cg", Topic: "T", MaxMsgNums: 32, SysFlag: 4, Subscription: "*"}, nil))
	require.Contains(t, string(pulled.Body), "through")
	g.ok(g.ask(drained, &protocol.UpdateConsumerOffsetRequest{ConsumerGroup: "cg", Topic: "T", CommitOffset: 1}, nil))
	require.Equal(t, "1", g.ok(g.ask(master, &protocol.QueryConsumerOffsetRequest{ConsumerGroup: "cg", Topic: "T"}, nil)).Ext.Get("offset"))

	send := func(body string) *protocol.Command {
		return protocol.NewRequest(&protocol.SendMessageRequest{ProducerGroup: "pg", Topic: "T", DefaultTopic: "TBW102", DefaultTopicQueueNums: 1}, []byte(body))
	}
	end := g.state(master).Appended
	oneway := send("oneway")
	require.NoError(t, g.client.InvokeOneway(t.Context(), g.addrs[drained], oneway))
	require.Eventually(t, func() bool { return g.state(master).Appended > end }, time.Minute, 10*time.Millisecond)
	require.EqualValues(t, 4, g.state(drained).PassedOn)

	// What was passed on once stays where it is: two drained brokers do not play ball.
	again := send("again")
	again.Ext = again.Ext.Add(protocol.FieldPassedOn, "true")
	answer, err = g.client.Invoke(t.Context(), g.addrs[drained], again)
	require.NoError(t, err)
	require.EqualValues(t, protocol.ServiceNotAvailable, answer.Code)
	require.Equal(t, protocol.PassedOnUnstored, answer.Ext.Get(protocol.FieldPassedOn))
	require.EqualValues(t, 4, g.state(drained).PassedOn)

	locked := func(id int, client string) int {
		body := fmt.Appendf(nil, `{"consumerGroup":"cg","clientId":%q,"mqSet":[{"brokerName":"g","queueId":0,"topic":"T"}]}`, client)
		var b protocol.LockBatchResponseBody
		require.NoError(t, fastjson.Unmarshal(g.ok(g.ask(id, &protocol.LockBatchMqRequest{}, body)).Body, &b))
		return len(b.LockOKMQSet)
	}
	require.Equal(t, 1, locked(drained, "one"))
	require.Zero(t, locked(master, "two"), "a queue has one owner in the group")

	// A pull that reaches the next master before it is one is asked again, too: a consumer that is refused pauses for seconds.
	early := protocol.NewRequest(&protocol.PullMessageRequest{ConsumerGroup: "cg", Topic: "T", MaxMsgNums: 32, SysFlag: 4, Subscription: "*"}, nil)
	early.Ext = early.Ext.Add(protocol.FieldPassedOn, "true")
	answer, err = g.client.Invoke(t.Context(), g.addrs[other], early)
	require.NoError(t, err)
	require.EqualValues(t, protocol.SystemBusy, answer.Code)
	require.Equal(t, protocol.PassedOnUnstored, answer.Ext.Get(protocol.FieldPassedOn))

	_, err = a.Resume(t.Context(), g.addrs[drained])
	require.NoError(t, err)
	answer = g.sendTo(drained, "T", "resumed", "")
	require.EqualValues(t, protocol.ServiceNotAvailable, answer.Code)
	require.Empty(t, answer.Ext.Get(protocol.FieldPassedOn), "a client is not told what it did not ask")
}

// A master that is drained where nobody can take over goes on, and so do the sends that waited for another.
func TestADrainThatFailsLosesNoSend(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 3, nil, map[string]string{"controllerLeaseDurationMillis": "300000", "controllerLeaseMarginMillis": "60000"})
	g.sendSomewhere("first")
	master := g.settled()
	a := admin.New(g.client, g.namesrv.NameServers())
	for id := range g.nodes {
		if id != master { // they are not elected
			_, err := a.Drain(t.Context(), g.addrs[id])
			require.NoError(t, err)
		}
	}
	codes := make(chan int32, 1)
	failed := make(chan error, 1)
	go func() {
		_, err := a.Drain(t.Context(), g.addrs[master])
		failed <- err
	}()
	require.Eventually(t, func() bool { return g.state(master).Lacks != "" }, time.Minute, time.Millisecond)
	go func() { codes <- g.sendTo(master, "T", "meanwhile", "").Code }()
	require.ErrorContains(t, <-failed, "no other broker was elected")
	require.Contains(t, []int32{int32(protocol.ServiceNotAvailable), int32(protocol.Success)}, <-codes, "refused, to be sent again")
	g.sendSomewhere("after")
	require.Equal(t, master, g.settled())
}

// A master that is told to stop while clients take it for the master hands over and serves them on, until they have left.
func TestAMasterThatStopsServesItsClientsOn(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 3, map[string]string{"passOnMillis": "600000"}, map[string]string{"controllerLeaseDurationMillis": "300000", "controllerLeaseMarginMillis": "60000"})
	g.sendSomewhere("first")
	master := g.settled()
	guest := remoting.NewClient(remoting.ClientConfig{ConnectTimeout: time.Minute}, slog.New(slog.DiscardHandler))
	answer, err := guest.Invoke(t.Context(), g.addrs[master], protocol.NewRequest(&protocol.HeartbeatRequest{}, []byte(`{"clientID":"guest","producerDataSet":[{"groupName":"pg"}]}`)))
	require.NoError(t, err)
	g.ok(answer)

	stopped := make(chan error, 1)
	go func() { stopped <- g.nodes[master].Stop() }()
	require.Eventually(t, func() bool { return g.state(master).Drained }, time.Minute, 10*time.Millisecond)
	require.Eventually(t, func() bool { return g.sendTo(master, "T", "while it stops", "").Code == int32(protocol.Success) }, time.Minute, 10*time.Millisecond)
	require.Positive(t, g.state(master).PassedOn)
	require.Empty(t, stopped)
	require.NoError(t, guest.Close())
	require.NoError(t, <-stopped)
	g.nodes[master] = nil
	g.sendSomewhere("after")
}

// Whoever was master, or was gone for a moment, knows the new one before clients do: it asks it for them.
func TestWhoeverWasMasterAsksTheNewOne(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 3, map[string]string{"passOnMillis": "600000"}, map[string]string{"controllerLeaseDurationMillis": "300000", "controllerLeaseMarginMillis": "60000"})
	g.sendSomewhere("first")
	replaced := g.settled()
	next := (replaced + 1) % 3
	a := admin.New(g.client, g.namesrv.NameServers())
	_, _, err := a.ElectMaster(t.Context(), g.controllers.Controllers()[0], "DefaultCluster", "g", g.state(next).BrokerID)
	require.NoError(t, err)
	served := func(id int) {
		t.Helper()
		require.Eventually(t, func() bool { return g.sendTo(id, "T", "mistaken", "").Code == int32(protocol.Success) }, time.Minute, 10*time.Millisecond)
	}
	served(replaced)
	require.Positive(t, g.state(replaced).PassedOn)
	require.EqualValues(t, protocol.ServiceNotAvailable, g.sendTo(3-replaced-next, "T", "x", "").Code, "nobody takes this one for the master")

	require.NoError(t, g.nodes[next].Stop())
	g.nodes[next] = nil
	g.sendSomewhere("meanwhile")
	g.start(next)
	served(next)
	if master := g.settled(); master != next {
		require.Positive(t, g.state(next).PassedOn)
	}
}

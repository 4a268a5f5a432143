package embed_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/protocol"
)

// A broker that follows RocketMQ's rules (controllerLease=compat) goes on writing when it is cut off, whoever its Controllers are: ours
// must not take it for one that stops with its lease, and refuse it where such brokers are not wanted.
func TestABrokerThatTakesNoLeasesSaysSo(t *testing.T) {
	t.Parallel()
	g := newControlled(t, 1, 1, map[string]string{"inSyncReplicas": "1", "controllerLease": "compat"}, nil)
	g.sendLocal("x")
	require.True(t, g.state(0).Unfenced)
	controller := g.controllers.Controllers()[0]
	s, err := admin.New(g.client, nil).ControllerState(t.Context(), controller)
	require.NoError(t, err)
	require.Len(t, s.Groups, 1)
	require.True(t, s.Groups[0].Unfenced)
	require.Zero(t, s.Groups[0].LeaseOf)

	g.halt(0)
	g.start(0)
	g.sendLocal("after a restart")

	g.halt(0)
	answer, err := g.client.Invoke(t.Context(), controller, protocol.NewRequest(&protocol.UpdateControllerConfigRequest{}, []byte("controllerAllowUnfencedBrokers=false")))
	require.NoError(t, err)
	require.Equal(t, protocol.Success, protocol.ResponseCode(answer.Code))
	n, err := embed.Start(t.Context(), embed.Config{Brokers: []embed.Broker{{Name: g.name, Dir: g.dirs[0], NameServers: g.namesrv.NameServers(), Settings: g.keys[0]}}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Stop()) })
	g.addrs[0] = n.Brokers()[0]
	require.Eventually(t, func() bool { return g.state(0).Refused != "" }, time.Minute, 20*time.Millisecond)
	require.Eventually(t, func() bool {
		return g.state(0).Refused == "not registered with a Controller yet: register broker 1: code 2005: brokers without write leases are refused here (controllerAllowUnfencedBrokers=false)"
	}, time.Minute, 20*time.Millisecond, "%s", g.state(0).Refused)
	require.Equal(t, protocol.LacksRegistration, g.state(0).Lacks)
}

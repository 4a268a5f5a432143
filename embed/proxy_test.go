package embed_test

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/internal/sys/ports"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
	"github.com/quorate/quorate/test/cluster"
)

// pairBehindProxy starts a replica group of two whose master changes only on request, and returns the proxy's address.
func pairBehindProxy(rig *cluster.Cluster, keys cluster.Keys) (g *cluster.Group, proxy string) {
	rig.Helper()
	rig.StartControllers(1, longLease())
	g = rig.ControlledGroup("g", 2, keys)
	g.Settled()
	return g, rig.StartProxy(cluster.Keys{"proxyHoldMillis": "60000"}).Addr()
}

func TestForwardedRequestsKeepTheClientsAddress(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.FakeTime, func(t *testing.T, rig *cluster.Cluster) {
		_, proxy := pairBehindProxy(rig, nil)
		ctx := t.Context()
		var local sync.Map // the client's address, by server
		rc := remoting.NewClient(remoting.ClientConfig{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := rig.Dial(ctx, addr)
			if err == nil {
				local.Store(addr, conn.LocalAddr().String())
			}
			return conn, err
		}}, nil)
		defer func() { require.NoError(t, rc.Close()) }()
		a := admin.New(rc, []string{proxy})
		info, err := a.Cluster(ctx)
		require.NoError(t, err)
		former := admin.Master(info.All()[0])
		_, err = remoting.InvokeTyped(ctx, rc, proxy, &protocol.HeartbeatRequest{}, []byte(`{"clientID":"c","consumerDataSet":[{"groupName":"g"}]}`), nil)
		require.NoError(t, err)
		cluster.Wait(t, func() bool { _, err := a.Drain(ctx, former); return err == nil })

		for _, via := range []string{proxy, former} {
			var sent protocol.SendMessageResponse
			send := &protocol.SendMessageRequestV2{ProducerGroup: "p", Topic: "T", DefaultTopic: "TBW102", DefaultTopicQueueNums: 1}
			_, err := remoting.InvokeTyped(ctx, rc, via, send, []byte("body"), &sent)
			require.NoError(t, err)
			master, offset, err := message.ParseOffsetID(sent.MsgID)
			require.NoError(t, err)
			require.NotEqual(t, former, master.String())
			var stored []byte
			var members protocol.ConsumerConnection
			cluster.Wait(t, func() bool {
				if stored, err = remoting.InvokeTyped(ctx, rc, master.String(), &protocol.ViewMessageRequest{Offset: offset}, nil, nil); err == nil {
					members, err = a.ConsumerConnections(ctx, master.String(), "g")
				}
				return err == nil
			})
			record, err := message.DecodeRecord(stored, true)
			require.NoError(t, err)
			producer, _ := local.Load(via)
			require.Equal(t, producer, record.BornHost.String())
			consumer, _ := local.Load(proxy)
			require.Equal(t, consumer, members.ConnectionSet[0].ClientAddr)
		}

		poll := protocol.NewRequest(&protocol.GetBrokerClusterInfoRequest{}, nil)
		poll.Ext = poll.Ext.Add(protocol.FieldMasterEpochs, "true")
		resp, err := rc.Invoke(ctx, rig.NameServers()[0].Addr(), poll)
		require.NoError(t, err)
		require.Regexp(t, `^{"g":[2-9]}$`, resp.Ext.Get(protocol.FieldMasterEpochs))
	})
}

func TestProxyStartsFirstAndUsesTLSOnBothSides(t *testing.T) {
	t.Parallel()
	nameServerPort, err := ports.ForBroker()
	require.NoError(t, err)
	metricsPort, err := ports.ForBroker()
	require.NoError(t, err)
	secure := map[string]string{"tls.server.mode": "enforcing", "tls.test.mode.enable": "true", "tls.enable": "true"}
	own := maps.Clone(secure)
	own["proxyHoldMillis"], own["namesrvAddr"] = "60000", (&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: nameServerPort}).String()
	node := startConfigured(t, embed.Config{Proxies: []embed.Proxy{{MetricsPort: metricsPort, Settings: own}}})
	get := func(path string, status int) string {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+node.ProxyMetrics()[0]+path, nil)
		require.NoError(t, err)
		req.Close = true
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		defer func() { require.NoError(t, resp.Body.Close()) }()
		require.Equal(t, status, resp.StatusCode)
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		return string(body)
	}
	get("/live", http.StatusOK)
	get("/ready", http.StatusServiceUnavailable)

	startConfigured(t, embed.Config{
		NameServers: []embed.NameServer{{Port: nameServerPort, Settings: secure}}, Brokers: []embed.Broker{{Name: "a", Memory: true, Settings: secure}},
	})
	tls, err := remoting.TLSSettings{ClientEnable: true}.Client()
	require.NoError(t, err)
	_, err = proxyClient(t, client.Config{NameServers: node.Proxies()}).Route(t.Context(), "TBW102")
	require.ErrorIs(t, err, remoting.ErrClosed, "plaintext")
	p := proxyClient(t, client.Config{NameServers: node.Proxies(), TLS: tls}).NewProducer(client.ProducerConfig{Group: "p"})
	_, err = p.Send(t.Context(), &client.Message{Topic: "T", Body: []byte("body")})
	require.NoError(t, err)
	get("/ready", http.StatusOK)
	require.Contains(t, get("/metrics", http.StatusOK), `rmq_proxy_group_has_master{broker_set="a",node_type="proxy"} 1`)
}

func TestProxyOnTheLoopbackServesTwoGroups(t *testing.T) {
	t.Parallel()
	node := startConfigured(t, embed.Config{
		Loopback: true, NameServers: []embed.NameServer{{}}, Brokers: []embed.Broker{{Name: "a", Memory: true}, {Name: "b", Memory: true}},
		Proxies: []embed.Proxy{{Settings: map[string]string{"proxyHoldMillis": "60000"}}},
	})
	c := proxyClient(t, client.Config{NameServers: node.Proxies(), Dial: node.Dial})
	for _, name := range node.BrokerNames() {
		q := client.Queue{Topic: "BenchmarkTest", BrokerName: name}
		_, err := c.NewProducer(client.ProducerConfig{Group: "p"}).SendTo(t.Context(), q, &client.Message{Topic: q.Topic, Body: []byte(name)})
		require.NoError(t, err)
		got, err := c.Pull(t.Context(), client.PullRequest{Group: "g", Queue: q, Hold: time.Minute})
		require.NoError(t, err)
		require.Len(t, got.Messages, 1)
		require.Equal(t, name, string(got.Messages[0].Body))
	}
}

func proxyClient(t *testing.T, cfg client.Config) *client.Client {
	t.Helper()
	cfg.RequestTimeout = time.Minute
	c, err := client.New(cfg, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return c
}

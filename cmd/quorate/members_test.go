package main

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/clusterauth"
	"github.com/quorate/quorate/internal/testkit/clitest"
)

func TestCommandsCheckForTheClusterKeyFirst(t *testing.T) {
	t.Parallel()
	key := clitest.TextFile(t, "cluster.key", clusterauth.NewKey())
	secured := map[string]string{"clusterKeyFile": key}
	n := (&pair{t: t}).run(embed.Config{
		NameServers: []embed.NameServer{{Settings: secured}}, Controllers: []embed.Controller{{Memory: true, Settings: secured}},
		Brokers: []embed.Broker{{Name: "g", Memory: true, Settings: map[string]string{"clusterKeyFile": key, "enableControllerMode": "true", "inSyncReplicas": "1", "allAckInSyncStateSet": "true"}}},
	})
	c := newSession(t, n)
	c.Await(cli.ExitOK, "msg send orders kept")
	c.Await(cli.ExitOK, "topic show orders") // its route follows the acknowledgement
	c.Await(cli.ExitFailed, "cluster health", "it has one broker", "access denied")
	require.Contains(t, c.Failure("cluster forget g --yes")["error"], "cluster key")
	require.Contains(t, c.Failure("cluster replace a b")["error"], "nothing was changed")
	c.OK("topic delete orders --yes") // the master removes the route
	require.Equal(t, "not-found", c.Failure("topic route orders")["kind"])
	require.Contains(t, c.OK("cluster forget g --id 7 --yes --cluster-key-file", key), "nothing to forget")
	require.Contains(t, c.Failure("cluster kv delete n k --dry-run")["error"], "nothing was changed")
	require.Contains(t, c.Failure("cluster forget g --id 1 --dry-run --cluster-key-file " + key)["error"], "as running")
	for _, words := range []string{"cluster replace a a", "cluster replace a:9876 b", "cluster replace a b;c"} {
		code, _, _ := c.Run(words)
		require.Equal(t, cli.ExitUsage, code, words)
	}
}

func TestHealthNoticesAStoppedBrokerWithoutAccessToTheControllers(t *testing.T) {
	t.Parallel()
	key, p := clitest.TextFile(t, "cluster.key", clusterauth.NewKey()), &pair{t: t}
	secured := map[string]string{"clusterKeyFile": key}
	n := p.run(embed.Config{NameServers: []embed.NameServer{{Settings: secured}}, Controllers: []embed.Controller{{Memory: true, Settings: secured}}})
	c := newSession(t, n)
	start := func() *embed.Node {
		b := p.run(embed.Config{Brokers: []embed.Broker{{Name: "g", Memory: true, NameServers: n.NameServers(), Settings: map[string]string{
			"clusterKeyFile": key, "enableControllerMode": "true", "controllerAddr": n.Controllers()[0], "inSyncReplicas": "2", "haListenPort": "0",
		}}}})
		require.NoError(t, b.Registered(t.Context()))
		return b
	}
	first, _, _ := start(), start(), start()
	c.Await(cli.ExitOK, "cluster health", "access denied, so their state was not checked", "the check is incomplete")

	// The next master has never had a connection from this broker, and totalReplicas is not set.
	require.NoError(t, first.Stop())
	c.Await(cli.ExitOK, "msg send orders again")
	c.Await(cli.ExitFailed, "cluster health", "broker 1 is down", first.Brokers()[0])

	c.Await(cli.ExitOK, "cluster forget g --id 1 --yes --cluster-key-file "+key)
	c.Await(cli.ExitOK, "cluster health")
}

func TestForgettingAGroupNeedsItsControllers(t *testing.T) {
	t.Parallel()
	p := &pair{t: t}
	n := p.run(embed.Config{NameServers: []embed.NameServer{{}}, Controllers: []embed.Controller{{Memory: true}}})
	b := p.run(embed.Config{Brokers: []embed.Broker{{Name: "g", Memory: true, NameServers: n.NameServers(), Settings: map[string]string{
		"enableControllerMode": "true", "controllerAddr": n.Controllers()[0], "allAckInSyncStateSet": "true", "haListenPort": "0",
	}}}})
	c := newSession(t, n)
	c.Await(cli.ExitOK, "msg send orders first")
	require.NoError(t, b.Stop())
	c.Await(cli.ExitFailed, "cluster forget g --yes", "nothing was changed", "add --controller")
	require.Contains(t, c.OK("cluster forget g --yes --controller", n.Controllers()[0]), "forgot broker 1 of g")
}

func TestChangedAddressListsAreSaved(t *testing.T) {
	t.Parallel()
	brokerFile, proxyFile := clitest.TextFile(t, "broker.conf", "# kept\n"), clitest.TextFile(t, "proxy.conf", "# kept\n")
	controllerFile := clitest.TextFile(t, "controller.conf", "# kept\n")
	n := (&pair{t: t}).run(embed.Config{
		NameServers: []embed.NameServer{{}},
		Controllers: []embed.Controller{{Memory: true, Origins: map[string]string{"controllerDLegerPeers": controllerFile}}},
		Brokers:     []embed.Broker{{Name: "g", Memory: true, ConfigFile: brokerFile, Settings: map[string]string{"enableControllerMode": "true"}}},
		Proxies:     []embed.Proxy{{ConfigFile: proxyFile}},
	})
	newSession(t, n).Await(cli.ExitOK, "msg send orders ready")
	rc := remoting.NewClient(remoting.ClientConfig{}, slog.New(slog.DiscardHandler))
	defer func() { require.NoError(t, rc.Close()) }()
	set := func(addr string, req protocol.SetAddressesRequest) (string, error) {
		body, err := remoting.InvokeTyped(t.Context(), rc, addr, &req, nil, nil)
		return string(body), err
	}
	alias := func(addr string) string { return addr + ";" + strings.Replace(addr, "127.0.0.1", "localhost", 1) }
	nameServers, controllers := alias(n.NameServers()[0]), alias(n.Controllers()[0])
	peers := "n0-" + n.Controllers()[0] + ";"
	for _, c := range []struct {
		addr, file, want string
		req              protocol.SetAddressesRequest
	}{
		{n.Brokers()[0], brokerFile, "namesrvAddr=" + nameServers, protocol.SetAddressesRequest{NameServers: nameServers}},
		{n.Brokers()[0], brokerFile, "controllerAddr=" + controllers, protocol.SetAddressesRequest{Controllers: controllers}},
		{n.Proxies()[0], proxyFile, "namesrvAddr=" + nameServers, protocol.SetAddressesRequest{NameServers: nameServers}},
		{n.Controllers()[0], controllerFile, "controllerDLegerPeers=" + peers, protocol.SetAddressesRequest{Peers: peers}},
	} {
		body, err := set(c.addr, c.req)
		require.NoError(t, err)
		require.NotContains(t, body, "transient")
		content, err := os.ReadFile(c.file)
		require.NoError(t, err)
		require.Contains(t, string(content), "# kept\n")
		require.Contains(t, string(content), c.want+"\n")
		for _, list := range []string{";", "no-port", "localhost:1\nbrokerPermission=4"} {
			_, err := set(c.addr, protocol.SetAddressesRequest{NameServers: list, Peers: list})
			require.Error(t, err, list)
		}
	}
	require.Len(t, strings.Fields(fmt.Sprint(newSession(t, n).Object("cluster controllers status")["reachable"])), 1, "a Controller with two names is one")
}

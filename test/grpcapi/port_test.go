package grpcapi

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/proxy"
	"github.com/quorate/quorate/internal/remoting"
)

// withRemotingPort makes startProxy open a remoting port too.
func withRemotingPort(cfg *proxy.Config, _ *proxy.GRPCConfig) { cfg.ListenPort = 0 }

func (e *endpoint) connectToRemotingPort(options ...grpc.DialOption) *stub {
	return e.connectTo(e.remotingAddr, options...)
}

func TestRemotingPortServesBothProtocolsInEveryTLSMode(t *testing.T) {
	t.Parallel()
	c := startCluster(t, broker("a", nil))
	c.putTopic(topic, 1, "")
	for mode, want := range map[string][2]bool{"permissive": {true, true}, "enforcing": {false, true}, "disabled": {true, false}} {
		settings := remoting.DefaultTLSSettings()
		settings.ServerMode, settings.TestMode = mode, true
		server, err := settings.Server(slog.New(slog.DiscardHandler))
		require.NoError(t, err)
		e := c.startProxy(withRemotingPort, func(cfg *proxy.Config, _ *proxy.GRPCConfig) { cfg.TLS = server })
		secure := grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{InsecureSkipVerify: true}))
		for i, s := range []*stub{e.connectToRemotingPort(), e.connectToRemotingPort(secure)} {
			resp, err := s.QueryRoute(s.ctx(), &pb.QueryRouteRequest{Topic: named(topic)})
			require.Equal(t, want[i], err == nil, "gRPC, %s: %v", mode, err)
			if err == nil {
				a := resp.GetMessageQueues()[0].GetBroker().GetEndpoints().GetAddresses()[0]
				require.Equal(t, e.remotingAddr, net.JoinHostPort(a.GetHost(), fmt.Sprint(a.GetPort())))
			}

			clientTLS, err := remoting.TLSSettings{ClientEnable: i == 1}.Client()
			require.NoError(t, err)
			rc := remoting.NewClient(remoting.ClientConfig{ConnectTimeout: patience, TLS: clientTLS}, nil)
			_, err = admin.New(rc, []string{e.remotingAddr}).Route(t.Context(), topic)
			require.Equal(t, want[i], err == nil, "remoting, %s: %v", mode, err)
			require.NoError(t, rc.Close())
		}
	}
}

func TestBothPortsShareClientsAndLimits(t *testing.T) {
	t.Parallel()
	s := start(t, nil, withRemotingPort, func(cfg *proxy.Config, _ *proxy.GRPCConfig) { cfg.ConnectionsMax = 2 })
	other := s.connectToRemotingPort()
	s.send(newMessage("x"))
	s.next("x", 1, push)
	terminate(pb.Code_OK)(other)
	other.next("x", 2)
	require.Equal(t, 2, s.metric("grpc_connections"))
	_, err := s.connectToRemotingPort().Heartbeat(s.ctx(), heartbeat())
	require.Equal(t, codes.Unavailable, status.Code(err))
	s.eventually(func() bool { return strings.Contains(s.log.String(), "proxyConnectionsMax") }) // logged after the close

	stream, _ := other.with("x-mq-client-id", "client-2").telemetry(consumerSettings())
	s.stop()
	_, err = stream.Recv()
	require.Equal(t, codes.Unavailable, status.Code(err))
}

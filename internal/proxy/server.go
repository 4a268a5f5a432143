// Package proxy hides failovers from remoting clients. Clients use it as their NameServer; it puts its own address into
// routes and forwards each request to the current master. This package is the remoting front end.
//
// Below it:
//
//   - routes watches the NameServers, and forward holds, orders and repeats requests.
//   - reach finds the masters that this proxy cannot reach, and whether another proxy would serve its clients better.
//   - grpcapi is the front end for gRPC clients.
//
// It runs one goroutine per NameServer, broker connection and relayed request, one per broker while it admits links, and one per client
// that waits for a route.
package proxy

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorate/quorate/internal/base/hostlist"
	"github.com/quorate/quorate/internal/base/memlimit"
	"github.com/quorate/quorate/internal/base/overload"
	"github.com/quorate/quorate/internal/cluster/nameservers"
	"github.com/quorate/quorate/internal/conf"
	"github.com/quorate/quorate/internal/observe/ratelog"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/proxy/forward"
	"github.com/quorate/quorate/internal/proxy/grpcapi"
	"github.com/quorate/quorate/internal/proxy/reach"
	"github.com/quorate/quorate/internal/proxy/routes"
	"github.com/quorate/quorate/internal/remoting"
)

// requestsMax replaces remoting's count limit; Config.HeldBytesMax is the effective bound.
const requestsMax = 1 << 24

// holdMargin is how much longer than Config.Hold clients are assumed to wait for a send, as they do with the defaults.
const holdMargin = 300 * time.Millisecond

// Server is one proxy.
type Server struct {
	cfg          Config
	logger       *slog.Logger
	client       *remoting.Client
	relay        *remoting.Client // to NameServers, without the rights of a cluster member
	nameServers  *nameservers.List
	addressesMu  sync.Mutex // held by a change of nameServers, also while it writes the file
	instance     string     // see protocol.ServerState
	watcher      *routes.Watcher
	hosts        *hostlist.List // served without credentials
	prober       *reach.Prober
	noACL        chan struct{} // see BrokerWithoutACL
	forwarder    *forward.Forwarder
	transactions transactions
	counters     counters
	grpc         *grpcapi.Service // nil without AddGRPC

	host    string            // advertised; "" is the local address of each connection
	ports   map[string]string // advertised, by broker name; "" is the main port
	servers map[net.Listener]*remoting.Server
	main    *remoting.Server // nil with NewGRPC

	peers    sync.Map // *remoting.Conn → *peer
	backlogs sync.WaitGroup
	stopping atomic.Bool

	redirecting atomic.Bool
	successor   atomic.Pointer[string] // the proxy that routes name instead of this one
}

// New starts nothing. listeners has one entry for each of Config.Ports.
func New(cfg Config, listeners map[string]net.Listener, logger *slog.Logger) (*Server, error) {
	if listeners[""] == nil {
		return nil, errors.New("proxy configuration: a main listener is required")
	}
	return newServer(cfg, listeners, logger)
}

func newServer(cfg Config, listeners map[string]net.Listener, logger *slog.Logger) (*Server, error) {
	host, port, err := cfg.access()
	if err == nil {
		err = cfg.Validate()
	}
	if err != nil {
		return nil, fmt.Errorf("proxy configuration: %w", err)
	}
	if len(cfg.NameServers) == 0 && cfg.Discovery.AddressServer() == "" {
		return nil, errors.New("proxy configuration: namesrvAddr or namesrvDomain is required")
	}
	cfg.HeldBytesMax = memlimit.Budget(cfg.HeldBytesMax, 4)
	cfg.Shed = cmp.Or(cfg.Shed, new(overload.Counter))
	logger = ratelog.New(logger).With("component", "proxy")
	s := &Server{cfg: cfg, logger: logger, host: host, ports: map[string]string{}, servers: map[net.Listener]*remoting.Server{}}
	s.client = remoting.NewClient(remoting.ClientConfig{Dial: cfg.Dial, TLS: cfg.ClientTLS}, logger)
	s.relay = remoting.NewClient(remoting.ClientConfig{Dial: cfg.Dial, TLS: cfg.ClientTLS.Relaying()}, logger)
	s.nameServers, s.instance = nameservers.NewList(cfg.NameServers, cfg.Discovery, cfg.Dial, logger), rand.Text()
	s.watcher = routes.New(s.nameServers, cfg.PollInterval, nameServerInvoker{s.client, s.relay}, logger)
	s.noACL = make(chan struct{})
	s.prober = &reach.Prober{
		Watcher: s.watcher, NameServers: s.nameServers, Invoker: s.client, Instance: s.instance, Logger: logger,
		NoACL: sync.OnceFunc(func() { close(s.noACL) }),
	}
	callers, _ := cfg.Auth.parse() // validated above
	if s.hosts = callers.Hosts; cfg.TLS.VerifiesClients() {
		callers.Hosts = nil
	}
	s.forwarder = forward.New(forward.Config{Hold: cfg.Hold, BytesMax: cfg.HeldBytesMax, Callers: callers, TrunkPairs: cfg.trunkPairs(), Shed: cfg.Shed}, s.watcher, s.client, logger)
	for group, l := range listeners {
		if _, s.ports[group], err = net.SplitHostPort(l.Addr().String()); err != nil {
			return nil, fmt.Errorf("proxy listener: %w", err)
		}
		router, err := remoting.NewRouter(s.routes(group))
		if err != nil {
			return nil, fmt.Errorf("proxy routes: %w", err)
		}
		s.servers[l] = remoting.NewServer(remoting.ServerConfig{
			Name: "proxy", ConnectionsMax: cfg.ConnectionsMax, TLS: cfg.TLS, Slots: cfg.Slots, ResetOnCrash: true, GiveUp: s.forwarder.Abort,
			Shed: cfg.Shed, SendTimeout: cfg.Hold + holdMargin,
			Limits: remoting.Limits{IdleTimeout: conf.ZeroIsNever(cfg.IdleTimeout), DataMax: requestsMax},
		}, router, s.replyFor, s.closed, logger)
	}
	if s.main = s.servers[listeners[""]]; s.main != nil {
		if err := s.announceAt(listeners[""]); err != nil {
			return nil, fmt.Errorf("proxy listener: %w", err)
		}
	}
	if port != "" {
		s.ports[""] = port
	}
	return s, nil
}

// BrokerWithoutACL is closed once the running proxy has found a master that serves clients without credentials.
func (s *Server) BrokerWithoutACL() <-chan struct{} { return s.noACL }

// Run serves until ctx ends, finishes the requests in flight and returns when its goroutines are gone. It may be called once.
func (s *Server) Run(ctx context.Context) error {
	watching, stopWatching := context.WithCancel(context.WithoutCancel(ctx))
	var watcher sync.WaitGroup
	watcher.Go(func() { s.watcher.Run(watching, s.reroute) })
	if s.main != nil { // a broker's own gRPC endpoint has no other proxy to yield to
		watcher.Go(func() { s.prober.Run(watching) })
	}
	serving, stopServing := context.WithCancel(watching)
	group, serving := errgroup.WithContext(serving)
	for l, server := range s.servers {
		group.Go(func() error { return server.Serve(serving, l) })
	}
	if s.grpc != nil {
		group.Go(func() error { return s.grpc.Run(serving) })
	}
	select {
	case <-ctx.Done():
		s.redirect(serving)
	case <-serving.Done():
	}
	stopServing()
	s.stopping.Store(true)
	s.forwarder.Drain()
	err := group.Wait()
	s.backlogs.Wait()
	stopWatching()
	watcher.Wait()
	if ctx.Err() != nil { // otherwise a listener has failed
		s.watcher.Leave(context.WithoutCancel(ctx))
	}
	s.forwarder.Close()
	return errors.Join(err, s.client.Close(), s.relay.Close())
}

func (s *Server) reroute() {
	s.forwarder.Reroute()
	if s.grpc != nil {
		s.grpc.UpdateHealth()
	}
}

// routes lists the requests of the port that belongs to group, or of the main port.
func (s *Server) routes(group string) []remoting.Route {
	table := s.nameServerRoutes()
	taken := map[protocol.RequestCode]bool{}
	for _, r := range table {
		taken[r.Code] = true
	}
	for _, code := range protocol.RequestCodes {
		if !taken[code] && !betweenServers(code) {
			table = append(table, remoting.Inline(code, remoting.Data, func(x *remoting.Exchange) { s.peer(x.Conn, group).handle(x) }))
		}
	}
	return table
}

// betweenServers reports whether a request belongs to registration, replication or election, or configures a NameServer.
func betweenServers(code protocol.RequestCode) bool {
	switch code {
	case protocol.CodeRegisterBroker, protocol.CodeUnregisterBroker, protocol.CodeQueryDataVersion, protocol.CodeRegisterTopicInNameServer,
		protocol.CodeUpdateNameServerConfig:
		return true
	default:
		const first, last = 900, 1999
		return code >= first && code <= last
	}
}

// peer and closed run on the connection's reader goroutine.
func (s *Server) peer(conn *remoting.Conn, group string) *peer {
	if p, ok := s.peers.Load(conn); ok {
		return p.(*peer)
	}
	p := &peer{server: s, conn: conn, group: group}
	p.session = s.forwarder.OpenVia(conn.RemoteAddr(), conn.SocketAddr(), conn.Encrypted(), p)
	s.peers.Store(conn, p)
	return p
}

func (s *Server) closed(conn *remoting.Conn) {
	if p, ok := s.peers.LoadAndDelete(conn); ok {
		p.(*peer).close()
	}
}

// replyFor maps the proxy's own failures to response codes, and counts them.
func (s *Server) replyFor(err error) *remoting.Reply {
	if wire, ok := errors.AsType[*protocol.Error](err); ok {
		return &remoting.Reply{Code: wire.Code, Remark: wire.Remark}
	}
	code := protocol.SystemError
	switch {
	case errors.Is(err, forward.ErrOverloaded):
		return &remoting.Reply{Code: protocol.SystemBusy, Remark: err.Error()}
	case errors.Is(err, forward.ErrBusy):
		s.counters.busy.Add(1)
		code = protocol.SystemBusy
	case errors.Is(err, forward.ErrUnavailable):
		s.counters.unavailable.Add(1)
		code = protocol.ServiceNotAvailable
	case errors.Is(err, forward.ErrUnknown):
		s.counters.unknown.Add(1)
	case errors.Is(err, errAmbiguous):
		s.counters.ambiguous.Add(1)
	}
	return &remoting.Reply{Code: code, Remark: "proxy: " + err.Error()}
}

package proxy

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/descriptors"
	"github.com/quorate/quorate/internal/base/overload"
	"github.com/quorate/quorate/internal/cluster/nameservers"
	"github.com/quorate/quorate/internal/cluster/openports"
	"github.com/quorate/quorate/internal/observe/exporter"
	"github.com/quorate/quorate/internal/remoting"
)

// Config configures a proxy. Keys that begin with "proxy" are Quorate's; the others have RocketMQ's names.
type Config struct {
	NameServers  []string      `conf:"namesrvAddr,important"`
	ListenPort   int           `conf:"remotingListenPort,important" bounds:"0..65535"`
	BindAddress  string        `conf:"bindAddress"`
	AccessAddr   string        `conf:"remotingAccessAddr,important"` // host or host:port in routes; "" is the address the client reached
	GroupPorts   string        `conf:"proxyGroupPorts"`              // brokerName:port pairs, separated by commas
	IdleTimeout  time.Duration `conf:"serverChannelMaxIdleTimeSeconds,s" bounds:"0..2147483647"`
	RemotingGRPC bool          `conf:"enableRemotingLocalProxyGrpc"` // ListenPort also serves the gRPC service, if there is one

	Hold           time.Duration `conf:"proxyHoldMillis,ms" bounds:"100..600000"`
	HeldBytesMax   int64         `conf:"proxyHeldBytesMax" bounds:"65536..1099511627776"`
	ConnectionsMax int           `conf:"proxyConnectionsMax" bounds:"1..1000000"`
	PollInterval   time.Duration `conf:"proxyRoutePollMillis,ms" bounds:"10..500"`
	Redirect       time.Duration `conf:"proxyRedirectMillis,ms" bounds:"0..600000"`
	Channels       bool          `conf:"proxyChannelsEnable"`

	Discovery nameservers.Discovery
	Auth      AuthConfig
	Metrics   exporter.Config

	File    string            // where a changed namesrvAddr is saved; "": nowhere
	Origins map[string]string // where each key was set

	TLS       *remoting.TLSMode   // nil: plaintext
	ClientTLS *remoting.ClientTLS // towards NameServers and brokers
	OpenPorts *openports.List     // of the process, for doctor; may be nil
	Dial      remoting.Dialer     // nil: TCP
	Slots     *descriptors.Slots  // of the process's connections; nil: bounded by ConnectionsMax only
	Shed      *overload.Counter   // of what the process refuses under overload; with nil, the proxy has its own
}

// DefaultConfig returns the defaults. NameServers must still be set.
func DefaultConfig() Config {
	return Config{
		ListenPort: 8080, BindAddress: "0.0.0.0", IdleTimeout: 120 * time.Second, Hold: 2700 * time.Millisecond, RemotingGRPC: true,
		HeldBytesMax: 128 << 20, ConnectionsMax: 16384, PollInterval: 50 * time.Millisecond, Metrics: exporter.DefaultConfig(),
		Channels: true, Discovery: nameservers.DefaultDiscovery(),
	}
}

// trunkPairs counts the pairs of trunks to each broker. Fewer make larger batches, but each trunk is read by one goroutine.
func (c Config) trunkPairs() int {
	const coresPerPair, pairsMax = 2, 4
	if !c.Channels {
		return 0
	}
	return min(max(runtime.GOMAXPROCS(0)/coresPerPair, 1), pairsMax)
}

// Validate reports settings that cannot work.
func (c Config) Validate() error {
	if c.Hold <= 0 || c.PollInterval <= 0 || c.HeldBytesMax <= 0 {
		return errors.New("proxyHoldMillis, proxyRoutePollMillis and proxyHeldBytesMax must be positive")
	}
	for _, addr := range c.NameServers {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return fmt.Errorf("namesrvAddr: %q is not host:port", addr)
		}
	}
	_, _, accessErr := c.access()
	_, portsErr := c.Ports()
	return errors.Join(accessErr, portsErr, c.Discovery.Validate(c.NameServers), c.Metrics.Validate(), c.Auth.validate())
}

// Ports returns the ports to listen on by broker name. The main port has the empty name.
func (c Config) Ports() (map[string]int, error) {
	ports, used := map[string]int{"": c.ListenPort}, map[int]bool{c.ListenPort: true}
	for pair := range strings.FieldsFuncSeq(c.GroupPorts, func(r rune) bool { return r == ',' || r == ';' || r == ' ' }) {
		name, text, _ := strings.Cut(pair, ":")
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil || name == "" {
			return nil, fmt.Errorf("proxyGroupPorts: %q is not brokerName:port", pair)
		}
		if _, twice := ports[name]; twice || port != 0 && used[int(port)] {
			return nil, fmt.Errorf("proxyGroupPorts: %q repeats a name or a port; each replica group needs its own port", pair)
		}
		ports[name], used[int(port)] = int(port), true
	}
	return ports, nil
}

// access splits AccessAddr. Either part may be empty.
func (c Config) access() (host, port string, err error) {
	if c.AccessAddr == "" {
		return "", "", nil
	}
	valid := true
	if host, port, err = net.SplitHostPort(c.AccessAddr); err != nil {
		host = strings.Trim(c.AccessAddr, "[]")
	} else if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		valid = false
	}
	ip, err := netip.ParseAddr(host)
	if !valid || host == "" || ip.IsUnspecified() || ip.Zone() != "" || err != nil && strings.ContainsAny(host, ":/,;\"[] ") {
		return "", "", fmt.Errorf("remotingAccessAddr: %q must be one host or host:port that clients can reach", c.AccessAddr)
	}
	return host, port, nil
}

package embed

import (
	"context"
	"crypto/tls"
	"net"

	"github.com/quorate/quorate/internal/certexpiry"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

const (
	needsClusterKey = "set clusterKeyFile with clusterAuthMode=require on all servers; see docs/security.md"
	needsACL        = "set authenticationEnabled and authorizationEnabled on the brokers; see docs/security.md"
)

// What a client without credentials can do on each kind of port.
var (
	brokerAllows     = protocol.OpenPort{Allows: "send and read messages, delete topics, change settings", Remedy: needsACL}
	proxyAllows      = protocol.OpenPort{Allows: brokerAllows.Allows, Remedy: needsACL, UnlessACL: true}
	relayAllows      = protocol.OpenPort{Allows: "delete routes, change key-value config", Remedy: needsClusterKey}
	nameServerAllows = protocol.OpenPort{Allows: "register brokers, delete routes, change settings", Remedy: needsClusterKey}
	controllerAllows = protocol.OpenPort{Allows: "elect masters, change settings", Remedy: needsClusterKey}
	haAllows         = protocol.OpenPort{Allows: "read the whole CommitLog in plaintext", Remedy: needsClusterKey}
	metricsAllows    = protocol.OpenPort{
		Allows: "read metrics over HTTP, including topic and group names", Remedy: "restrict it with metricsPromExporterHost or a firewall",
	}
)

// reportOpenPorts records ports as unprotected, unless mode requires verified client certificates. It skips nil listeners.
func (n *Node) reportOpenPorts(ctx context.Context, name string, kind protocol.OpenPort, mode *remoting.TLSMode, ports ...net.Listener) {
	if n.network != nil || enforcesTLS(mode) && mode.Config.ClientAuth == tls.RequireAndVerifyClientCert {
		return
	}
	kind.Name = name
	for _, l := range ports {
		if l != nil {
			n.openPorts.Add(ctx, n.logger, l.Addr(), kind)
		}
	}
}

// reportClusterPorts is reportOpenPorts for ports that cluster credentials protect.
func (n *Node) reportClusterPorts(ctx context.Context, name string, kind protocol.OpenPort, mode *remoting.TLSMode, ports ...net.Listener) {
	if !mode.Cluster().Required() {
		n.reportOpenPorts(ctx, name, kind, mode, ports...)
	}
}

// reportHAPort records that replication is unprotected. l may be nil.
func (n *Node) reportHAPort(ctx context.Context, mode *remoting.TLSMode, l net.Listener) {
	if n.network != nil || l == nil || mode.Cluster().Required() {
		return
	}
	n.reportOpenPorts(ctx, "HA", haAllows, nil, l)
	if enforcesTLS(mode) {
		n.logger.Warn("tls.server.mode does not apply to the HA port", "remedy", needsClusterKey)
	}
}

// watchCertificate logs the approaching expiry of a server's certificate, if one is configured.
func (n *Node) watchCertificate(server string, mode *remoting.TLSMode) {
	if certexpiry.Unix(mode) != 0 {
		n.group.Add("certificate of "+server, func(ctx context.Context) error { return certexpiry.Watch(ctx, mode, n.logger.With("server", server)) })
	}
}

func enforcesTLS(mode *remoting.TLSMode) bool { return mode != nil && mode.Enforcing }

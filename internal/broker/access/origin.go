package access

import (
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/protocol/request"
	"github.com/quorate/quorate/internal/remoting"
)

// User returns the user whose signature on a request is valid. It is empty without authentication, when the name is only a claim.
func (c *Control) User(conn *remoting.Conn, cmd *protocol.Command) string {
	if c.levelOf(cmd) == levelOpen {
		return ""
	}
	if who, _ := c.identify(conn, cmd); who.user != nil {
		return who.user.Name
	}
	return ""
}

// describeAddress names the caller's address and, if the request was forwarded, that of the connection.
func (c *Control) describeAddress(conn *remoting.Conn, cmd *protocol.Command) string {
	switch source := c.source(conn, cmd); {
	case !source.IsValid():
		return "unknown via " + conn.SocketAddr().String()
	case source != conn.SocketAddr().Addr():
		return source.String() + " via " + conn.SocketAddr().String()
	}
	return conn.SocketAddr().String()
}

// ProxiedTLS reports whether the client of a forwarded request uses TLS to its proxy, or nil if that is unknown. Any client can
// claim to be a proxy, so the peer must prove it with the cluster key or a voucher. aclTrustedProxies is no proof, because it may
// list a load balancer, which passes on whatever its clients send.
func (c *Control) ProxiedTLS(conn *remoting.Conn, cmd *protocol.Command) *bool {
	via := cmd.Ext.Get(protocol.FieldPassedOn) // the last occurrence, which is the proxy's
	voucher, _ := cmd.Ext.Lookup(protocol.FieldVoucher)
	if via != request.ViaTLS && via != request.ViaTCP || !conn.Relayed() && !c.vouched(voucher, conn.RemoteAddr()) {
		return nil
	}
	return new(via == request.ViaTLS)
}

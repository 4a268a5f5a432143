package broker

import (
	"net/netip"
	"path"

	"github.com/quorate/quorate/internal/broker/access"
	"github.com/quorate/quorate/internal/broker/access/users"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/audit"
)

// VoucherCredentials is the secret with which a proxy in this process vouches for its clients' addresses, in the form of
// innerClientAuthenticationCredentials.
func (b *Broker) VoucherCredentials() string { return b.access.VoucherCredentials() }

func (b *Broker) openAccess(host netip.AddrPort) (err error) {
	logger := b.component("acl")
	deps := access.Deps{
		Users: users.Deps{
			Store: b.store, Writer: b.pipeline, Host: host, Files: b.cfg.Files(), Dir: path.Join(b.cfg.Store.RootDir, "config"), Logger: logger,
		},
		Records: b.tier.Archive, Cluster: b.cfg.Identity.Cluster, Members: b.deps.TLS.Cluster(), Replicated: b.authority != nil || b.role.Replica(),
		Replica: b.role.Replica, Master: b.role.TrustedMaster, Client: b.outgoing, Audit: audit.New(b.deps.Logger), Logger: logger,
	}
	if b.authority != nil {
		deps.RefreshRole = b.authority.Refresh
	}
	b.access, err = access.Open(b.cfg.Auth, deps)
	return err
}

func (b *Broker) creatorOf(conn *remoting.Conn, cmd *protocol.Command) topic.Creator {
	return b.access.CreatorOf(conn, cmd)
}

package broker

import (
	"net/netip"
	"path"

	"github.com/quorate/quorate/broker/internal/access"
	"github.com/quorate/quorate/broker/internal/feature"
	"github.com/quorate/quorate/broker/internal/users"
	"github.com/quorate/quorate/internal/acl/audit"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/internal/vfs"
)

// AuthConfig configures authentication and authorization. See docs/security.md.
type AuthConfig = access.Config

// VoucherCredentials is the secret with which a proxy in this process vouches for its clients' addresses, in the form of
// innerClientAuthenticationCredentials.
func (b *Broker) VoucherCredentials() string { return b.access.VoucherCredentials() }

func (b *Broker) openAccess(host netip.AddrPort) (err error) {
	logger := b.component("acl")
	deps := access.Deps{
		Users: users.Deps{
			Store: b.store, Writer: b.pipeline, Host: host, Files: b.cfg.Store.FS, Dir: path.Join(b.cfg.Store.RootDir, "config"),
			Supported: func() error { return b.groupSupports(feature.ACL) }, Logger: logger,
		},
		Cluster: b.cfg.Identity.Cluster, Members: b.deps.TLS.Cluster(), Replicated: b.authority != nil || b.role.Replica(),
		Replica: b.role.Replica, Master: b.role.MasterAddr, Client: b.outgoing, Audit: audit.New(b.deps.Logger), Logger: logger,
	}
	if deps.Users.Files == nil {
		deps.Users.Files = vfs.OS()
	}
	if b.authority != nil {
		deps.RefreshRole = b.authority.Refresh
	}
	b.access, err = access.Open(b.cfg.Auth, deps)
	return err
}

func (b *Broker) addAccess(g *lifecycle.Group) {
	g.Add("users", b.access.Users.Run)
	g.Add("user sync", b.access.Follow)
	g.Add("ACL file", b.access.WatchFile)
}

// usersSaved reports whether retention may delete the records of users.
func (b *Broker) usersSaved() bool {
	err := b.access.Users.Save()
	if err != nil {
		b.logger.Error("cannot save the user table; retention waits for it", "error", err)
	}
	return err == nil
}

// ReadyToAppend precedes a promotion, so every revocation in the log is in force before the first request.
func (l followedLog) ReadyToAppend() error {
	if err := l.Store.ReadyToAppend(); err != nil {
		return err
	}
	return l.broker.access.Users.CatchUp()
}

// truncateStore keeps the user table consistent with the CommitLog.
func (l followedLog) truncateStore(at int64) error {
	return l.broker.access.Users.Truncate(at, l.Store.TruncateTo)
}

// Package clustergate is the access control of NameServers and Controllers. They store no users, because they must work while
// all brokers are down: callers are cluster members, or sign with the account in clusterAdminFile. Where no cluster
// credentials are required, the hosts in allowAnonymousFrom have the rights of members, and at a NameServer the
// brokers' superusers have those of the administrator.
package clustergate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/quorate/quorate/internal/base/hostlist"
	"github.com/quorate/quorate/internal/observe/ratelog"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/audit"
	"github.com/quorate/quorate/internal/security/clusterauth"
	"github.com/quorate/quorate/internal/security/credfile"
)

// Access says who may send a request.
type Access int

// Kinds of request. The zero value is an undeclared request, which is denied.
const (
	Lookup   Access = iota + 1 // anyone
	List                       // members, the administrator, the brokers' users and the hosts in allowAnonymousFrom
	Topics                     // as List; with RestrictTopics, only members, the administrator and users who may list the cluster
	Inspect                    // members and the administrator
	Change                     // members and the administrator; audited
	Internal                   // members only
)

// Rules declares every route of a server.
type Rules map[protocol.RequestCode]Access

const memberName = "cluster member"

// Config is what a server's gate needs.
type Config struct {
	Rules     Rules
	Cluster   *clusterauth.Credentials // may be nil
	AdminFile string                   // may be empty
	// Hosts are served without credentials, where Cluster does not guard a request.
	Hosts *hostlist.List
	// RestrictTopics keeps teams from reading each other's topic names.
	RestrictTopics bool
	// Public reports whether a List request asks only for what a Lookup shows too.
	Public func(*protocol.Command) bool
	// Identify returns the user whose signature on a request a broker accepts, or the zero value. It may be nil without List rules.
	Identify func(context.Context, *remoting.Exchange) protocol.Identity
}

type gate struct {
	Config
	audit  *audit.Log
	logger *slog.Logger
}

// New returns the gate of a server. logger must not drop records: it gets the audit log.
func New(cfg Config, logger *slog.Logger) (remoting.Gate, error) {
	if cfg.AdminFile != "" {
		if cfg.Cluster == nil {
			return nil, errors.New("clusterAdminFile has no effect without clusterKeyFile or clusterTlsCert")
		}
		if _, _, err := credfile.Load(cfg.AdminFile); err != nil {
			return nil, fmt.Errorf("clusterAdminFile: %w", err)
		}
	}
	g := &gate{Config: cfg, audit: audit.New(logger), logger: ratelog.New(logger)}
	return g.check, nil
}

func (g *gate) check(x *remoting.Exchange) *remoting.Reply {
	access := g.Rules[protocol.RequestCode(x.Command.Code)]
	switch {
	case access == Lookup, access == Internal && x.Conn.Member():
		return nil
	case access == Topics && g.RestrictTopics:
		return g.checkTopics(x)
	case access == List, access == Topics:
		return g.checkList(x)
	}
	user, refusal := g.decide(x, access)
	if refusal != nil {
		if g.Cluster.Required() {
			return g.deny(x, refusal)
		}
		if err := x.Conn.CheckHosts(g.Hosts); err != nil {
			refusal = remoting.Denied(protocol.DeniedAuthentication, "%v, or use a cluster key", err)
			if access != Inspect && access != Change || !g.verifyLater(x, superuser, refusal) {
				return g.deny(x, refusal)
			}
		}
		if g.Cluster.Connects() {
			entry := entryOf(x, user)
			g.logger.Warn("clusterAuthMode=require would deny this request", "request", entry.Request, "remote", entry.Address)
		}
	}
	if access == Change && !routineElection(x) {
		// Without cluster credentials, the brokers' own requests cannot be told from an operator's.
		r := &audit.Request{Entry: entryOf(x, personOf(x, user)), Quiet: g.Cluster == nil}
		x.SetCaller(r)
		x.OnResponse(func(code protocol.ResponseCode) { g.audit.Finish(r, code) })
	}
	return nil
}

// checkList admits a request that a proxy relays, because the proxy has checked its client.
func (g *gate) checkList(x *remoting.Exchange) *remoting.Reply {
	unlisted := x.Conn.CheckHosts(g.Hosts)
	if unlisted == nil || g.Public(&x.Command) || g.signedByAdmin(&x.Command) {
		return nil
	}
	refusal := remoting.Denied(protocol.DeniedAuthentication, "%v, or give the client the credentials of a user", unlisted)
	if !g.verifyLater(x, anyUser, refusal) {
		return g.deny(x, refusal)
	}
	return nil
}

// checkTopics ignores the caller's host, which may be that of a proxy.
func (g *gate) checkTopics(x *remoting.Exchange) *remoting.Reply {
	if x.Conn.Member() || g.signedByAdmin(&x.Command) {
		return nil
	}
	refusal := remoting.Denied(protocol.DeniedAuthentication,
		"with restrictTopicLists=true, the list of all topics needs a user with Get on the cluster; quorate topic ls shows a user's own topics")
	if !g.verifyLater(x, clusterReader, refusal) {
		return g.deny(x, refusal)
	}
	return nil
}

// requirement returns what a user lacks, or "".
type requirement func(protocol.Identity) string

func anyUser(protocol.Identity) string { return "" }

func superuser(id protocol.Identity) string {
	if !id.Super {
		return "is no superuser"
	}
	return ""
}

func clusterReader(id protocol.Identity) string {
	if id.OwnShareOnly {
		return "may not read the cluster"
	}
	return ""
}

// personOf names the caller for the audit log. Only a broker can verify a user, but whoever has the cluster key could become any user.
func personOf(x *remoting.Exchange, user string) string {
	switch name := x.Command.Ext.Get(protocol.FieldAccessKey); {
	case user == memberName && name != "":
		return fmt.Sprintf("User:%.127s with the cluster key", name)
	case user == "":
		return "anonymous"
	}
	return user
}

// verifyLater has a broker check the request's signature before its handler runs. It returns false if there is nothing to check.
func (g *gate) verifyLater(x *remoting.Exchange, lacks requirement, refusal *remoting.Reply) bool {
	if _, signed := x.Command.Ext.Lookup(protocol.FieldSignature); !signed || g.Identify == nil {
		return false
	}
	x.Precheck(func(ctx context.Context) *remoting.Reply {
		switch id := g.Identify(ctx, x); {
		case id.Username == "":
			return g.deny(x, remoting.Denied(protocol.DeniedAuthentication, "no broker has accepted the signature; %s", refusal.Remark))
		case lacks(id) != "":
			denial := remoting.Denied(protocol.DeniedAuthorization, "%s %s; %s", id.Username, lacks(id), refusal.Remark)
			if g.Rules[protocol.RequestCode(x.Command.Code)] == Topics && x.Command.Ext.Get(protocol.FieldOwnShare) == "true" {
				return denial // routine for a team's command, which then lists its topics at the brokers
			}
			return g.deny(x, denial)
		default:
			audit.Identified(x.Caller(), "User:"+id.Username)
		}
		return nil
	})
	return true
}

func (g *gate) deny(x *remoting.Exchange, refusal *remoting.Reply) *remoting.Reply {
	g.audit.Denial(entryOf(x, ""), refusal.Remark)
	return refusal
}

// decide returns the authenticated caller, if there is one, and a refusal unless that caller has access.
func (g *gate) decide(x *remoting.Exchange, access Access) (user string, refusal *remoting.Reply) {
	switch {
	case access == 0:
		return "", remoting.Denied(protocol.DeniedAuthorization, "the request declares no access rule")
	case x.Conn.Member():
		return memberName, nil
	case access == Internal:
		return "", remoting.Denied(protocol.DeniedAuthentication,
			"only cluster members may send this request; give the sender the cluster credentials and clusterAuthMode=connect or require")
	case g.signedByAdmin(&x.Command):
		return x.Command.Ext.Get(protocol.FieldAccessKey), nil
	}
	return "", remoting.Denied(protocol.DeniedAuthentication,
		"this request needs the cluster key (--cluster-key-file), or the credentials in the server's clusterAdminFile")
}

// signedByAdmin reads the small file each time, so that a changed or removed secret stops working at once.
func (g *gate) signedByAdmin(cmd *protocol.Command) bool {
	if _, signed := cmd.Ext.Lookup(protocol.FieldSignature); !signed || g.AdminFile == "" {
		return false
	}
	accessKey, secretKey, err := credfile.Load(g.AdminFile)
	if err != nil {
		g.logger.Error("cannot read clusterAdminFile; signed requests are denied until it is repaired", "error", err)
		return false
	}
	return remoting.NewCredentials(accessKey, secretKey).Verify(cmd)
}

// routineElection reports a broker's request for any master, which it repeats throughout an outage.
func routineElection(x *remoting.Exchange) bool {
	return x.Conn.Member() && x.Command.Code == int32(protocol.CodeControllerElectMaster) && x.Command.Ext.Get("designateElect") == "false"
}

// entryOf names the request's target, but no values: they may be secret.
func entryOf(x *remoting.Exchange, user string) audit.Entry {
	var target []string
	for _, field := range []string{"topic", "brokerName", "namespace", "key", "action", "id"} {
		if value, ok := x.Command.Ext.Lookup(field); ok {
			target = append(target, fmt.Sprintf("%s=%.127s", field, value))
		}
	}
	address := x.Conn.SocketAddr()
	if x.Conn.Relayed() {
		address = x.Conn.RemoteAddr()
	}
	return audit.Entry{User: user, Address: address.String(), Request: protocol.RequestCode(x.Command.Code).String(), Resource: strings.Join(target, " ")}
}

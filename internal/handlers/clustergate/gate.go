// Package clustergate is the access control of NameServers and Controllers. They store no users, because they must work while
// all brokers are down: callers are cluster members, or sign with the account in clusterAdminFile.
package clustergate

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/quorate/quorate/internal/clusterauth"
	"github.com/quorate/quorate/internal/observe/ratelog"
	"github.com/quorate/quorate/internal/security/acl/audit"
	"github.com/quorate/quorate/internal/security/acl/credfile"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// Access says who may send a request.
type Access int

// Kinds of request. The zero value is an undeclared request, which is denied.
const (
	Lookup   Access = iota + 1 // anyone
	Inspect                    // members and the administrator
	Change                     // members and the administrator; audited
	Internal                   // members only
)

// Rules declares every route of a server.
type Rules map[protocol.RequestCode]Access

const memberName = "cluster member"

type gate struct {
	rules     Rules
	cluster   *clusterauth.Credentials
	adminFile string
	audit     *audit.Log
	logger    *slog.Logger
}

// New returns nil without cluster credentials. adminFile may be empty. logger must not drop records: it gets the audit log.
func New(rules Rules, cluster *clusterauth.Credentials, adminFile string, logger *slog.Logger) (remoting.Gate, error) {
	if adminFile != "" {
		if cluster == nil {
			return nil, errors.New("clusterAdminFile has no effect without clusterKeyFile or clusterTlsCert")
		}
		if _, _, err := credfile.Load(adminFile); err != nil {
			return nil, fmt.Errorf("clusterAdminFile: %w", err)
		}
	}
	if cluster == nil {
		return nil, nil
	}
	g := &gate{rules: rules, cluster: cluster, adminFile: adminFile, audit: audit.New(logger), logger: ratelog.New(logger)}
	return g.check, nil
}

func (g *gate) check(x *remoting.Exchange) *remoting.Reply {
	access := g.rules[protocol.RequestCode(x.Command.Code)]
	if access == Lookup || access == Internal && x.Conn.Member() {
		return nil
	}
	user, refusal := g.decide(x, access)
	entry := entryOf(x, user)
	switch {
	case refusal != nil && g.cluster.Required():
		g.audit.Denial(entry, refusal.Remark)
		return refusal
	case refusal != nil && g.cluster.Connects():
		g.logger.Warn("clusterAuthMode=require would deny this request", "request", entry.Request, "remote", entry.Address)
	}
	if access == Change && !routineElection(x) {
		x.OnResponse(func(code protocol.ResponseCode) { g.audit.Change(entry, code) })
	}
	return nil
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
	if _, signed := cmd.Ext.Lookup(protocol.FieldSignature); !signed || g.adminFile == "" {
		return false
	}
	accessKey, secretKey, err := credfile.Load(g.adminFile)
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

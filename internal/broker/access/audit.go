package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/security/acl"
	"github.com/quorate/quorate/internal/security/audit"
)

// auditedItemsMax bounds the resources and header fields of one entry.
const auditedItemsMax = 32

// entry never names an unknown user: a client with swapped keys sends its secret in that field.
func (k *check) entry() audit.Entry {
	conn, cmd := k.x.Conn, &k.x.Command
	e := audit.Entry{User: k.who.String(), Address: k.describeAddress(conn, cmd), Request: k.code().String()}
	if claimed := k.user(k.field(protocol.FieldAccessKey)); !k.who.known() && claimed != nil {
		e.User = "User:" + claimed.Name + " (unverified)"
	}
	var resources []string
	for _, n := range k.needs[:min(len(k.needs), auditedItemsMax)] {
		resources = append(resources, n.resource())
	}
	e.Resource = strings.Join(resources, " ")
	return e
}

// auditChange logs the request with its outcome, and with the changes that its handler reports.
func (k *check) auditChange(d declaration) {
	r, cmd := &audit.Request{Entry: k.entry(), Quiet: d.dryRuns && string(k.field("dryRun")) == "true"}, &k.x.Command
	var details []string
	for _, f := range cmd.Ext[:min(len(cmd.Ext), auditedItemsMax)] {
		key := string(f.Key)
		if key != protocol.FieldAccessKey && key != protocol.FieldSignature && key != protocol.FieldSecurityToken && !strings.HasPrefix(key, "quorate") {
			details = append(details, fmt.Sprintf("%.64s=%.300s", key, f.Value))
		}
	}
	r.Detail = strings.Join(details, " ")
	k.x.SetCaller(r)
	log := k.deps.Audit
	k.x.OnResponse(func(result protocol.ResponseCode) { log.Finish(r, result) })
}

// auditedUser returns a user's settings and rules for the audit log. password stands for the secret.
func auditedUser(account *protocol.Account, password string) any {
	if account == nil {
		return nil
	}
	u, err := acl.NewUser(*account)
	if err != nil {
		return err.Error()
	}
	info := u.Account().User
	settings := map[string]string{"userType": info.UserType, "userStatus": info.UserStatus, "password": password}
	for _, rule := range u.Rules {
		e := rule.Entry()
		settings[rule.Policy+" rule "+e.Resource] = fmt.Sprint(e.Decision, " ", slices.Concat(e.Actions, e.SourceIPs))
	}
	return settings
}

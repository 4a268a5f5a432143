package access

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/acl"
)

// exportPageUsers is the size of a page of QUORATE_EXPORT_USERS.
const exportPageUsers = 1000

// respondList sends no body for an empty list, as RocketMQ does.
func respondList[T any](list []T) (*remoting.Reply, error) {
	if len(list) == 0 {
		return &remoting.Reply{}, nil
	}
	return remoting.JSONReply(list)
}

// stored returns a user of ACL 2.0, also while plain_acl.yml is in force.
func (c *Control) stored(name string) *acl.User {
	return cmp.Or(c.innerNamed(name), c.Users.All()[name])
}

// sorted returns all users of ACL 2.0.
func (c *Control) sorted() []*acl.User {
	all := maps.Clone(c.Users.All())
	for _, u := range c.inner {
		all[u.Name] = u
	}
	return slices.SortedFunc(maps.Values(all), func(a, b *acl.User) int { return strings.Compare(a.Name, b.Name) })
}

// seesPasswords needs proof even while access control is off: other brokers may already enforce the same users.
func (c *Control) seesPasswords(conn *remoting.Conn, cmd *protocol.Command) bool {
	who, _ := c.identify(conn, cmd)
	who.whitelisted = false
	return who.super() && !who.bearer
}

func (c *Control) describe(u *acl.User, withPassword bool) protocol.UserInfo {
	user := u.Account().User
	if !withPassword || c.innerNamed(u.Name) != nil {
		user.Password = ""
	}
	return user
}

func (c *Control) getUser(_ context.Context, call remoting.Call[protocol.GetUserRequest]) (*remoting.Reply, error) {
	if call.Header.Username == "" {
		return nil, protocol.Errorf(protocol.InvalidParameter, "the header field username is missing")
	}
	if wanted := call.Header.State; wanted != nil && *wanted {
		return remoting.JSONReply(c.stateOf(call.Header.Username))
	}
	if u := c.stored(call.Header.Username); u != nil {
		return remoting.JSONReply(c.describe(u, c.seesPasswords(call.Conn, call.Command)))
	}
	return &remoting.Reply{}, nil
}

func (c *Control) stateOf(name string) protocol.UserState {
	u := c.stored(name)
	if u == nil {
		return protocol.UserState{Deleted: slices.Contains(c.Users.Deleted(), name)}
	}
	return protocol.UserState{Username: name, UserStatus: u.Account().User.UserStatus, PasswordSetAt: c.Users.PasswordSetAt(name)}
}

func (c *Control) listUsers(_ context.Context, call remoting.Call[protocol.ListUsersRequest]) (*remoting.Reply, error) {
	var list []protocol.UserInfo
	withPasswords := c.seesPasswords(call.Conn, call.Command)
	for _, u := range c.sorted() {
		if strings.Contains(u.Name, call.Header.Filter) {
			list = append(list, c.describe(u, withPasswords))
		}
	}
	return respondList(list)
}

func (c *Control) getRules(_ context.Context, call remoting.Call[protocol.GetACLRequest]) (*remoting.Reply, error) {
	name, err := nameOf(call.Header.Subject)
	if err != nil {
		return nil, err
	}
	switch u := c.stored(name); {
	case u == nil:
		return nil, unknownUser(name)
	case len(u.Rules) > 0:
		return remoting.JSONReply(protocol.ACLInfo{Subject: "User:" + name, Policies: acl.Policies(u.Rules)})
	}
	return &remoting.Reply{}, nil
}

func (c *Control) listRules(_ context.Context, call remoting.Call[protocol.ListACLsRequest]) (*remoting.Reply, error) {
	var list []protocol.ACLInfo
	for _, u := range c.sorted() {
		rules := slices.DeleteFunc(slices.Clone(u.Rules), func(r acl.Rule) bool { return !strings.Contains(r.Resource.String(), call.Header.ResourceFilter) })
		if subject := "User:" + u.Name; len(rules) > 0 && strings.Contains(subject, call.Header.SubjectFilter) {
			list = append(list, protocol.ACLInfo{Subject: subject, Policies: acl.Policies(rules)})
		}
	}
	return respondList(list)
}

func (c *Control) export(_ context.Context, call remoting.Call[protocol.ExportUsersRequest]) (*remoting.Reply, error) {
	if !c.seesPasswords(call.Conn, call.Command) {
		return remoting.Denied(protocol.DeniedAuthorization, "an export or import reads the stored passwords, so it needs a superuser's credentials or the cluster key, "+
			"also while ACL is off; sign as the initAuthenticationUser or with the inner credentials"), nil
	}
	var page protocol.AccountList
	for _, u := range c.sorted() {
		if u.Name <= call.Header.After || c.innerNamed(u.Name) != nil {
			continue
		}
		if u.Key == nil {
			return nil, protocol.Errorf(protocol.SystemError, "cannot decrypt the password of user %q; set it again or restore the encryption key", u.Name)
		}
		if page.More = len(page.Accounts) == exportPageUsers; page.More {
			break
		}
		page.Accounts = append(page.Accounts, u.Account())
	}
	if !page.More {
		page.Deleted = c.Users.Deleted()
	}
	body, err := json.Marshal(page)
	return &remoting.Reply{Body: body}, err
}

func (c *Control) whoAmI(_ context.Context, call remoting.Call[protocol.WhoAmIRequest]) (*remoting.Reply, error) {
	required := c.levelOf(call.Command)
	id := protocol.Identity{
		Authentication: required >= levelAuthenticate, Authorization: required == levelAuthorize, ForProxy: required > c.own,
		FileEnforced: c.file.Load() != nil, FileInvalid: c.broken.Load(),
	}
	if who, _ := c.identify(call.Conn, call.Command); id.Authentication {
		if id.Super = who.super(); who.user != nil {
			id.Username, id.Super = who.user.Name, who.user.Super
		}
		list := need{kind: acl.Cluster, name: c.cluster, actions: acl.Get | acl.List}
		id.OwnShareOnly = id.Authorization && !c.decide(who, list, c.source(call.Conn, call.Command)).allowed
		for i, kind := range []acl.Kind{acl.Topic, acl.Group} {
			creates := func(r acl.Rule) bool {
				return !r.Deny && r.Actions&acl.Create != 0 && (r.Resource.Kind == kind || r.Resource.Kind == acl.Any)
			}
			if id.Authorization && who.user != nil && !who.super() && !slices.ContainsFunc(who.user.Rules, creates) {
				id.CannotCreate = append(id.CannotCreate, []string{"Topic", "Group"}[i])
			}
		}
	}
	return remoting.JSONReply(id)
}

func (c *Control) checkAccess(_ context.Context, call remoting.Call[protocol.CheckAccessRequest]) (*remoting.Reply, error) {
	h, source := call.Header, c.source(call.Conn, call.Command)
	actions, badAction := acl.ParseActions(acl.Split(h.Action)...)
	resource, err := acl.ParseResource(h.Resource)
	if err = cmp.Or(badAction, err); err == nil && h.SourceIP != "" {
		source, err = netip.ParseAddr(h.SourceIP)
	}
	if err != nil {
		return nil, protocol.Errorf(protocol.InvalidParameter, "%.512v", err)
	}
	if resource.Prefix || actions == acl.All {
		return nil, protocol.Errorf(protocol.InvalidParameter, "check one action on one resource, not All or a pattern")
	}
	who, _ := c.identify(call.Conn, call.Command)
	if name, file := []byte(h.Username), c.file.Load(); len(name) > 0 {
		who = caller{user: c.user(name), whitelisted: file != nil && file.admits(name, source)}
	}
	n := need{kind: resource.Kind, name: []byte(resource.Name), actions: actions}.normalized()
	return remoting.JSONReply(c.explain(c.levelOf(call.Command), who, n, source))
}

func (c *Control) explain(required level, who caller, n need, source netip.Addr) protocol.AccessDecision {
	v, admitted := c.decide(who, n, source), false
	switch {
	case !who.known():
		v = verdict{reason: "the user does not exist"}
	case who.user != nil && who.user.Disabled:
		v = verdict{reason: "the user is disabled"}
	default:
		admitted = true
	}
	if !v.allowed && required < levelAuthorize && (admitted || required == levelOpen) {
		v = verdict{allowed: true, reason: "authorization is off; it would be denied otherwise: " + v.String()}
	}
	d := protocol.AccessDecision{Allowed: v.allowed, Reason: v.String()}
	if source.IsValid() {
		d.SourceIP = source.String()
	}
	if v.rule != nil {
		d.PolicyType, d.Rule = v.rule.Policy, new(v.rule.Entry())
	}
	return d
}

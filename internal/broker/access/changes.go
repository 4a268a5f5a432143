package access

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/broker/access/users"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/acl"
	"github.com/quorate/quorate/internal/security/audit"
)

// Routes are the requests about users and policies. A replica forwards changes, because `mqadmin -c` sends them to every broker.
// For the same reason, repeating a change succeeds.
func (c *Control) Routes() []remoting.Route {
	routes := []remoting.Route{
		remoting.Handle(remoting.Admin, c.createUser),
		remoting.Handle(remoting.Admin, c.updateUser),
		remoting.Handle(remoting.Admin, c.deleteUser),
		remoting.Handle(remoting.Admin, c.putRules),
		remoting.HandleCode(protocol.CodeAuthUpdateACL, remoting.Admin, c.putRules),
		remoting.Handle(remoting.Admin, c.deleteRules),
	}
	for i := range routes {
		routes[i] = routes[i].Unless(c.deps.Replica, c.Forward)
	}
	return append(routes,
		remoting.Handle(remoting.Admin, c.getUser),
		remoting.Handle(remoting.Admin, c.listUsers),
		remoting.Handle(remoting.Admin, c.getRules),
		remoting.Handle(remoting.Admin, c.listRules),
		remoting.Handle(remoting.Admin, c.export),
		remoting.Handle(remoting.Admin, c.snapshot),
		remoting.Handle(remoting.Query, c.whoAmI),
		remoting.Handle(remoting.Query, c.checkAccess),
	)
}

// apply runs edit on a user. Only a superuser may create, change or delete a superuser.
func apply[H any](ctx context.Context, c *Control, call remoting.Call[H], name string, edit users.Edit) (*remoting.Reply, error) {
	if err := acl.CheckName(name); err != nil {
		return nil, protocol.Errorf(protocol.InvalidParameter, "username: %v", err)
	}
	if c.innerNamed(name) != nil {
		return nil, protocol.Errorf(protocol.NoPermission, "user %q exists in innerClientAuthenticationCredentials; change it in the brokers' configuration", name)
	}
	who, _ := c.identify(call.Conn, call.Command)
	limited := c.levelOf(call.Command) > levelOpen && !who.super()
	forbidden := protocol.Errorf(protocol.NoPermission, "only a superuser may create, change or delete a superuser")
	var before, after *protocol.Account
	claim, err := c.Users.Change(ctx, name, func(old *acl.User) (*protocol.Account, error) {
		if limited && old != nil && old.Super {
			return nil, forbidden
		}
		account, err := edit(old)
		if limited && account != nil && strings.EqualFold(strings.TrimSpace(account.User.UserType), acl.Super) {
			return nil, forbidden
		}
		if file := c.file.Load(); file != nil && file.accounts[name].User != nil && err == nil &&
			(account == nil || strings.EqualFold(account.User.UserStatus, acl.Disable)) {
			return nil, protocol.Errorf(protocol.NoPermission, "user %q comes from plain_acl.yml (aclEnable=true); revoke it in that file", name)
		}
		if err != nil {
			return nil, err
		}
		if before, after = nil, account; old != nil {
			before = new(old.Account())
		}
		return account, c.checkLockout(old, account)
	})
	if password := "(hidden)"; err == nil {
		if before != nil && after != nil && before.User.Password != after.User.Password {
			password = "(changed)"
		}
		audit.Changed(call.Caller(), "User:"+name, auditedUser(before, "(hidden)"), auditedUser(after, password))
	}
	return &remoting.Reply{Claim: claim}, err
}

// userOf drops the JSON parser's error, which may quote the password.
func userOf[H any](call remoting.Call[H]) (user protocol.UserInfo, err error) {
	if fastjson.UnmarshalWithin(call.Body, &user, call.Keep) != nil {
		return user, protocol.Errorf(protocol.InvalidParameter, "the body must be a JSON object with password, userType and userStatus")
	}
	return user, nil
}

func nameOf(subject string) (string, error) {
	kind, name, _ := strings.Cut(subject, ":")
	if !strings.EqualFold(kind, "User") || name == "" {
		return "", protocol.Errorf(protocol.InvalidParameter, "invalid subject %.300q; use User:NAME", subject)
	}
	return name, nil
}

func unknownUser(name string) error {
	return protocol.Errorf(protocol.NoPermission, "user %.300q does not exist; create it first", name)
}

// modify makes an edit that needs an existing user.
func modify(name string, change func(old *acl.User, account *protocol.Account)) users.Edit {
	return func(old *acl.User) (*protocol.Account, error) {
		if old == nil {
			return nil, unknownUser(name)
		}
		account := old.Account()
		change(old, &account)
		return &account, nil
	}
}

func (c *Control) createUser(ctx context.Context, call remoting.Call[protocol.CreateUserRequest]) (*remoting.Reply, error) {
	given, err := userOf(call)
	if err != nil {
		return nil, err
	}
	given.Username = call.Header.Username
	user, err := acl.NewUser(protocol.Account{User: given})
	if err != nil {
		return nil, protocol.Errorf(protocol.InvalidParameter, "%v", err)
	}
	if given.Password == "" {
		return nil, protocol.Errorf(protocol.InvalidParameter, "a new user needs a password. For copyUser, sign as a superuser of the source broker, "+
			"such as its initAuthenticationUser: a broker hides passwords from other callers, also while ACL is off")
	}
	return apply(ctx, c, call, user.Name, func(old *acl.User) (*protocol.Account, error) {
		if old != nil && old.Account().User != user.Account().User {
			return nil, protocol.Errorf(protocol.NoPermission, "user %q exists with other settings; update it instead", user.Name)
		}
		return new(cmp.Or(old, user).Account()), nil
	})
}

func (c *Control) updateUser(ctx context.Context, call remoting.Call[protocol.UpdateUserRequest]) (*remoting.Reply, error) {
	given, err := userOf(call)
	if err != nil {
		return nil, err
	}
	return apply(ctx, c, call, call.Header.Username, modify(call.Header.Username, func(_ *acl.User, account *protocol.Account) {
		u := &account.User
		u.Password, u.UserType, u.UserStatus = cmp.Or(given.Password, u.Password), cmp.Or(given.UserType, u.UserType), cmp.Or(given.UserStatus, u.UserStatus)
	}))
}

func (c *Control) deleteUser(ctx context.Context, call remoting.Call[protocol.DeleteUserRequest]) (*remoting.Reply, error) {
	return apply(ctx, c, call, call.Header.Username, func(*acl.User) (deleted *protocol.Account, _ error) { return deleted, nil })
}

// putRules replaces the rules that have the policy type and resource of a given one.
func (c *Control) putRules(ctx context.Context, call remoting.Call[protocol.CreateACLRequest]) (*remoting.Reply, error) {
	var given protocol.ACLInfo
	if err := call.JSON("policies", protocol.InvalidParameter, &given); err != nil {
		return nil, err
	}
	name, err := nameOf(cmp.Or(given.Subject, call.Header.Subject))
	if err != nil {
		return nil, err
	}
	rules, err := acl.ParsePolicies(given.Policies)
	if err != nil {
		return nil, protocol.Errorf(protocol.InvalidParameter, "%v", err)
	}
	if len(rules) == 0 {
		return nil, protocol.Errorf(protocol.InvalidParameter, "the policies have no entry")
	}
	if err := checkDenials(rules, c.Users.All()[name]); err != nil {
		return nil, protocol.Errorf(protocol.InvalidParameter, "%v", err)
	}
	reply, err := apply(ctx, c, call, name, modify(name, func(old *acl.User, account *protocol.Account) {
		account.Policies = acl.Policies(append(acl.Without(old.Rules, rules...), rules...))
	}))
	if err == nil {
		c.warnOfIneffective(name, rules)
	}
	return reply, err
}

// checkDenials refuses a Deny rule that denies nothing, because its author would trust it. An Allow rule without effect is harmless,
// and may be a copy from another broker. So may a rule that the user already has.
func checkDenials(rules []acl.Rule, user *acl.User) error {
	var denials []acl.Rule
	if user != nil {
		denials = slices.DeleteFunc(slices.Clone(user.Rules), func(r acl.Rule) bool { return !r.Deny })
	}
	for _, rule := range acl.Without(rules, denials...) {
		if err := rule.Check(); err != nil && rule.Deny {
			return err
		}
	}
	return nil
}

// warnOfIneffective logs the rules that match no request, because mqadmin reports only their success.
func (c *Control) warnOfIneffective(user string, rules []acl.Rule) {
	logged := 0
	for _, rule := range rules {
		if advice := rule.Resource.Advice(); advice != "" && logged < auditedItemsMax {
			logged++
			c.deps.Logger.Warn("an access rule has no effect", "user", user, "resource", rule.Resource.String(), "reason", advice)
		}
	}
}

// deleteRules deletes all rules of a user if no resource is given.
func (c *Control) deleteRules(ctx context.Context, call remoting.Call[protocol.DeleteACLRequest]) (*remoting.Reply, error) {
	h := call.Header
	name, err := nameOf(h.Subject)
	if err != nil {
		return nil, err
	}
	var rule acl.Rule
	if rule.Policy, err = acl.Choose("policyType", h.PolicyType, acl.Custom, acl.Custom, acl.Default); err == nil && h.Resource != "" {
		rule.Resource, err = acl.ParseResource(h.Resource)
	}
	if err != nil {
		return nil, protocol.Errorf(protocol.InvalidParameter, "%v", err)
	}
	return apply(ctx, c, call, name, modify(name, func(old *acl.User, account *protocol.Account) {
		if account.Policies = nil; h.Resource != "" {
			account.Policies = acl.Policies(acl.Without(old.Rules, rule))
		}
	}))
}

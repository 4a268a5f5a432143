package resources

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/admin/metachange"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/security/acl"
)

// passwordFileBytesMax leaves room for a password in UTF-16.
const passwordFileBytesMax = 4096

// errNoUsers is the failure of RocketMQ's requests for users while it has no store for them, which is its default.
var errNoUsers = errors.New("the broker cannot list users")

type user struct {
	name, kind, status        string
	rules                     []acl.Rule
	passwordFile, passwordEnv string
	// password is nil if the entry names none. It is a function, so that no formatter prints it.
	password func() string
	// passwordHidden means that the broker does not show the stored password to the caller.
	passwordHidden bool
}

func (u user) account() protocol.Account {
	a := protocol.Account{User: protocol.UserInfo{Username: u.name, UserType: u.kind, UserStatus: u.status}, Policies: acl.Policies(u.rules)}
	if u.password != nil {
		a.User.Password = u.password()
	}
	return a
}

func (u *user) setPassword(password string) error {
	u.password = func() string { return password }
	return nil
}

func userKind() kind[user] {
	reference := func(name, help string, field func(*user) *string) key[user] {
		return key[user]{name: name, help: help, schema: object{"type": "string"}, set: func(u *user, text string) error {
			*field(u) = text
			return nil
		}}
	}
	return kind[user]{
		section: "users", ofCluster: true, noun: "user", help: "Users with all their rules, as in quorate acl", nameKey: "name", nameSchema: object{"type": "string"},
		keys: []key[user]{
			choiceKey("type", "Super has all rights", func(u *user) *string { return &u.kind }, acl.Normal, acl.Super),
			choiceKey("status", "A disabled user cannot connect", func(u *user) *string { return &u.status }, acl.Enable, acl.Disable),
			reference("password-file", "File with the password, relative to this file", func(u *user) *string { return &u.passwordFile }),
			reference("password-env", "Environment variable with the password", func(u *user) *string { return &u.passwordEnv }),
			{
				name: "password", get: func(u user) string { return u.account().User.Password }, set: (*user).setPassword,
				applies: func(u user) bool { return !u.passwordHidden },
			},
			rulesKey(),
		},
		fresh: func(name string) (user, error) {
			return user{name: name, kind: acl.Normal, status: acl.Enable}, acl.CheckName(name)
		},
		finish: loadPassword, read: readUsers, review: reviewUser, put: putUsers,
	}
}

func loadPassword(u *user, from source) error {
	var password string
	switch {
	case u.passwordFile != "" && u.passwordEnv != "":
		return errors.New("give password-file or password-env, not both")
	case u.passwordFile != "":
		path := u.passwordFile
		if !filepath.IsAbs(path) {
			path = filepath.Join(from.dir, path)
		}
		content, err := from.readFile(path, passwordFileBytesMax)
		if err == nil {
			password, err = decode(content)
		}
		if err != nil {
			return fmt.Errorf("password-file: %w", err)
		}
	case u.passwordEnv != "":
		if password = os.Getenv(u.passwordEnv); password == "" {
			return fmt.Errorf("password-env: the environment variable %.64q is not set", u.passwordEnv)
		}
	default:
		return nil
	}
	if password = strings.TrimSpace(password); password == "" || strings.ContainsAny(password, "\r\n\uFFFD") || len(password) > acl.PasswordBytesMax {
		return fmt.Errorf("the password must be one line of UTF-8, with 1 to %d bytes", acl.PasswordBytesMax)
	}
	return u.setPassword(password)
}

// readUsers does without the passwords if the caller may not read them. That needs a superuser, also while access control is off.
func readUsers(ctx context.Context, s *survey, m master) (map[string]user, error) {
	accounts, err := s.Admin.Accounts(ctx, m.addr)
	hidden := admin.Is(err, protocol.NoPermission)
	if hidden {
		accounts, err = accountsWithoutPasswords(ctx, s.Admin, m.addr)
	}
	if admin.Is(err, protocol.SystemError) {
		if _, foreign := s.Admin.WhoAmI(ctx, m.addr); admin.Is(foreign, protocol.RequestCodeNotSupported) {
			return nil, fmt.Errorf("%w; RocketMQ needs authenticationMetadataProvider and authorizationMetadataProvider for that: %w", errNoUsers, err)
		}
	}
	users := map[string]user{}
	for name, a := range accounts {
		rules, bad := acl.ParsePolicies(a.Policies)
		if bad != nil {
			return nil, fmt.Errorf("user %q: %w", name, bad)
		}
		users[name] = user{
			name: name, kind: cmp.Or(a.User.UserType, acl.Normal), status: cmp.Or(a.User.UserStatus, acl.Enable), rules: rules,
			password: func() string { return a.User.Password }, passwordHidden: hidden,
		}
	}
	return users, err
}

func accountsWithoutPasswords(ctx context.Context, a *admin.Client, addr string) (map[string]protocol.Account, error) {
	users, err := a.Users(ctx, addr, "")
	if err != nil {
		return nil, err
	}
	rules, err := a.Rules(ctx, addr, "", "")
	return acl.Accounts(users, rules), err
}

func reviewUser(ctx context.Context, p *Plan, e entry[user], changes []metachange.Change[user]) error {
	for _, c := range changes {
		if p.once("identity " + c.Addr) {
			p.noteIdentity(ctx, c.Addr)
		}
		if c.Before.name != "" {
			if e.name == p.callers[c.Addr] {
				return invalid(errors.New("this command runs as that user, and could lock itself out; run it as another superuser"))
			}
			p.addRisks("user "+e.name, userRisks(c.Before, c.After)...)
			continue
		}
		if c.After.password == nil {
			return invalid(fmt.Errorf("it does not exist at %s, so it needs a password; add password-file or password-env", c.Addr))
		}
		if _, err := p.Admin.User(ctx, c.Addr, e.name); err == nil {
			return invalid(errors.New("the brokers' configuration defines that user; remove the entry"))
		} else if !errors.Is(err, admin.ErrNotFound) {
			return err
		}
	}
	for _, r := range e.value.rules {
		if advice := r.Resource.Advice(); advice != "" {
			p.Notes = append(p.Notes, fmt.Sprintf("user %s: the rule for %s has no effect: %s", e.name, r.Resource, advice))
		}
	}
	return nil
}

// noteIdentity records whom a broker takes the caller for, and notes if it does not enforce the stored users.
func (p *Plan) noteIdentity(ctx context.Context, addr string) {
	identity, err := p.Admin.WhoAmI(ctx, addr)
	if err != nil { // RocketMQ
		return
	}
	p.callers[addr] = identity.Username
	if identity.FileEnforced || !identity.Authorization {
		p.Notes = append(p.Notes, fmt.Sprintf("the broker at %s does not enforce the stored rules; that needs authenticationEnabled and authorizationEnabled, "+
			"without aclEnable", addr))
	}
}

func userRisks(before, after user) (risks []string) {
	if before.kind == acl.Super && after.kind != acl.Super {
		risks = append(risks, "it is no longer a superuser")
	}
	if before.status == acl.Enable && after.status != acl.Enable {
		risks = append(risks, "its clients are refused")
	}
	if before.status != acl.Enable && after.status == acl.Enable {
		risks = append(risks, "it is disabled, and its clients are accepted again")
	}
	if before.password() != after.password() {
		risks = append(risks, "clients with the present password are refused")
	}
	return slices.Concat(risks, revocations(before.rules, after.rules), liftedDenials(before.rules, after.rules))
}

// putUsers also changes the replicas of a RocketMQ master, which have their own users.
// It changes the superusers first, because a broker refuses to lose its last one.
func putUsers(ctx context.Context, p *Plan, m master, changes []metachange.Change[user]) error {
	var superusers, others []metachange.Change[user]
	for _, c := range changes {
		if c.After.kind == acl.Super && c.After.status == acl.Enable {
			superusers = append(superusers, c)
		} else {
			others = append(others, c)
		}
	}
	changes = slices.Concat(superusers, others)
	return p.Admin.EachUserStoreOf(ctx, m.name, func(addr string) (err error) {
		stored := map[string]protocol.Account{}
		for _, c := range changes {
			stored[c.After.name] = c.Before.account()
		}
		if addr != m.addr {
			if stored, err = p.Admin.Accounts(ctx, addr); err != nil {
				return fmt.Errorf("users: %w", err)
			}
		}
		for _, c := range changes {
			if err := p.Admin.ReplaceAccount(ctx, addr, stored[c.After.name], c.After.account()); err != nil {
				return fmt.Errorf("user %q: %w", c.After.name, err)
			}
		}
		return nil
	})
}

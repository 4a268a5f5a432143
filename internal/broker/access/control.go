// Package access is the broker's one gate: it authenticates each request and checks it against the rights that routes.go
// declares for its code. It also serves the requests that manage users and policies.
//
// Below it, users replicates the users and their policies through the CommitLog, and quota limits the rates of topics, consumer groups
// and users, and what topics store.
//
// A goroutine reloads the ACL file on a timer.
package access

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/hostlist"
	"github.com/quorate/quorate/internal/broker/access/users"
	"github.com/quorate/quorate/internal/broker/backup/archive"
	"github.com/quorate/quorate/internal/broker/core/replicagroup"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/acl"
	"github.com/quorate/quorate/internal/security/audit"
	"github.com/quorate/quorate/internal/security/clusterauth"
	"github.com/quorate/quorate/internal/security/plain"
	"github.com/quorate/quorate/internal/security/signature"
)

// refreshDelay bounds the rate of the polls that unauthenticated role notifications cause.
const refreshDelay = 10 * time.Millisecond

// Deps are the parts of a broker that access control uses.
type Deps struct {
	Users   users.Deps // without Keys, Seeds and Enforced
	Records *archive.Store
	Cluster string
	Members *clusterauth.Credentials // may be nil
	// Replicated says that this broker can be a replica, and must then authenticate to its master.
	Replicated bool
	Replica    func() bool
	Master     func() string // its address, or ""
	// RefreshRole polls the Controllers; nil without them.
	RefreshRole func()
	Client      *remoting.Client
	Audit       *audit.Log
	Logger      *slog.Logger
}

// Control is safe for concurrent use.
type Control struct {
	parsed
	// Users holds the accounts of ACL 2.0.
	Users *users.Table
	// Copier keeps a replica's Users like the master's.
	Copier *replicagroup.Copier

	cfg     Config
	own     level          // what cfg requires of every request
	proxied atomic.Bool    // a proxy has required more than own
	hosts   *hostlist.List // served without credentials while own is levelOpen
	deps    Deps
	cluster []byte
	file    atomic.Pointer[fileRules] // nil unless plain_acl.yml is enforced
	broken  atomic.Bool               // the file on disk is not the one in force
	// refreshing is set while a call of RefreshRole is scheduled.
	refreshing atomic.Bool
	checks     sync.Pool

	localSecret string
	localKey    *signature.Key

	unauthenticatedTotal, unauthorizedTotal atomic.Int64
}

// Open loads the users. cfg must be valid.
func Open(cfg Config, deps Deps) (c *Control, err error) {
	c = &Control{cfg: cfg, own: cfg.level(), deps: deps, cluster: []byte(deps.Cluster), checks: sync.Pool{New: func() any { return new(check) }}}
	c.Copier, c.localSecret = c.newCopier(), rand.Text()
	c.localKey = signature.NewKey(c.localSecret)
	if c.hosts, err = hostlist.Parse(hostlist.AnonymousKey, cfg.AnonymousFrom); err != nil {
		return nil, err
	}
	if c.parsed, err = cfg.parse(); err != nil {
		deps.Logger.Warn("an access control setting is invalid and ignored", "error", err)
	}
	if cfg.Authentication && deps.Replicated && len(c.inner) == 0 && (!deps.Members.Connects() || deps.Members.Keys(keyPurpose) == nil) {
		return nil, errors.New("authenticationEnabled=true in a replica group needs the same clusterKeyFile or " +
			"innerClientAuthenticationCredentials on every broker, to replicate users and metadata")
	}
	keys, err := c.encryptionKeys()
	if err != nil {
		return nil, err
	}
	if deps.Users.Keys = keys(); deps.Members != nil {
		deps.Users.Reloaded = keys
	}
	switch {
	case cfg.Authentication:
		deps.Users.Seeds, err = c.seeds()
	case cfg.Plain:
		err = c.loadFile()
	default: // a proxy may require these users
		var invalid error
		if deps.Users.Seeds, invalid = c.seeds(); invalid != nil {
			deps.Logger.Warn("the configured users are not created", "error", invalid)
		}
	}
	if err != nil {
		return nil, err
	}
	deps.Users.Enforced = cfg.Authentication || len(deps.Users.Seeds) > 0
	if c.Users, err = users.Open(deps.Users); err != nil {
		return nil, fmt.Errorf("load users: %w", err)
	}
	if cfg.Authentication && cfg.Plain {
		deps.Logger.Warn("aclEnable has no effect beside authenticationEnabled; import plain_acl.yml with migrateAuthFromV1Enabled or `quorate acl import`")
	}
	if cfg.Authentication && !cfg.Authorization && !cfg.Plain {
		deps.Logger.Warn("rules are not enforced, so any user can read and delete topics; set authorizationEnabled=true")
	}
	if cfg.Authentication && len(c.Users.All())+len(c.inner) == 0 && deps.Members == nil {
		deps.Logger.Warn("no user exists, so every request is denied; set initAuthenticationUser")
	}
	return c, nil
}

// Enabled reports whether any requests need credentials: all of them, or those that a proxy has forwarded.
func (c *Control) Enabled() bool { return c.cfg.Enabled() || c.proxied.Load() }

// Stats returns the denied requests by step, and whether plain_acl.yml has an edit that could not be loaded.
func (c *Control) Stats() (unauthenticated, unauthorized int64, brokenFile bool) {
	return c.unauthenticatedTotal.Load(), c.unauthorizedTotal.Load(), c.broken.Load()
}

const keyPurpose = "acl users"

// encryptionKeys prefers the cluster key once every broker has it.
func (c *Control) encryptionKeys() (func() [][]byte, error) {
	keys, err := innerKeys(c.inner)
	if err != nil {
		return nil, err
	}
	return func() [][]byte {
		if c.deps.Members.Connects() {
			return slices.Concat(c.deps.Members.Keys(keyPurpose), keys)
		}
		return slices.Concat(keys, c.deps.Members.Keys(keyPurpose))
	}, nil
}

// seeds returns the users that the configuration creates.
func (c *Control) seeds() (map[string]*acl.User, error) {
	seeds := map[string]*acl.User{}
	if c.cfg.MigratePlain {
		sources, err := c.cfg.readPlain()
		if errors.Is(err, fs.ErrNotExist) { // the file may be removed after the import
			c.deps.Logger.Warn("migrateAuthFromV1Enabled found nothing to import", "error", err)
			err = nil
		}
		file, invalid := plain.Parse(sources...)
		if err = errors.Join(err, invalid); err != nil {
			return nil, fmt.Errorf("migrateAuthFromV1Enabled: %w", err)
		}
		_, warnings := file.Convert()
		c.warnAboutFile(warnings)
		for _, a := range file.Accounts {
			seeds[a.User.Name] = a.User
		}
	}
	if c.initial != nil {
		seeds[c.initial.Name] = c.initial
	}
	for _, u := range c.inner {
		delete(seeds, u.Name)
	}
	return seeds, nil
}

// user returns the account in force, or nil.
func (c *Control) user(name []byte) *acl.User {
	if u := c.innerNamed(string(name)); u != nil {
		return u
	}
	if file := c.file.Load(); file != nil {
		return file.accounts[string(name)].User
	}
	return c.Users.Lookup(name)
}

package access

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/base/hostlist"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/acl"
	"github.com/quorate/quorate/internal/security/plain"
)

// Config has RocketMQ's access control keys and five of Quorate's. See docs/security.md.
type Config struct {
	Authentication          bool   `conf:"authenticationEnabled"`
	Authorization           bool   `conf:"authorizationEnabled"`
	AuthenticationWhitelist string `conf:"authenticationWhitelist"`
	AuthorizationWhitelist  string `conf:"authorizationWhitelist"`
	InitUser                string `conf:"initAuthenticationUser,secret"`
	InnerCredentials        string `conf:"innerClientAuthenticationCredentials,secret"`
	MigratePlain            bool   `conf:"migrateAuthFromV1Enabled"`
	Plain                   bool   `conf:"aclEnable,important"`
	Home                    string `conf:"rocketmqHome"`

	PlainFile            string `conf:"aclPlainFile"`
	AlternateCredentials string `conf:"aclAlternateInnerCredentials,secret"`
	TrustedProxies       string `conf:"aclTrustedProxies"`
	AnonymousFrom        string `conf:"allowAnonymousFrom"`

	CreationNeedsPermission bool `conf:"autoCreateTopicNeedsPermission"`
}

// parsed is the meaning of a Config's texts. A field is empty if its text is invalid.
type parsed struct {
	initial         *acl.User
	inner           []*acl.User // the one that signs first
	proxies         hostlist.Networks
	unauthenticated []protocol.RequestCode
	unauthorized    []protocol.RequestCode
}

// Enabled reports whether requests need credentials.
func (c Config) Enabled() bool { return c.Authentication || c.Plain }

// Validate accepts anything while access control is off, because earlier releases ignored these keys.
func (c Config) Validate() error {
	switch {
	case c.Authorization && !c.Authentication:
		return errors.New("authorizationEnabled=true needs authenticationEnabled=true; otherwise a client could claim any user name")
	case c.Plain && c.Authentication && !c.Authorization:
		return errors.New("authenticationEnabled=true replaces aclEnable=true, so no permission would be checked; set authorizationEnabled=true, or remove one of the two keys")
	case !c.Enabled():
		return nil
	}
	_, err := c.parse()
	return err
}

// CheckFile reads the plain_acl.yml that would be enforced.
func (c Config) CheckFile() error {
	if !c.Plain || c.Authentication {
		return nil
	}
	sources, err := c.readPlain()
	if err == nil {
		_, err = plain.Parse(sources...)
	}
	if err != nil {
		return fmt.Errorf("aclEnable=true: %w", err)
	}
	return nil
}

// Credentials returns what signs the broker's own requests, or nil.
func (c Config) Credentials() *remoting.Credentials {
	p, _ := c.parse() // Validate and Open report it
	if len(p.inner) == 0 {
		return nil
	}
	return remoting.NewCredentials(p.inner[0].Name, p.inner[0].Account().User.Password)
}

func (c Config) parse() (p parsed, err error) {
	var errs [6]error
	var inner, alternate *acl.User
	p.initial, errs[0] = acl.ParseInitUser(c.InitUser)
	inner, errs[1] = acl.ParseInner("innerClientAuthenticationCredentials", c.InnerCredentials)
	alternate, errs[2] = acl.ParseInner("aclAlternateInnerCredentials", c.AlternateCredentials)
	p.inner = slices.DeleteFunc([]*acl.User{inner, alternate}, func(u *acl.User) bool { return u == nil })
	p.unauthenticated, errs[3] = parseCodes("authenticationWhitelist", c.AuthenticationWhitelist)
	p.unauthorized, errs[4] = parseCodes("authorizationWhitelist", c.AuthorizationWhitelist)
	if p.proxies, err = hostlist.ParseNetworks(acl.Split(c.TrustedProxies)); err != nil {
		errs[5] = fmt.Errorf("aclTrustedProxies: %w", err)
	}
	if p.initial != nil && p.innerNamed(p.initial.Name) != nil &&
		!slices.ContainsFunc(p.inner, func(u *acl.User) bool { return u.Account().User == p.initial.Account().User }) {
		errs[0] = errors.New("initAuthenticationUser and innerClientAuthenticationCredentials give one user two passwords; use two names")
	}
	return p, errors.Join(errs[:]...)
}

func (p *parsed) innerNamed(name string) *acl.User {
	for _, u := range p.inner {
		if u.Name == name {
			return u
		}
	}
	return nil
}

// parseCodes skips the names of gRPC messages, which a RocketMQ broker's file may share with its proxy.
func parseCodes(key, text string) (codes []protocol.RequestCode, err error) {
	for _, item := range acl.Split(text) {
		if code, err := strconv.ParseInt(item, 10, 32); err == nil {
			codes = append(codes, protocol.RequestCode(code))
		} else if !strings.HasPrefix(item, "apache.rocketmq.") {
			return nil, fmt.Errorf("%s: %.64q is not a numeric request code", key, item)
		}
	}
	return codes, nil
}

// readPlain reads aclPlainFile, or else the places where RocketMQ looks.
func (c Config) readPlain() ([]plain.Source, error) {
	if c.PlainFile != "" {
		return plain.Read(c.PlainFile)
	}
	home := cmp.Or(c.Home, os.Getenv("ROCKETMQ_HOME"))
	if home == "" {
		return nil, fmt.Errorf("plain_acl.yml: %w; set aclPlainFile or ROCKETMQ_HOME", fs.ErrNotExist)
	}
	file := filepath.Join(home, "conf", "plain_acl.yml")
	paths := slices.DeleteFunc([]string{filepath.Join(home, "conf", "acl"), file}, func(path string) bool {
		_, err := os.Stat(path)
		return errors.Is(err, fs.ErrNotExist)
	})
	if len(paths) == 0 {
		return nil, fmt.Errorf("%s: %w; create it or set aclPlainFile", file, fs.ErrNotExist)
	}
	return plain.Read(paths...)
}

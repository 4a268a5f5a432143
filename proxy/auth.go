package proxy

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/acl"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/proxy/internal/forward"
)

// AuthConfig configures how callers are passed on. A proxy holds no users: brokers check each client's own signature.
type AuthConfig struct {
	// Authentication, Authorization and Plain make brokers that do not enforce them refuse this proxy's clients.
	Authentication   bool   `conf:"authenticationEnabled"`
	Authorization    bool   `conf:"authorizationEnabled"`
	Plain            bool   `conf:"aclEnable"`
	InnerCredentials string `conf:"innerClientAuthenticationCredentials,secret"`
	TrustedProxies   string `conf:"aclTrustedProxies"`
}

func (c AuthConfig) parse() (callers forward.Callers, err error) {
	if c.Authorization || c.Plain {
		callers.Require = protocol.DeniedAuthorization
	} else if c.Authentication {
		callers.Require = protocol.DeniedAuthentication
	}
	if callers.Balancers, err = acl.ParseNetworks(acl.Split(c.TrustedProxies)); err != nil {
		err = fmt.Errorf("aclTrustedProxies: %w", err)
	}
	inner, invalid := acl.ParseInner("innerClientAuthenticationCredentials", c.InnerCredentials)
	callers.Inner = inner
	return callers, errors.Join(err, invalid)
}

func (c AuthConfig) validate() error {
	_, err := c.parse()
	return err
}

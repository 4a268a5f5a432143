package cluster

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/protocol"
)

// ErrCredentials means that a user is unknown or disabled, or that the password is wrong.
var ErrCredentials = errors.New("wrong user name or password")

// Authenticators returns the addresses of the brokers that check credentials. anonymous must not sign its requests. The error is
// nil only if one was found, or if all brokers responded.
func Authenticators(ctx context.Context, anonymous *admin.Client) (addrs []string, _ error) {
	info, err := anonymous.Cluster(ctx) //nolint:forbidigo // only a running broker can check credentials
	if err != nil || len(info.All()) == 0 {
		return nil, cmp.Or(err, errors.New("no broker is registered"))
	}
	var failures Partial
	probe := func(b broker) (bool, error) {
		identity, err := anonymous.WhoAmI(ctx, b.addr)
		return identity.Authentication || admin.Is(err, protocol.NoPermission), except(err, protocol.NoPermission, protocol.RequestCodeNotSupported)
	}
	for b, authenticates := range gather(&failures, readers(info.All()), probe) {
		if authenticates {
			addrs = append(addrs, b.addr)
		}
	}
	if len(addrs) == 0 {
		return nil, failures.first
	}
	return addrs, nil
}

// Authenticate checks that at least one of the brokers accepts signed as user. super is true if all that respond say so.
func Authenticate(ctx context.Context, anonymous, signed *admin.Client, addrs []string, user string) (super bool, _ error) {
	identify := func(addr string) (protocol.Identity, error) {
		identity, err := signed.WhoAmI(ctx, addr)
		if admin.Is(err, protocol.RequestCodeNotSupported) {
			// RocketMQ authenticates before it looks at the request code. That proves the password only while it refuses others.
			if _, err = anonymous.WhoAmI(ctx, addr); admin.Is(err, protocol.NoPermission) {
				info, unreadable := signed.User(ctx, addr, user)
				identity = protocol.Identity{Username: user, Super: unreadable == nil && strings.EqualFold(info.UserType, "Super")}
			}
		}
		return identity, except(err, protocol.NoPermission, protocol.RequestCodeNotSupported)
	}
	var failures Partial
	accepted, responded, super := false, false, true
	for _, identity := range gather(&failures, addrs, identify) {
		verified := user != "" && identity.Username == user
		accepted, responded, super = accepted || verified, true, super && verified && identity.Super
	}
	switch {
	case !responded:
		return false, cmp.Or(failures.first, errors.New("no reachable broker has authenticationEnabled=true, so the password cannot be checked"))
	case !accepted:
		return false, ErrCredentials
	}
	return super, nil
}

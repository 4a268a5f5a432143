package access

import (
	"bytes"
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// needsKept bounds the memory of a pooled check.
const needsKept = 64

// check is the state of one request in the gate. It borrows the request's bytes until it is detached.
type check struct {
	*Control
	x       *remoting.Exchange
	level   level
	who     caller
	needs   []need
	invalid error // the needs could not be determined
}

// Gate is the remoting.Gate of the broker's ports.
func (c *Control) Gate(x *remoting.Exchange) *remoting.Reply {
	required := c.levelOf(&x.Command)
	if err := c.checkHosts(x, required); err != nil {
		return c.denyHost(x, err)
	}
	if x.Diverted() { // the master decides
		c.vouch(x)
		return nil
	}
	if required == levelOpen && !c.deps.Members.Required() {
		return nil
	}
	k := c.checks.Get().(*check)
	k.Control, k.x, k.level = c, x, required
	refusal := k.run(declared[k.code()])
	if cap(k.needs) <= needsKept {
		clear(k.needs)
		*k = check{needs: k.needs[:0]}
		c.checks.Put(k)
	}
	return refusal
}

func (k *check) code() protocol.RequestCode { return protocol.RequestCode(k.x.Command.Code) }

func (k *check) field(key string) []byte {
	value, _ := k.x.Command.Ext.Lookup(key)
	return value
}

func (k *check) run(d declaration) *remoting.Reply {
	if d.class == classInternal && k.deps.Members.Required() && (!k.x.Conn.Member() || forwarded(&k.x.Command)) {
		return k.deny(protocol.DeniedAuthentication, "", "only cluster members may send this request; configure clusterKeyFile")
	}
	if k.level >= levelAuthenticate {
		if refusal := k.authenticate(d); refusal != nil {
			return refusal
		}
		if refusal := k.authorize(d); refusal != nil {
			return refusal
		}
		if d.polls && k.who.known() {
			k.x.Recheck(k.recheck())
		}
	}
	if d.audited {
		k.auditChange(d)
	}
	return nil
}

func (k *check) authenticate(d declaration) *remoting.Reply {
	const unsigned = "the request is not signed; configure the client with an access key and a secret key"
	var failure string
	k.who, failure = k.identify(k.x.Conn, &k.x.Command)
	switch {
	case k.who.known(), k.own >= levelAuthenticate && slices.Contains(k.unauthenticated, k.code()):
		return nil
	case len(k.field(protocol.FieldAccessKey)) > 0 && k.own == levelOpen && len(k.Users.All()) == 0:
		return k.deny(protocol.DeniedAuthentication, failure, "the proxy requires credentials, but the broker stores no users; "+
			"create them with `quorate acl user create`, or import plain_acl.yml with `quorate acl import`")
	case len(k.field(protocol.FieldAccessKey)) > 0:
		return k.deny(protocol.DeniedAuthentication, failure, "check signature failed: the user is unknown or disabled, or the secret key is wrong")
	case d.quiet:
		if k.code() == protocol.CodeNotifyBrokerRoleChanged {
			k.refreshRole()
		}
		return remoting.Denied(protocol.DeniedAuthentication, unsigned)
	}
	return k.deny(protocol.DeniedAuthentication, failure, unsigned)
}

func (k *check) authorize(d declaration) *remoting.Reply {
	switch {
	case d.class == classUndeclared:
		return k.deny(protocol.DeniedAuthorization, "", "the request has no access declaration")
	case k.who.bearer && d.class != classMessaging:
		return k.deny(protocol.DeniedAuthorization, "", "a gRPC signature is not valid for administration")
	case k.own == k.level && slices.Contains(k.unauthorized, k.code()):
		return nil
	case d.class >= classSuper && !k.who.super() && (k.who.known() || k.level == levelAuthorize):
		return k.deny(protocol.DeniedAuthorization, "", "only a superuser may send this request")
	case k.level < levelAuthorize:
		return nil
	}
	for _, collect := range d.needs {
		collect(k)
	}
	if k.invalid != nil {
		return replyOf(k.invalid)
	}
	if d.shared && k.admitToShare() {
		return nil
	}
	if d.record != nil && !k.who.super() {
		k.x.Precheck(k.detach().recordCheck(d.record))
	}
	if d.registers {
		k.x.SetCaller(k.hold())
	}
	return k.judge(k.address())
}

// address skips the verification of the caller's address if no rule depends on it.
func (k *check) address() netip.Addr {
	if k.who.user == nil || !k.who.user.Index.BySource {
		return netip.Addr{}
	}
	return k.source(k.x.Conn, &k.x.Command)
}

func (k *check) judge(source netip.Addr) *remoting.Reply {
	for _, n := range k.needs {
		v := k.decide(k.who, n, source)
		if v.allowed {
			continue
		}
		remark := fmt.Sprintf("%s has no permission to access %.300s for %s: %s", k.who, n.resource(), strings.Join((n.actions|n.fallback).Names(), " or "), v)
		if source.IsValid() {
			remark += " (client address " + source.String() + ")"
		} else if k.who.user != nil && k.who.user.Index.BySource {
			remark += " (the client's address comes from an untrusted proxy; see aclTrustedProxies)"
		}
		if k.isOptionalRead(n) {
			return remoting.Denied(protocol.DeniedAuthorization, "%s", remark)
		}
		return k.deny(protocol.DeniedAuthorization, "", remark)
	}
	return nil
}

// detach returns a copy that outlives the gate.
func (k *check) detach() *check {
	own := *k
	own.needs = slices.Clone(k.needs)
	for i := range own.needs {
		own.needs[i].name = bytes.Clone(own.needs[i].name)
	}
	return &own
}

// recheck keeps a long poll from delivering messages after a revocation. The request's bytes are gone by then.
func (k *check) recheck() func() *remoting.Reply {
	held, needs := k.hold(), k.detach().needs
	return func() *remoting.Reply {
		if held.allows(needs...) {
			return nil
		}
		return remoting.Denied(protocol.DeniedAuthorization, "access was revoked while the request was waiting")
	}
}

// deny logs reason, or the remark if there is nothing to hide from the client.
func (k *check) deny(step, reason, remark string) *remoting.Reply {
	if step == protocol.DeniedAuthentication {
		k.unauthenticatedTotal.Add(1)
	} else {
		k.unauthorizedTotal.Add(1)
	}
	k.deps.Audit.Denial(k.entry(), cmp.Or(reason, remark))
	return remoting.Denied(step, "%s", remark)
}

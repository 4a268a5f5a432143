package access

import (
	"net/netip"

	"github.com/quorate/quorate/internal/broker/core/share"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/security/acl"
)

// userShare is what a user sees of a list without the right to read the whole broker.
type userShare struct {
	control *Control
	who     caller
	source  netip.Addr
}

// admitToShare replaces the needs of a list, if the user lacks them and asks for a share instead.
func (k *check) admitToShare() bool {
	if k.who.user == nil || string(k.field(protocol.FieldOwnShare)) != "true" {
		return false
	}
	s := userShare{k.Control, k.who, k.address()}
	for _, n := range k.needs {
		if !k.decide(k.who, n, s.source).allowed {
			k.x.SetCaller(share.Limited{Share: s})
			return true
		}
	}
	return false
}

// isOptionalRead reports whether a denied need is for a detail of the whole broker, which a team's command does without. Such a denial
// is routine, and is not logged.
func (k *check) isOptionalRead(n need) bool {
	d := declared[k.code()]
	return string(k.field(protocol.FieldOwnShare)) == "true" && d.class == classAdmin && !d.audited && n.actions&acl.Get != 0 &&
		(n.kind == acl.Cluster || n.kind == acl.Topic && names.Is(n.name, names.Holding))
}

func (s userShare) may(kind acl.Kind, name string, action acl.Action) bool {
	return s.control.decide(s.who, need{kind: kind, name: []byte(name), actions: action}.normalized(), s.source).allowed
}

func (s userShare) Topic(name string) bool { return s.may(acl.Topic, name, acl.Get) }
func (s userShare) Group(name string) bool { return s.may(acl.Group, name, acl.Get) }
func (s userShare) User(name string) bool  { return s.who.user.Name == name }

func (s userShare) UsesTopic(name string) bool {
	return s.Topic(name) || s.may(acl.Topic, name, acl.Pub) || s.may(acl.Topic, name, acl.Sub)
}

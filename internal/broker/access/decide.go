package access

import (
	"bytes"
	"net/netip"

	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/security/acl"
)

// need is a right that a request requires: any one of actions or, if no rule covers those, of fallback.
type need struct {
	kind     acl.Kind
	name     []byte
	actions  acl.Action
	fallback acl.Action
}

// verdict has either a rule or a reason.
type verdict struct {
	allowed bool
	rule    *acl.Rule
	reason  string
}

func (n need) resource() string { return acl.Resource{Kind: n.kind, Name: string(n.name)}.String() }

func (v verdict) String() string {
	if v.rule != nil {
		return v.rule.String()
	}
	return v.reason
}

// normalized turns a retry topic into its consumer group. Consumers write to that topic, so Pub becomes Sub. A lite topic
// has the rights of its parent.
func (n need) normalized() need {
	if n.kind == acl.Topic && names.IsLMQ(n.name) {
		if parent, _, lite := names.SplitLiteQueue(string(n.name)); lite {
			n.name = []byte(parent)
		}
	}
	const prefix = names.RetryPrefix
	if n.kind == acl.Topic && len(n.name) >= len(prefix) && string(n.name[:len(prefix)]) == prefix {
		n.kind, n.name = acl.Group, n.name[len(prefix):]
		if n.actions&acl.Pub != 0 {
			n.actions = n.actions&^acl.Pub | acl.Sub
		}
	}
	return n
}

// decide is the only place that applies rules, for requests and for QUORATE_CHECK_ACCESS alike.
func (c *Control) decide(who caller, n need, source netip.Addr) verdict {
	user, file := who.user, c.file.Load()
	switch {
	case who.member || who.whitelisted:
		return verdict{allowed: true, reason: "a cluster member or whitelisted address has every right"}
	case user == nil:
		return verdict{reason: "the caller is anonymous"}
	case user.Super && (file == nil || !file.accounts[user.Name].Restricted || n.actions&^(acl.Pub|acl.Sub) != 0):
		return verdict{allowed: true, reason: "a superuser has every right"}
	case file != nil && n.kind == acl.Topic && n.actions&acl.Pub != 0 && string(n.name) == names.Trace:
		return verdict{allowed: true, reason: "every account of plain_acl.yml may send traces"}
	case file != nil && n.actions&acl.Get != 0: // the file has no Get
		n.actions |= acl.Sub | n.fallback
	}
	rule := user.Index.Decide(n.kind, n.name, n.actions, source)
	if n.fallback != 0 && (rule == nil || rule.Deny && rule.Actions&n.fallback != 0) {
		// A broad Deny of all actions must not hide a narrower Allow of the fallback.
		rule = user.Index.Decide(n.kind, n.name, n.actions|n.fallback, source)
	}
	if group, dead := bytes.CutPrefix(n.name, []byte(names.DeadLetterPrefix)); rule == nil && dead && n.kind == acl.Topic {
		n.kind, n.name = acl.Group, group // the rights on a consumer group cover its dead letters
		return c.decide(who, n, source)
	}
	switch {
	case rule == nil:
		return verdict{reason: "no rule matches"}
	case !rule.Deny && n.kind == acl.Topic && n.actions&(acl.Pub|acl.Sub) != 0 && names.Is(n.name, names.Internal) &&
		(rule.Resource.Prefix || string(n.name) == names.Users):
		return verdict{reason: "the topic is internal: no wildcard covers it, and no rule covers " + names.Users}
	}
	return verdict{allowed: !rule.Deny, rule: rule}
}

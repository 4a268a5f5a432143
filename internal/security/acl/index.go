package acl

import (
	"net/netip"
	"slices"
)

// Index finds the deciding rule with one lookup per distinct prefix length. It is immutable, and the zero value has no rules.
type Index struct {
	custom, defaults [Any + 1]*patterns
	// BySource says that a rule depends on the caller's address.
	BySource bool
}

// patterns holds the rules of one policy type and resource kind.
type patterns struct {
	names, prefixes map[string][]*Rule
	lengths         []int // of the prefixes, ascending
}

// NewIndex keeps rules, which must not change afterwards.
func NewIndex(rules []Rule) (x Index) {
	for i := range rules {
		r := &rules[i]
		x.BySource = x.BySource || len(r.Sources) > 0
		slot := &x.custom[r.Resource.Kind]
		if r.Policy == Default {
			slot = &x.defaults[r.Resource.Kind]
		}
		if *slot == nil {
			*slot = &patterns{names: map[string][]*Rule{}, prefixes: map[string][]*Rule{}}
		}
		p, name := *slot, r.Resource.Name
		if !r.Resource.Prefix {
			p.names[name] = append(p.names[name], r)
			continue
		}
		p.prefixes[name] = append(p.prefixes[name], r)
		if at, found := slices.BinarySearch(p.lengths, len(name)); !found {
			p.lengths = slices.Insert(p.lengths, at, len(name))
		}
	}
	return x
}

// Decide returns the rule that decides about any one of actions, or nil. An invalid source is an unknown address.
func (x *Index) Decide(kind Kind, name []byte, actions Action, source netip.Addr) *Rule {
	for _, p := range [...]*patterns{x.custom[kind], x.custom[Any], x.defaults[kind], x.defaults[Any]} {
		if p == nil {
			continue
		}
		r := decideAmong(p.names[string(name)], actions, source)
		for i := len(p.lengths) - 1; r == nil && i >= 0; i-- {
			if n := p.lengths[i]; n <= len(name) {
				r = decideAmong(p.prefixes[string(name[:n])], actions, source)
			}
		}
		if r != nil {
			return r
		}
	}
	return nil
}

// decideAmong chooses among the rules of one resource. A Deny of any of the actions wins over an Allow of another.
func decideAmong(rules []*Rule, actions Action, source netip.Addr) (allowing *Rule) {
	for _, r := range rules {
		switch {
		case r.Actions&actions == 0 || !r.covers(source):
		case r.Deny:
			return r
		case allowing == nil:
			allowing = r
		}
	}
	return allowing
}

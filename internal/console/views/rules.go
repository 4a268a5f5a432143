package views

import (
	"context"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/protocol"
)

// Grant allows or denies actions on a resource.
type Grant struct {
	Resource  string       `json:"resource" minLength:"1" maxLength:"512" doc:"Such as Topic:orders or Group:billing-*"`
	Actions   List[string] `json:"actions" minItems:"1"`
	SourceIPs List[string] `json:"sourceIps,omitempty"`
	Decision  string       `json:"decision" enum:"Allow,Deny"`
}

// Rule is a user's grant, with the replica groups that have it.
type Rule struct {
	User string `json:"user"`
	Grant
	Policy  string       `json:"policy" doc:"Custom or Default"`
	Brokers List[string] `json:"brokers"`
}

// RuleChange is the input of PutRule.
type RuleChange struct {
	UserRef

	Body Grant
}

// Subject describes the rule in the audit log.
func (c *RuleChange) Subject() string {
	return fmt.Sprint(c.Body.Decision, " ", c.Body.Actions, " ", c.Body.Resource)
}

// RuleRef names a rule.
type RuleRef struct {
	UserRef

	Resource string `query:"resource" required:"true" pattern:"\\S"`
	Policy   string `query:"policy" default:"Custom"`
}

// Subject names the resource in the audit log.
func (r *RuleRef) Subject() string { return r.Resource }

// AccessQuery asks whether a user may do something.
type AccessQuery struct {
	UserRef

	Action   string `query:"action" required:"true"`
	Resource string `query:"resource" required:"true"`
	SourceIP string `query:"sourceIp" doc:"The console's address by default"`
}

// Verdict is one replica group's decision.
type Verdict struct {
	Broker  string `json:"broker"`
	Allowed bool   `json:"allowed"`
	Reason  string `json:"reason"`
}

// Rules lists the rules of all users.
func (v *View) Rules(ctx context.Context, in *Paging) (Page[Rule], error) {
	all, err := v.cached(ctx, costly, "rules", func(ctx context.Context) (Page[Rule], error) {
		r, err := v.registry(ctx)
		all, variants := Page[Rule]{Partial: r.Partial}, map[string]Rule{}
		read := func(b broker) ([]protocol.ACLInfo, error) { return v.admin.Rules(ctx, b.addr, "", "") }
		for b, subjects := range all.gather(r.brokers, read) {
			for _, rule := range flattenRules(subjects) {
				key := keyOf(rule)
				rule.Brokers = append(variants[key].Brokers, b.name)
				variants[key] = rule
			}
		}
		all.Items = sortedValues(variants)
		return all, err
	})
	return Paginate(all.Items, *in, all.Partial, func(r Rule) string { return r.User + " " + r.Resource }), err
}

func flattenRules(subjects []protocol.ACLInfo) (all []Rule) {
	for _, s := range subjects {
		for _, policy := range s.Policies {
			for _, e := range policy.Entries {
				all = append(all, Rule{
					User: strings.TrimPrefix(s.Subject, admin.Subject("")), Policy: policy.PolicyType, Grant: Grant{e.Resource, e.Actions, e.SourceIPs, e.Decision},
				})
			}
		}
	}
	return all
}

// PutRule adds a rule, or replaces the user's rule for the same resource.
func (v *View) PutRule(ctx context.Context, in *RuleChange) (w Warnings, _ error) {
	entry := protocol.PolicyEntryInfo{Resource: in.Body.Resource, Actions: in.Body.Actions, SourceIPs: in.Body.SourceIPs, Decision: in.Body.Decision}
	if err := admin.CheckRule(entry); err != nil {
		return w, invalidf("%v", err)
	}
	rules := protocol.ACLInfo{Subject: admin.Subject(in.name()), Policies: []protocol.PolicyInfo{{PolicyType: "Custom", Entries: []protocol.PolicyEntryInfo{entry}}}}
	if _, err := v.changeAccess(ctx, func(addr string) error { return v.admin.PutRules(ctx, addr, rules) }); err != nil {
		return w, err
	}
	r, err := v.registry(ctx)
	if name, ok := strings.CutPrefix(entry.Resource, "Cluster:"); ok && err == nil && !strings.HasSuffix(name, "*") && r.cluster.ClusterAddrTable[name] == nil {
		w.Warnings = append(w.Warnings, fmt.Sprintf("the rule is saved, but there is no cluster %s; check the name", name))
	}
	return w, nil
}

// DeleteRule removes one rule.
func (v *View) DeleteRule(ctx context.Context, in *RuleRef) (Done, error) {
	return v.changeAccess(ctx, func(addr string) error {
		return v.admin.DeleteRules(ctx, addr, admin.Subject(in.name()), in.Policy, in.Resource)
	})
}

// CheckAccess asks every replica group for its decision.
func (v *View) CheckAccess(ctx context.Context, in *AccessQuery) (Page[Verdict], error) {
	r, err := v.registry(ctx)
	all := Page[Verdict]{Partial: r.Partial}
	check := func(b broker) (protocol.AccessDecision, error) {
		return v.admin.CheckAccess(ctx, b.addr, protocol.CheckAccessRequest{Username: in.name(), Action: in.Action, Resource: in.Resource, SourceIP: in.SourceIP})
	}
	for b, decision := range all.gather(r.brokers, check) {
		all.Items = append(all.Items, Verdict{b.name, decision.Allowed, decision.Reason})
	}
	all.Total = len(all.Items)
	return all, err
}

package quota

import (
	"context"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker/core/paging"
	"github.com/quorate/quorate/internal/broker/core/replicagroup"
	"github.com/quorate/quorate/internal/broker/core/share"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/audit"
)

// Handlers serves the requests that list and change quotas.
type Handlers struct {
	Table  *Table
	Master replicagroup.Master
	// MayLimitStorage fails while a replica would ignore a limit of stored bytes, topics or queues.
	MayLimitStorage func() error
}

// Routes lists the requests.
func (h *Handlers) Routes() []remoting.Route {
	return []remoting.Route{
		remoting.Handle(remoting.Admin, h.list),
		remoting.Handle(remoting.Admin, h.set),
		remoting.Handle(remoting.Admin, h.delete),
	}
}

func (h *Handlers) list(_ context.Context, c remoting.Call[protocol.ListQuotasRequest]) (*remoting.Reply, error) {
	own, limited := share.Of(c.Caller())
	if !limited && h.Table.rules.Load().digest.Known(c.Command) {
		return &remoting.Reply{}, nil
	}
	list := h.Table.List()
	list.Quotas = slices.DeleteFunc(list.Quotas, func(q protocol.Quota) bool {
		isDefault := q.Name() == protocol.QuotaDefault
		hidden := !isDefault && !concerns(own, q)
		if hidden || isDefault && limited { // the usage of a default is everyone's
			delete(list.Usage, q.Resource)
		}
		return hidden
	})
	return paging.Reply(list, nil)
}

// concerns reports whether a quota is for a resource of the share, or for a prefix within it.
func concerns(own share.Share, q protocol.Quota) bool {
	switch kind, name, _ := strings.Cut(q.Resource, ":"); kind {
	case protocol.QuotaTopic:
		return own.UsesTopic(name)
	case protocol.QuotaGroup:
		return own.Group(name)
	default:
		return own.User(name)
	}
}

func (h *Handlers) set(ctx context.Context, c remoting.Call[protocol.SetQuotaRequest]) (*remoting.Reply, error) {
	if c.Header.Apply(protocol.Quota{}).LimitsStorage() {
		if err := h.MayLimitStorage(); err != nil {
			return nil, err
		}
	}
	_, changed, err := h.change(ctx, c.Caller(), c.Header.Resource, c.Header.DryRun, c.Header.Apply)
	if err != nil {
		return nil, err
	}
	list := protocol.QuotaList{Quotas: []protocol.Quota{changed}, Usage: map[string]protocol.QuotaUsage{}}
	h.Table.measure(list.Quotas, list.Usage)
	return paging.Reply(list, nil)
}

func (h *Handlers) delete(ctx context.Context, c remoting.Call[protocol.DeleteQuotaRequest]) (*remoting.Reply, error) {
	old, _, err := h.change(ctx, c.Caller(), c.Header.Resource, c.Header.DryRun, func(q protocol.Quota) protocol.Quota { return protocol.Quota{Resource: q.Resource} })
	if err != nil {
		return nil, err
	}
	deleted := []protocol.Quota{}
	if !old.Unlimited() {
		deleted = append(deleted, old)
	}
	return paging.Reply(protocol.QuotaList{Quotas: deleted}, nil)
}

// change also replicates a change without effect, which may be the repetition of one that was not replicated.
func (h *Handlers) change(ctx context.Context, by any, resource string, dryRun *bool, edit func(protocol.Quota) protocol.Quota) (old, changed protocol.Quota, err error) {
	if !h.Master.MayChange() {
		return old, changed, replicagroup.ErrNotMaster
	}
	dry := dryRun != nil && *dryRun
	if old, changed, err = h.Table.change(resource, dry, edit); err != nil || dry {
		return old, changed, err
	}
	audit.Changed(by, resource, limitsOf(old), limitsOf(changed))
	return old, changed, h.Master.Replicate(ctx, false)
}

// limitsOf returns a quota for the audit log, or nil if it does not exist.
func limitsOf(q protocol.Quota) any {
	if q.Unlimited() {
		return nil
	}
	return map[string]protocol.Quota{"quota": q}
}

package views

import (
	"context"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/protocol"
)

// Rates are what a resource may reach at each broker. The first four are per second. 0 is no limit.
type Rates struct {
	Resource     string `json:"resource" maxLength:"300" doc:"Topic:NAME, Group:NAME or User:NAME; NAME may be *"`
	SendRate     int64  `json:"sendRate" required:"false" minimum:"0"`
	SendBytes    int64  `json:"sendBytes" required:"false" minimum:"0"`
	ReceiveRate  int64  `json:"receiveRate" required:"false" minimum:"0"`
	ReceiveBytes int64  `json:"receiveBytes" required:"false" minimum:"0"`
	StoredBytes  int64  `json:"storedBytes" required:"false" minimum:"0"`
	Topics       int64  `json:"topics" required:"false" minimum:"0"`
	Queues       int64  `json:"queues" required:"false" minimum:"0"`
}

// Quota is a quota with its effects. One whose limits differ between replica groups is listed once per variant.
type Quota struct {
	Rates

	Brokers       List[string] `json:"brokers"`
	DelayedMillis int64        `json:"delayedMillis" doc:"Summed over requests, since each master started"`
	Delayed       int64        `json:"delayed" doc:"Requests"`
	Refused       int64        `json:"refused" doc:"Requests"`
	UsedBytes     int64        `json:"usedBytes" doc:"In the replica group that has the most, like the next two"`
	UsedTopics    int64        `json:"usedTopics"`
	UsedQueues    int64        `json:"usedQueues"`
}

// Limits are the changed rates of a resource.
type Limits struct {
	Resource     string `json:"resource" maxLength:"300" doc:"Topic:NAME, Group:NAME or User:NAME; NAME may be *"`
	SendRate     *int64 `json:"sendRate,omitempty" minimum:"0" doc:"Unchanged if absent, and removed if 0, like the other limits"`
	SendBytes    *int64 `json:"sendBytes,omitempty" minimum:"0"`
	ReceiveRate  *int64 `json:"receiveRate,omitempty" minimum:"0"`
	ReceiveBytes *int64 `json:"receiveBytes,omitempty" minimum:"0"`
	StoredBytes  *int64 `json:"storedBytes,omitempty" minimum:"0" doc:"For Topic:NAME, Topic:* or Topic:PREFIX*, like queues"`
	Topics       *int64 `json:"topics,omitempty" minimum:"0" doc:"Only for Topic:PREFIX*"`
	Queues       *int64 `json:"queues,omitempty" minimum:"0"`
	AcceptRisks  bool   `json:"acceptRisks,omitempty" doc:"Without it, a limit below the bytes that are stored is refused with status 409"`
}

// QuotaChange is the input of SetQuota.
type QuotaChange struct{ Body Limits }

// Subject names the resource in the audit log.
func (c *QuotaChange) Subject() string { return c.Body.Resource }

// QuotaRef names a quota.
type QuotaRef struct {
	Resource string `query:"resource" required:"true" maxLength:"300"`
}

// Subject names the resource in the audit log.
func (r *QuotaRef) Subject() string { return r.Resource }

// Quotas lists quotas with the delays and refusals that they caused.
func (v *View) Quotas(ctx context.Context, in *Paging) (Page[Quota], error) {
	all, err := v.cached(ctx, live, "quotas", func(ctx context.Context) (Page[Quota], error) {
		r, err := v.registry(ctx)
		all, variants := Page[Quota]{Partial: r.Partial}, map[string]Quota{}
		read := func(b broker) (protocol.QuotaList, error) { return v.admin.Quotas(ctx, b.addr) }
		for b, list := range all.gather(r.brokers, read) {
			for _, limits := range list.Quotas {
				q, used := variants[keyOf(limits)], list.Usage[limits.Resource]
				q.Rates, q.Brokers = Rates(limits), append(q.Brokers, b.name)
				q.DelayedMillis, q.Delayed, q.Refused = q.DelayedMillis+used.DelayedMillis, q.Delayed+used.Delayed, q.Refused+used.Refused
				q.UsedBytes, q.UsedTopics, q.UsedQueues = max(q.UsedBytes, used.UsedBytes), max(q.UsedTopics, used.UsedTopics), max(q.UsedQueues, used.UsedQueues)
				variants[keyOf(limits)] = q
			}
		}
		all.Items = sortedValues(variants)
		return all, err
	})
	return Paginate(all.Items, *in, all.Partial, func(q Quota) string { return q.Resource }), err
}

// SetQuota changes the given limits of a resource on every replica group.
func (v *View) SetQuota(ctx context.Context, in *QuotaChange) (w Warnings, _ error) {
	b := in.Body
	change := admin.QuotaChange{
		Resource: b.Resource, SendRate: b.SendRate, SendBytes: b.SendBytes, ReceiveRate: b.ReceiveRate, ReceiveBytes: b.ReceiveBytes,
		StoredBytes: b.StoredBytes, Topics: b.Topics, Queues: b.Queues,
	}
	if err := change.Apply(admin.Quota{}).Check(); err != nil {
		return w, invalidf("%v", err)
	}
	if change == (admin.QuotaChange{Resource: b.Resource}) {
		return w, invalidf("change at least one limit, or delete the quota")
	}
	risks, err := v.admin.QuotaRisks(ctx, "", "", change)
	if err != nil {
		return w, err
	} else if len(risks) > 0 && !b.AcceptRisks {
		return w, fmt.Errorf("%w: %s", ErrUnconfirmed, strings.Join(risks, "; "))
	}
	rows, err := v.admin.SetClusterQuota(ctx, "", "", change)
	if err == nil && v.admin.QuotaIsUnused(ctx, rows) {
		w.Warnings = append(w.Warnings, fmt.Sprintf("the quota is saved, but %s does not exist yet; check the name", b.Resource))
	}
	return w, err
}

// DeleteQuota deletes a quota on every replica group. A missing one is no error.
func (v *View) DeleteQuota(ctx context.Context, in *QuotaRef) (Done, error) {
	if err := (admin.Quota{Resource: in.Resource}).Check(); err != nil {
		return Done{}, invalidf("%v", err)
	}
	_, err := v.admin.DeleteClusterQuota(ctx, "", "", in.Resource)
	return Done{}, err
}

package resources

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/admin/metachange"
	"github.com/quorate/quorate/internal/conf/units"
)

type quota = admin.Quota

func quotaKind() kind[quota] {
	limit := func(name, help string, sized bool, field func(*quota) *int64) key[quota] {
		k := key[quota]{name: name, help: help + "; 0 is no limit", schema: object{"type": "integer", "minimum": 0}}
		parse := units.ParseInteger
		if sized {
			k.schema["type"], parse = []string{"integer", "string"}, units.ParseSize
		}
		k.get = func(q quota) string {
			switch n := *field(&q); {
			case sized && n > 0 && n%(1<<30) == 0:
				return fmt.Sprintf("%dGB", n>>30)
			case sized && n > 0 && n%(1<<20) == 0:
				return fmt.Sprintf("%dMB", n>>20)
			}
			return strconv.FormatInt(*field(&q), 10)
		}
		k.set = func(q *quota, text string) (err error) {
			if *field(q), err = parse(text); err != nil && !sized {
				return errors.New("use a whole number")
			}
			return err
		}
		return k
	}
	return kind[quota]{
		section: "quotas", noun: "quota", help: "Limits per broker, as in quorate quota set",
		nameKey: "resource", nameSchema: object{"type": "string", "pattern": "^(Topic|Group|User):.+"},
		keys: []key[quota]{
			limit("send-rate", "Messages per second that may be sent", false, func(q *quota) *int64 { return &q.SendRate }),
			limit("send-bytes", "Bytes per second that may be sent, such as 1MB", true, func(q *quota) *int64 { return &q.SendBytes }),
			limit("receive-rate", "Messages per second that may be received", false, func(q *quota) *int64 { return &q.ReceiveRate }),
			limit("receive-bytes", "Bytes per second that may be received, such as 1MB", true, func(q *quota) *int64 { return &q.ReceiveBytes }),
			limit("stored-bytes", "Bytes that the topics may have in the CommitLog, such as 200GB", true, func(q *quota) *int64 { return &q.StoredBytes }),
			limit("topics", "Topics that may exist with the prefix", false, func(q *quota) *int64 { return &q.Topics }),
			limit("queues", "Queues that the topics may have", false, func(q *quota) *int64 { return &q.Queues }),
		},
		fresh: func(resource string) (quota, error) {
			return quota{Resource: resource}, quota{Resource: resource}.Check()
		},
		finish: func(q *quota, _ source) error {
			if q.Unlimited() {
				return errors.New("it has no limit; give one, or remove the entry and run quorate quota delete")
			}
			return q.Check()
		},
		read: readQuotas, review: reviewQuota,
		put: func(ctx context.Context, p *Plan, m master, changes []metachange.Change[quota]) error {
			for _, c := range changes {
				if err := p.Admin.SetQuota(ctx, m.addr, c.After); err != nil {
					return fmt.Errorf("quota %s: %w", c.After.Resource, err)
				}
			}
			return nil
		},
	}
}

// reviewQuota has no risk for a rate, which only delays clients.
func reviewQuota(ctx context.Context, p *Plan, e entry[quota], changes []metachange.Change[quota]) error {
	for _, c := range changes {
		if c.After.StoredBytes == c.Before.StoredBytes {
			continue
		}
		risks, err := p.Admin.QuotaRisks(ctx, "", c.Addr, admin.QuotaChange{Resource: e.name, StoredBytes: &c.After.StoredBytes})
		if err != nil {
			return err
		}
		if p.addRisks("quota "+e.name, risks...); c.After.StoredBytes == 0 {
			p.addRisks("quota "+e.name, "without stored-bytes, its topics can fill the disk")
		}
	}
	return nil
}

func readQuotas(ctx context.Context, s *survey, m master) (map[string]quota, error) {
	list, err := s.Admin.Quotas(ctx, m.addr)
	quotas := map[string]quota{}
	for _, q := range list.Quotas {
		quotas[q.Resource] = q
	}
	return quotas, err
}

package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/conf/units"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
)

// Quota holds the limits of a topic, consumer group or user at one broker.
type Quota = protocol.Quota

// QuotaChange sets the limits that are not nil. 0 removes a limit.
type QuotaChange = protocol.SetQuotaRequest

// GroupQuota is a quota at the master of one replica group. BrokerName is empty if the broker was selected by its address.
type GroupQuota struct {
	BrokerName string `json:"brokerName"`
	Address    string `json:"address"`
	Quota
	protocol.QuotaUsage
}

// Quotas lists the quotas of one broker, with their counters.
func (c *Client) Quotas(ctx context.Context, addr string) (protocol.QuotaList, error) {
	return c.quotaCall(ctx, addr, &protocol.ListQuotasRequest{})
}

// SetQuota sets all limits of a quota at a master.
func (c *Client) SetQuota(ctx context.Context, addr string, q Quota) error {
	_, err := c.quotaCall(ctx, addr, &QuotaChange{
		Resource: q.Resource, SendRate: &q.SendRate, SendBytes: &q.SendBytes, ReceiveRate: &q.ReceiveRate, ReceiveBytes: &q.ReceiveBytes,
		StoredBytes: &q.StoredBytes, Topics: &q.Topics, Queues: &q.Queues,
	})
	return err
}

// QuotaRisks says where a change would refuse sends at once, because more is stored than it allows. It changes nothing.
func (c *Client) QuotaRisks(ctx context.Context, cluster, broker string, change QuotaChange) (risks []string, _ error) {
	if change.StoredBytes == nil || *change.StoredBytes == 0 {
		return nil, nil
	}
	groups, err := c.quotaGroups(ctx, cluster, broker)
	change.DryRun = new(true)
	rows, failed := c.quotaRound(ctx, groups, &change)
	for _, q := range rows {
		if q.UsedBytes >= q.StoredBytes {
			risks = append(risks, fmt.Sprintf("%s stores %s at %s, so a limit of %s refuses its sends until older messages expire",
				q.Resource, units.FormatSize(q.UsedBytes), cmp.Or(q.BrokerName, q.Address), units.FormatSize(q.StoredBytes)))
		}
	}
	return risks, errors.Join(err, errors.Join(slices.DeleteFunc(failed, func(err error) bool { return !refused(err) })...))
}

// DeleteQuota deletes a quota at a master.
func (c *Client) DeleteQuota(ctx context.Context, addr, resource string) (existed bool, err error) {
	deleted, err := c.quotaCall(ctx, addr, &protocol.DeleteQuotaRequest{Resource: resource})
	return len(deleted.Quotas) > 0, err
}

func (c *Client) quotaCall(ctx context.Context, addr string, req protocol.Request) (list protocol.QuotaList, err error) {
	err = c.call(ctx, addr, req, nil, nil, &list)
	if Is(err, protocol.RequestCodeNotSupported) {
		err = &explainedError{fmt.Sprintf("the broker at %s does not support quotas; upgrade it, or select another replica group with -b", addr), err}
	}
	if change, sets := req.(*QuotaChange); sets && err == nil && change.Apply(Quota{}).LimitsStorage() && !slices.ContainsFunc(list.Quotas, Quota.LimitsStorage) {
		return protocol.QuotaList{}, protocol.Errorf(protocol.InvalidParameter, "the broker at %s ignores limits of stored bytes, topics and queues; upgrade it", addr)
	}
	return list, err
}

// ClusterQuotas lists the quotas of the masters of a cluster, or of one broker name or address; "" selects all. With an error,
// it returns those of the masters that responded.
func (c *Client) ClusterQuotas(ctx context.Context, cluster, broker string) ([]GroupQuota, error) {
	groups, err := c.quotaGroups(ctx, cluster, broker)
	if err != nil {
		return nil, err
	}
	rows, missed := c.quotaRound(ctx, groups, &protocol.ListQuotasRequest{})
	return rows, incomplete(missed, len(groups))
}

// SetClusterQuota changes a quota at the masters that ClusterQuotas selects, and returns the results.
func (c *Client) SetClusterQuota(ctx context.Context, cluster, broker string, change QuotaChange) ([]GroupQuota, error) {
	if err := change.Apply(Quota{}).Check(); err != nil {
		return nil, err
	}
	if q := change.Apply(Quota{}); strings.HasPrefix(q.Resource, "Topic:"+names.LMQPrefix) && q.SendRate+q.SendBytes > 0 {
		return nil, fmt.Errorf("%s cannot have a send limit, because an LMQ gets its messages through a topic; limit that topic or the user", q.Resource)
	}
	check := change
	check.DryRun = new(true)
	return c.changeQuota(ctx, cluster, broker, &check, &change)
}

// DeleteClusterQuota deletes a quota at the masters that ClusterQuotas selects, and returns it for each that had it.
func (c *Client) DeleteClusterQuota(ctx context.Context, cluster, broker, resource string) ([]GroupQuota, error) {
	if err := (Quota{Resource: resource}).Check(); err != nil {
		return nil, err
	}
	return c.changeQuota(ctx, cluster, broker, &protocol.DeleteQuotaRequest{Resource: resource, DryRun: new(true)}, &protocol.DeleteQuotaRequest{Resource: resource})
}

// changeQuota changes nothing if a master refuses the check. A replica group that is down does not hold up the others, which
// may need the limit urgently; the error names it.
func (c *Client) changeQuota(ctx context.Context, cluster, broker string, check, change protocol.Request) ([]GroupQuota, error) {
	groups, err := c.quotaGroups(ctx, cluster, broker)
	if err != nil {
		return nil, err
	}
	if len(groups) > 1 {
		_, failed := c.quotaRound(ctx, groups, check)
		if slices.ContainsFunc(failed, refused) {
			return nil, fmt.Errorf("%w\nno quota was changed", errors.Join(failed...))
		}
	}
	rows, missed := c.quotaRound(ctx, groups, change)
	if broker != "" {
		return rows, incomplete(missed, len(groups))
	}
	return rows, c.incompleteInCluster(ctx, cluster, groups, missed)
}

func (c *Client) quotaGroups(ctx context.Context, cluster, broker string) ([]protocol.BrokerData, error) {
	switch {
	case broker == "":
		return c.groupsOf(ctx, cluster)
	case strings.Contains(broker, ":"):
		return []protocol.BrokerData{{BrokerAddrs: map[int64]string{MasterID: broker}}}, nil
	}
	b, err := c.registered(ctx, broker)
	return []protocol.BrokerData{b}, err
}

// quotaRound sends a request to all masters concurrently, and returns an error for each group that it missed.
func (c *Client) quotaRound(ctx context.Context, groups []protocol.BrokerData, req protocol.Request) (rows []GroupQuota, missed []error) {
	type response struct {
		list protocol.QuotaList
		err  error
	}
	responses := gather(groups, func(b protocol.BrokerData) response {
		if Master(b) == "" {
			return response{err: errNoMaster}
		}
		list, err := c.quotaCall(ctx, Master(b), req)
		return response{list, err}
	})
	for i, b := range groups {
		list, err := responses[i].list, responses[i].err
		if err != nil && b.BrokerName != "" {
			err = fmt.Errorf("%w; missed %s", err, b.BrokerName)
		}
		if err != nil {
			missed = append(missed, err)
		}
		for _, q := range list.Quotas {
			rows = append(rows, GroupQuota{BrokerName: b.BrokerName, Address: Master(b), Quota: q, QuotaUsage: list.Usage[q.Resource]})
		}
	}
	slices.SortStableFunc(rows, func(a, b GroupQuota) int { return strings.Compare(a.Resource, b.Resource) })
	return rows, missed
}

// QuotaIsUnused reports whether the brokers that stored a quota all lack its topic, group or user. A failed lookup counts as found.
func (c *Client) QuotaIsUnused(ctx context.Context, rows []GroupQuota) bool {
	return len(rows) > 0 && !slices.ContainsFunc(rows, func(q GroupQuota) bool {
		switch kind, name, _ := strings.Cut(q.Resource, ":"); {
		case strings.HasSuffix(name, protocol.QuotaDefault):
			return true
		case kind == "Topic":
			_, err := c.TopicConfig(ctx, q.Address, name)
			return !Is(err, protocol.TopicNotExist)
		case kind == "Group":
			has, err := c.HasGroup(ctx, q.Address, name)
			return has || err != nil
		default:
			users, err := c.Users(ctx, q.Address, name)
			return err != nil || slices.ContainsFunc(users, func(u protocol.UserInfo) bool { return u.Username == name })
		}
	})
}

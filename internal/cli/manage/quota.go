package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/conf/units"
)

func NewQuotaCommand() *cobra.Command {
	cmd := cli.Noun("quota", "Limit the rates of topics, consumer groups and users, and what topics store", newQuotaSet(), cli.OwnShare(newQuotaList()), newQuotaDelete())
	cli.AddTargetFlag(cmd)
	return cmd
}

func newQuotaSet() *cobra.Command {
	var cluster, broker string
	var change admin.QuotaChange
	limits := []struct {
		flag, usage string
		field       **int64
	}{
		{"send-rate", "messages per second that may be sent", &change.SendRate},
		{"send-bytes", "bytes per second that may be sent", &change.SendBytes},
		{"receive-rate", "messages per second that may be received", &change.ReceiveRate},
		{"receive-bytes", "bytes per second that may be received", &change.ReceiveBytes},
		{"stored-bytes", "bytes that the topics may have in the CommitLog", &change.StoredBytes},
		{"topics", "topics that may exist with the prefix", &change.Topics},
		{"queues", "queues that the topics may have", &change.Queues},
	}
	values := make([]int64, len(limits))
	cmd := &cobra.Command{
		Use: "set Topic:NAME|Topic:PREFIX*|Group:NAME|User:NAME", Short: "Set the limits of a topic, consumer group or user", Args: cli.Args(1, "RESOURCE"),
		Long: "Set the limits of a topic, consumer group or user. Each broker applies them separately.\n\n" +
			"The name * gives each topic, group or user its own default. Limits that are not given stay as they are, and 0 removes one.\n" +
			"A client above its limit gets delayed responses. Sends are refused when the delay would exceed quotaDelayMaxMillis.\n\n" +
			"The topics of a prefix share its limits of stored bytes, topics and queues. At the limit of bytes their sends are refused, and nothing is deleted.",
		Example: "  quorate quota set Topic:orders --send-rate 1000 --send-bytes 1MB\n" +
			"  quorate quota set Group:billing --receive-rate 500\n" +
			"  quorate quota set 'Topic:shop-*' --stored-bytes 200GB --topics 50 --queues 400\n" +
			"  quorate quota set 'User:*' --send-rate 200",
		RunE: func(cmd *cobra.Command, args []string) error {
			for i, l := range limits {
				if cmd.Flags().Changed(l.flag) {
					*l.field = &values[i]
				}
			}
			if change == (admin.QuotaChange{}) {
				return cli.Usage(errors.New("no limit is given; use --send-rate, --send-bytes, --receive-rate, --receive-bytes, --stored-bytes, --topics or --queues"))
			}
			change.Resource = args[0]
			if err := change.Apply(admin.Quota{}).Check(); err != nil {
				return cli.Usage(err)
			}
			return withAdminResults(cmd, func(ctx context.Context, a *admin.Client, r *cli.Results) error {
				risks, err := a.QuotaRisks(ctx, cluster, broker, change)
				if err != nil {
					return err
				}
				if err := cli.ApproveIf(cmd, false, "set quota "+change.Resource, risks...); err != nil {
					return err
				}
				rows, err := a.SetClusterQuota(ctx, cluster, broker, change)
				for _, q := range rows {
					err = errors.Join(err, r.Add(quotaFields(q), "quota %s at %s: %s", q.Resource, quotaPlace(q), quotaLimits(q.Quota)))
				}
				if err == nil && a.QuotaIsUnused(ctx, rows) {
					cli.Note(cmd, "warning: %s does not exist yet; if the name is misspelt, run quorate quota delete %[1]s", change.Resource)
				}
				return err
			})
		},
	}
	for i, l := range limits {
		cmd.Flags().Int64Var(&values[i], l.flag, 0, l.usage+"; 0 removes the limit")
	}
	cli.MarkSize(cmd.Flags(), "send-bytes", 1)
	cli.MarkSize(cmd.Flags(), "receive-bytes", 1)
	cli.MarkSize(cmd.Flags(), "stored-bytes", 1)
	addPlaceFlags(cmd, &cluster, &broker)
	return cli.Guard(cmd)
}

func newQuotaList() *cobra.Command {
	var cluster, broker string
	cmd := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List the quotas, with their use and the requests that they delayed and refused", Args: cobra.NoArgs,
		Example: "  quorate quota ls",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.WithAdmin(cmd, func(ctx context.Context, a *admin.Client) error {
				rows, err := a.ClusterQuotas(ctx, cluster, broker)
				if err != nil && len(rows) == 0 {
					return err
				}
				t := cli.NewTable("resource", "broker", "send rate", "send bytes", "receive rate", "receive bytes", "delayed", "delay", "refused",
					"stored", "topics", "queues")
				count := func(n int64) string { return strconv.FormatInt(n, 10) }
				for _, q := range rows {
					t.Add(q.Resource, quotaPlace(q), cli.OrNull(q.SendRate), cli.OrNull(q.SendBytes), cli.OrNull(q.ReceiveRate), cli.OrNull(q.ReceiveBytes),
						q.Delayed, (time.Duration(q.DelayedMillis) * time.Millisecond).String(), q.Refused,
						quotaUse(q.UsedBytes, q.StoredBytes, units.FormatSize), quotaUse(q.UsedTopics, q.Topics, count), quotaUse(q.UsedQueues, q.Queues, count),
					).With(cli.Fields{
						"address": q.Address, "delay_ms": q.DelayedMillis, "stored_bytes": cli.OrNull(q.StoredBytes), "topics": cli.OrNull(q.Topics), "queues": cli.OrNull(q.Queues),
						"used_bytes": q.UsedBytes, "used_topics": q.UsedTopics, "used_queues": q.UsedQueues,
					})
				}
				return errors.Join(err, t.Print(cmd))
			})
		},
	}
	addPlaceFlags(cmd, &cluster, &broker)
	return cmd
}

func newQuotaDelete() *cobra.Command {
	var cluster, broker string
	cmd := &cobra.Command{
		Use: "delete Topic:NAME|Topic:PREFIX*|Group:NAME|User:NAME", Short: "Delete a quota", Args: cli.Args(1, "RESOURCE"),
		Example: "  quorate quota delete Topic:orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := (admin.Quota{Resource: args[0]}).Check(); err != nil {
				return cli.Usage(err)
			}
			return withAdminResults(cmd, func(ctx context.Context, a *admin.Client, r *cli.Results) error {
				rows, err := a.DeleteClusterQuota(ctx, cluster, broker, args[0])
				if err == nil && len(rows) == 0 {
					cli.Note(cmd, "warning: %s has no quota; see quorate quota ls", args[0])
				}
				for _, q := range rows {
					err = errors.Join(err, r.Add(quotaFields(q), "quota %s deleted at %s", q.Resource, quotaPlace(q)))
				}
				return err
			})
		},
	}
	addPlaceFlags(cmd, &cluster, &broker)
	return cmd
}

func quotaPlace(q admin.GroupQuota) string { return cmp.Or(q.BrokerName, q.Address) }

func quotaFields(q admin.GroupQuota) cli.Fields {
	return cli.Fields{
		"resource": q.Resource, "broker": quotaPlace(q), "address": q.Address, "send_rate": cli.OrNull(q.SendRate), "send_bytes": cli.OrNull(q.SendBytes),
		"receive_rate": cli.OrNull(q.ReceiveRate), "receive_bytes": cli.OrNull(q.ReceiveBytes),
		"stored_bytes": cli.OrNull(q.StoredBytes), "topics": cli.OrNull(q.Topics), "queues": cli.OrNull(q.Queues),
	}
}

// quotaUse is a cell such as 3/50, or nil without a limit.
func quotaUse(used, limit int64, format func(int64) string) any {
	if limit == 0 {
		return nil
	}
	return format(used) + "/" + format(limit)
}

func quotaLimits(q admin.Quota) string {
	var parts []string
	formats := [...]string{"send %d messages/s", "send %d bytes/s", "receive %d messages/s", "receive %d bytes/s", "store %d bytes", "%d topics", "%d queues"}
	for i, rate := range [...]int64{q.SendRate, q.SendBytes, q.ReceiveRate, q.ReceiveBytes, q.StoredBytes, q.Topics, q.Queues} {
		if rate > 0 {
			parts = append(parts, fmt.Sprintf(formats[i], rate))
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "no limit is left, so the quota is deleted")
}

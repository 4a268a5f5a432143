package manage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/cmd/quorate/internal/terminal"
	"github.com/quorate/quorate/internal/filter/sql92"
	"github.com/quorate/quorate/message"
)

// Groups of the tools, as RocketMQ's tools name theirs.
const (
	toolsProducer = "CLIENT_INNER_PRODUCER"
	toolsConsumer = "TOOLS_CONSUMER"
)

func NewMessageCommand() *cobra.Command {
	cmd := cli.Noun("msg", "Send, read and trace messages; manage dead letters", newMessageSend(), newMessageTail(), newMessageGet(), newMessageQuery(), newMessageTrace(),
		newMessageDLQ(), newMessageParked(), newMessageDelayed(), newMessageRecall())
	cli.AddTargetFlag(cmd)
	return cmd
}

func newMessageSend() *cobra.Command {
	var m client.Message
	var properties []string
	var queue int32
	var broker, at, messageGroup string
	var count int
	cmd := &cobra.Command{
		Use: "send TOPIC BODY|-", Short: "Send a message; - reads the body from standard input (exit 1 unless SEND_OK)", Args: cli.Args(2, "TOPIC BODY|-"),
		Example: "  quorate msg send orders hello --tag paid --key order-1042\n  quorate msg send orders reminder --delay 90s",
		RunE: func(cmd *cobra.Command, args []string) error {
			if broker == "" && cmd.Flags().Changed("queue") {
				return cli.Usagef("--queue %d needs --broker: queue ids are per broker", queue)
			}
			if broker != "" && messageGroup != "" {
				return cli.Usagef("--message-group chooses the broker and queue; omit --broker")
			}
			if err := setDeliveryTime(cmd, &m, at); err != nil {
				return err
			}
			m.Topic, m.Body = args[0], []byte(args[1])
			if args[1] == "-" {
				body, err := io.ReadAll(cmd.InOrStdin())
				if err != nil {
					return err
				}
				m.Body = body
			}
			var err error
			if m.Properties, err = parsePairs(properties); err != nil {
				return err
			}
			return cli.WithClient(cmd, client.Config{}, func(ctx context.Context, c *client.Client) error {
				p := c.NewProducer(client.ProducerConfig{Group: toolsProducer, Retries: 2})
				return sendOften(cmd, count, func() (client.SendResult, error) {
					if broker != "" {
						return p.SendTo(ctx, client.Queue{Topic: m.Topic, BrokerName: broker, QueueID: queue}, &m)
					}
					return sendInOrder(ctx, c, p, &m, messageGroup)
				})
			})
		},
	}
	f := cmd.Flags()
	f.StringVarP(&m.Tags, "tag", "t", "", "tag")
	f.StringSliceVarP(&m.Keys, "key", "k", nil, "keys")
	f.IntVar(&m.DelayLevel, "delay-level", 0, "delay level, 1 (1 s) to 18 (2 h)")
	f.Var((*delayFlag)(&m.Delay), "delay", "deliver after this time, such as 90s, 1h30m or 2d")
	f.StringVar(&at, "at", "", "deliver at this local date and time, RFC 3339 time or epoch millisecond")
	f.StringArrayVarP(&properties, "property", "p", nil, "key=value, may be repeated")
	f.StringVar(&messageGroup, "message-group", "", "FIFO message group; chooses the same queue as for gRPC producers")
	f.StringVarP(&broker, "broker", "b", "", "send to this broker name")
	f.Int32VarP(&queue, "queue", "q", 0, "queue id on --broker")
	f.IntVarP(&count, "count", "c", 1, "number of times to send")
	return cmd
}

// sendOften sends and prints each answer. It fails at once with a send, and at the end when an answer proves too little.
func sendOften(cmd *cobra.Command, count int, send func() (client.SendResult, error)) error {
	var unconfirmed []error
	for range count {
		r, err := send()
		if err != nil {
			return err
		}
		if err := printSendResult(cmd, r); err != nil {
			return err
		}
		if err := cli.Confirmed(r); err != nil {
			unconfirmed = append(unconfirmed, err)
		}
	}
	if len(unconfirmed) > 0 {
		return fmt.Errorf("%d of %d sends are not confirmed: %w", len(unconfirmed), count, unconfirmed[0])
	}
	return nil
}

func parsePairs(words []string) (map[string]string, error) {
	pairs := map[string]string{}
	for _, word := range words {
		key, value, ok := strings.Cut(word, "=")
		if !ok {
			return nil, cli.Usagef("property %q is not key=value", word)
		}
		pairs[key] = value
	}
	return pairs, nil
}

func printSendResult(cmd *cobra.Command, r client.SendResult) error {
	result := cli.Fields{
		"status": r.Status, "unique_key": r.ID, "offset_id": r.OffsetID, "topic": r.Queue.Topic, "broker": r.Queue.BrokerName,
		"queue": r.Queue.QueueID, "offset": r.Offset, "durability": cli.OrNull(r.Durability),
		"durable_replicas": cli.NumberOrNull(r.DurableReplicas), "epoch": cli.NumberOrNull(r.MasterEpoch),
	}
	var recall string
	if r.RecallHandle != "" {
		result["recall_handle"], recall = r.RecallHandle, "  recall handle "+r.RecallHandle
	}
	return cli.Emit(cmd, result, "%s  id %s  %s queue %d offset %d  durability %s%s",
		r.Status, r.ID, r.Queue.BrokerName, r.Queue.QueueID, r.Offset, cli.OrDash(r.Durability), recall)
}

func newMessageTail() *cobra.Command {
	var from, tags, sql string
	var count int64
	var follow bool
	cmd := &cobra.Command{
		Use: "tail TOPIC", Short: "Print a topic's messages without changing consumer offsets", Args: cli.Args(1, "TOPIC"),
		Example: "  quorate msg tail orders\n  quorate msg tail orders --from start --follow=false -o json\n" +
			`  quorate msg tail orders --sql "region = 'eu' AND amount > 100"`,
		RunE: func(cmd *cobra.Command, args []string) error {
			o := tailOptions{topic: args[0], from: from, tags: tags, count: count, follow: follow, sql: sql}
			if cmd.Flags().Changed("sql") {
				if tags != "" {
					return cli.Usagef("use either --tags or --sql; SQL92 can test tags, as in TAGS IN ('a', 'b')")
				}
				if _, err := sql92.Compile(sql); err != nil { // RocketMQ would return all messages
					return cli.Usage(err)
				}
			}
			if from != "start" && from != "end" {
				var err error
				if o.at, err = cli.ParseTime(from); err != nil {
					return err
				}
			}
			return cli.WithClient(cmd, client.Config{}, func(ctx context.Context, c *client.Client) error { return tail(ctx, cmd, c, o) })
		},
	}
	f := cmd.Flags()
	f.StringVar(&from, "from", "end", "start, end, now, -1h, a date and time, or milliseconds")
	f.StringVarP(&tags, "tags", "t", "", "only these tags: a || b")
	f.StringVar(&sql, "sql", "", "only messages that match this SQL92 expression; the broker needs enablePropertyFilter=true")
	f.Int64VarP(&count, "count", "c", math.MaxInt64, "stop after this many messages")
	f.BoolVarP(&follow, "follow", "f", true, "wait for more (--follow=false stops at the end)")
	return cmd
}

type tailOptions struct {
	topic, from, tags string
	sql               string
	at                time.Time // where from is neither start nor end
	count             int64
	follow            bool
}

// tail reads all queues of a topic side by side and prints what they hold.
func tail(ctx context.Context, cmd *cobra.Command, c *client.Client, o tailOptions) error {
	queues, err := c.Queues(ctx, o.topic)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out := make(chan *client.Received, 64)
	failures := make(chan error, len(queues))
	var wg sync.WaitGroup
	for _, q := range queues {
		wg.Go(func() { failures <- tailQueue(ctx, c, q, o, out) })
	}
	go func() { wg.Wait(); close(out) }()
	left := o.count
	for m := range out {
		if left > 0 {
			if err := printReceived(cmd, m); err != nil {
				return err
			}
		}
		if left--; left == 0 {
			cancel()
		}
	}
	var errs []error
	for range queues {
		if err := <-failures; err != nil && !errors.Is(err, context.Canceled) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func tailQueue(ctx context.Context, c *client.Client, q client.Queue, o tailOptions, out chan<- *client.Received) error {
	first, end, err := c.Bounds(ctx, q)
	if err != nil {
		return err
	}
	offset := end
	switch o.from {
	case "end":
	case "start":
		offset = first
	default:
		if offset, err = c.OffsetAt(ctx, q, o.at); err != nil {
			return err
		}
	}
	hold := 5 * time.Second
	if !o.follow {
		hold = 0
	}
	for o.follow || offset < end {
		r, err := c.Pull(ctx, client.PullRequest{Group: toolsConsumer, Queue: q, Offset: offset, Expression: o.tags, SQL: o.sql, Hold: hold})
		if err != nil {
			return err
		}
		for _, m := range r.Messages {
			select {
			case out <- m:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if r.Next == offset && len(r.Messages) == 0 && !o.follow {
			return nil
		}
		offset = r.Next
	}
	return nil
}

func printReceived(cmd *cobra.Command, m *client.Received) error {
	if cli.WantsJSON(cmd) {
		return cli.PrintJSONLine(cmd.OutOrStdout(), messageFields(m))
	}
	var more string
	if m.Tags != "" {
		more += " tag=" + m.Tags
	}
	if len(m.Keys) > 0 {
		more += " keys=" + strings.Join(m.Keys, ",")
	}
	return cli.Say(cmd, "%s  %s:%d@%d%s  %s", m.Stored.Format("15:04:05.000"), m.Queue.BrokerName, m.Queue.QueueID, m.Offset, terminal.Line(more), bodyText(m.Body))
}

// messageFields is a message as JSON. The body is base64, and also text if it is valid UTF-8.
func messageFields(m *client.Received) cli.Fields {
	object := cli.Fields{
		"topic": m.Topic, "broker": m.Queue.BrokerName, "queue": m.Queue.QueueID, "offset": m.Offset, "offset_id": m.OffsetID,
		"unique_key": cli.OrNull(m.UniqueKey), "tag": cli.OrNull(m.Tags), "keys": m.Keys, "flag": m.Flag, "reconsume_times": m.ReconsumeTimes,
		"born": cli.RFC3339(m.Born.UnixMilli()), "born_host": m.BornHost, "stored": cli.RFC3339(m.Stored.UnixMilli()), "store_host": m.StoreHost,
		"properties": m.Properties, "body": m.Body, "body_text": nil,
	}
	if utf8.Valid(m.Body) {
		object["body_text"] = string(m.Body)
	}
	return object
}

// bodyText shows a body as text when it is text.
func bodyText(b []byte) string {
	const shown = 1024
	cut := ""
	if len(b) > shown {
		cut = fmt.Sprintf("… (%d bytes)", len(b))
		b = b[:shown]
		for len(b) > 0 && !utf8.Valid(b) && len(b) > shown-utf8.UTFMax {
			b = b[:len(b)-1]
		}
	}
	if utf8.Valid(b) {
		return terminal.Line(string(b)) + cut
	}
	return strconv.QuoteToASCII(string(b)) + cut
}

func newMessageGet() *cobra.Command {
	var topic string
	cmd := &cobra.Command{
		Use: "get ID", Short: "Show one message by offset id, or by unique key with --topic", Args: cli.Args(1, "ID"),
		Example: "  quorate msg get 7F00000100002A9F0000000000000000",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.WithAdmin(cmd, func(ctx context.Context, a *admin.Client) error {
				found, err := findMessages(ctx, a, topic, args[0])
				if err != nil {
					return err
				}
				for _, m := range found {
					if err := printMessage(cmd, m); err != nil {
						return err
					}
				}
				return nil
			})
		},
	}
	cmd.Flags().StringVarP(&topic, "topic", "t", "", "topic; if given, ID is tried as a unique key first")
	return cmd
}

// findMessages takes either id of a message.
func findMessages(ctx context.Context, a *admin.Client, topic, id string) ([]*client.Received, error) {
	if topic != "" {
		found, err := a.FindMessages(ctx, topic, id, true, admin.QueryLimits{Max: 32, End: math.MaxInt64})
		if err != nil || len(found) > 0 {
			return found, err
		}
	}
	if _, _, err := message.ParseOffsetID(id); err != nil {
		if topic == "" {
			return nil, cli.Usagef("%q is not an offset id; a unique key needs --topic", id)
		}
		return nil, fmt.Errorf("message %s %w in topic %s", id, admin.ErrNotFound, topic)
	}
	records, err := a.ViewMessage(ctx, topic, id)
	if err != nil {
		return nil, err
	}
	return client.DecodeRecords("", records)
}

func printMessage(cmd *cobra.Command, m *client.Received) error {
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), m)
	}
	t := cli.NewTable("field", "value")
	t.Add("offset id", m.OffsetID)
	t.Add("unique key", cli.OrDash(m.UniqueKey))
	t.Add("topic", m.Topic)
	t.Add("queue", fmt.Sprintf("%d offset %d", m.Queue.QueueID, m.Offset))
	t.Add("CommitLog offset", m.PhysicalOffset)
	t.Add("born", cli.Millis(m.Born.UnixMilli())+" at "+m.BornHost)
	t.Add("stored", cli.Millis(m.Stored.UnixMilli())+" at "+m.StoreHost)
	t.Add("tag", cli.OrDash(m.Tags))
	t.Add("keys", cli.OrDash(strings.Join(m.Keys, " ")))
	t.Add("reconsume times", m.ReconsumeTimes)
	t.Add("properties", cli.OrDash(cli.JoinPairs(m.Properties)))
	t.Add("body", bodyText(m.Body))
	return t.Print(cmd)
}

func newMessageQuery() *cobra.Command {
	var key string
	var period periodFlags
	var limit int32
	cmd := &cobra.Command{
		Use: "query TOPIC --key KEY", Short: "Find messages by key", Args: cli.Args(1, "TOPIC --key KEY"),
		Example: "  quorate msg query orders --key order-1042 --begin -24h",
		RunE: func(cmd *cobra.Command, args []string) error {
			if key == "" {
				return cli.Usagef("usage: quorate msg query TOPIC --key KEY")
			}
			limits, err := period.limits(limit)
			if err != nil {
				return err
			}
			return cli.WithAdmin(cmd, func(ctx context.Context, a *admin.Client) error {
				found, err := a.FindMessages(ctx, args[0], key, false, limits)
				if err != nil {
					return err
				}
				t := cli.NewTable("stored", "broker", "queue", "offset", "offset id", "unique key")
				for _, m := range found {
					t.Add(cli.TimeCell(m.Stored.UnixMilli()), m.Queue.BrokerName, m.Queue.QueueID, m.Offset, m.OffsetID, cli.OrDash(m.UniqueKey))
				}
				return t.Print(cmd)
			})
		},
	}
	f := cmd.Flags()
	f.StringVarP(&key, "key", "k", "", "message key (required)")
	period.add(cmd)
	f.Int32VarP(&limit, "count", "c", 64, "maximum number of messages")
	return cmd
}

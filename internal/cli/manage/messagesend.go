package manage

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/textfile"
	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/client"
	"github.com/quorate/quorate/internal/conf/units"
)

// lineBytesMax is the size of a remoting frame, so no longer line could be sent.
const lineBytesMax = 16 << 20

// messageSend are the flags of send.
type messageSend struct {
	message                  client.Message
	properties               []string
	queue                    int32
	broker, at, messageGroup string
	lite                     string
	priority                 int32
	count                    int
	lines                    bool

	sent        int
	unconfirmed []error
}

func newMessageSend() *cobra.Command {
	var s messageSend
	cmd := &cobra.Command{
		Use: "send TOPIC BODY|-", Short: "Send a message; - reads the body from standard input (exit 1 unless SEND_OK)",
		Example: "  quorate msg send orders hello --tag paid --key order-1042\n  quorate msg send orders reminder --delay 90s\n" +
			"  quorate msg send chat hello --lite session-1\n  quorate msg send jobs urgent --priority 3\n" +
			"  cat orders.jsonl | quorate msg send orders --lines",
		Args: func(cmd *cobra.Command, args []string) error {
			if !s.lines {
				return cli.Args(2, "TOPIC BODY|-")(cmd, args)
			}
			if len(args) == 2 && args[1] == "-" {
				return nil
			}
			return cli.Args(1, "TOPIC --lines, with the messages on standard input")(cmd, args)
		},
		RunE: s.run,
	}
	f, m := cmd.Flags(), &s.message
	f.StringVarP(&m.Tags, "tag", "t", "", "tag")
	f.StringSliceVarP(&m.Keys, "key", "k", nil, "keys")
	f.IntVar(&m.DelayLevel, "delay-level", 0, "delay level, 1 (1 s) to 18 (2 h)")
	f.DurationVar(&m.Delay, "delay", 0, "deliver after this time, such as 90s, 1h30m or 2d")
	f.StringVar(&s.at, "at", "", "deliver at this local date and time, RFC 3339 time or epoch millisecond")
	f.StringArrayVarP(&s.properties, "property", "p", nil, "key=value, may be repeated")
	f.StringVar(&s.messageGroup, "message-group", "", "FIFO message group; chooses the same queue as for gRPC producers")
	f.StringVar(&s.lite, "lite", "", "send to this lite topic of TOPIC")
	f.Int32Var(&s.priority, "priority", 0, "priority, from 0 (lowest) to the topic's queues - 1")
	f.StringVarP(&s.broker, "broker", "b", "", "send to this broker name")
	f.Int32VarP(&s.queue, "queue", "q", 0, "queue id on --broker, or in a static topic")
	f.IntVarP(&s.count, "count", "c", 1, "number of times to send")
	f.BoolVar(&s.lines, "lines", false, "send each line of standard input that is not empty as a message")
	return cmd
}

func (s *messageSend) run(cmd *cobra.Command, args []string) (err error) {
	if s.broker != "" && s.messageGroup != "" {
		return cli.Usagef("--message-group chooses the broker and queue; omit --broker")
	}
	if err := setDeliveryTime(cmd, &s.message, s.at); err != nil {
		return err
	}
	s.message.Topic = args[0]
	if s.message.Properties, err = parsePairs(s.properties); err != nil {
		return err
	}
	kind, err := s.applyType(cmd)
	if err != nil {
		return err
	}
	return cli.WithClient(cmd, client.Config{}, func(ctx context.Context, c *client.Client) error {
		if err := requireType(ctx, c, args[0], kind); err != nil {
			return err
		}
		if kind == "" {
			s.adaptToType(ctx, cmd, c)
		}
		if err := s.resolveQueue(ctx, cmd, c); err != nil {
			return err
		}
		p := c.NewProducer(client.ProducerConfig{Group: toolsProducer, Retries: 2})
		err := s.eachBody(cmd.InOrStdin(), args, func(body []byte) error { return s.send(ctx, cmd, c, p, body) })
		if err == nil && len(s.unconfirmed) > 0 {
			err = fmt.Errorf("%d of %d sends are not confirmed: %w", len(s.unconfirmed), s.sent, s.unconfirmed[0])
		}
		return err
	})
}

func (s *messageSend) eachBody(in io.Reader, args []string, fn func([]byte) error) error {
	if s.lines {
		return eachLine(in, fn)
	}
	if args[1] != "-" {
		return fn([]byte(args[1]))
	}
	body, err := io.ReadAll(io.LimitReader(in, lineBytesMax+1))
	if err != nil {
		return err
	}
	if len(body) > lineBytesMax {
		return cli.Usagef("standard input is larger than %s, the limit of one request; to send each line as a message, add --lines", units.FormatSize(lineBytesMax))
	}
	return fn(body)
}

// lineSplitter splits at LF and CRLF. Only an input without any LF is split at CR, so the result does not depend on how it arrives.
func lineSplitter() bufio.SplitFunc {
	separator := "" // known once the first line has ended
	return func(data []byte, atEOF bool) (int, []byte, error) {
		if separator == "" {
			switch hasLF := bytes.Contains(data, []byte("\n")); {
			case !hasLF && !atEOF:
				return 0, nil, nil
			case isUTF16(data, hasLF):
				return 0, nil, cli.Usagef("standard input is UTF-16; convert it to UTF-8")
			case hasLF:
				separator = "\n"
			default:
				separator = "\r"
			}
		}
		if line, _, found := bytes.Cut(data, []byte(separator)); found {
			return len(line) + 1, bytes.TrimSuffix(line, []byte("\r")), nil
		}
		return bufio.ScanLines(data, atEOF)
	}
}

// isUTF16 judges the beginning of a text by its byte order mark or its line feeds, and one without line feeds by its zeros.
func isUTF16(head []byte, hasLF bool) bool {
	if !hasLF {
		if _, err := textfile.Decode(head); err != nil {
			return true
		}
	}
	for unit := range slices.Chunk(head, 2) {
		if string(unit) == "\n\x00" || string(unit) == "\x00\n" {
			return true
		}
	}
	return bytes.HasPrefix(head, []byte("\xff\xfe")) || bytes.HasPrefix(head, []byte("\xfe\xff"))
}

// eachLine calls fn for each line that is not empty, without its line end. It stops at the first failure and names the line.
func eachLine(in io.Reader, fn func([]byte) error) error {
	lines := bufio.NewScanner(in)
	lines.Split(lineSplitter())
	lines.Buffer(nil, lineBytesMax)
	number := 1
	for ; lines.Scan(); number++ {
		line := bytes.TrimPrefix(lines.Bytes(), []byte("\ufeff")) // each file of a concatenation may begin with a byte order mark
		if len(line) == 0 {
			continue
		}
		if err := fn(bytes.Clone(line)); err != nil {
			return fmt.Errorf("stopped at line %d: %w", number, err)
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("stopped at line %d: it is longer than %d bytes", number, lineBytesMax)
	}
	return lines.Err()
}

// send sends one body --count times and prints each response. It records the responses that are not SEND_OK, and continues.
func (s *messageSend) send(ctx context.Context, cmd *cobra.Command, c *client.Client, p *client.Producer, body []byte) (err error) {
	m := s.message
	m.Body = body
	for range s.count {
		var r client.SendResult
		if s.broker != "" {
			r, err = p.SendTo(ctx, client.Queue{Topic: m.Topic, BrokerName: s.broker, QueueID: s.queue}, &m)
		} else {
			r, err = sendInOrder(ctx, c, p, &m, s.messageGroup)
		}
		if err != nil {
			return err
		}
		if err := printSendResult(cmd, r); err != nil {
			return err
		}
		s.sent++
		if err := cli.Confirmed(r); err != nil {
			s.unconfirmed = append(s.unconfirmed, err)
		}
	}
	return nil
}

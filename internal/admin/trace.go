package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/client"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
)

// TraceTopic is where clients write message traces by default.
const TraceTopic = names.Trace

// Types of trace events, as RocketMQ clients name them.
const (
	TracePub            = "Pub"
	TraceSubBefore      = "SubBefore"
	TraceSubAfter       = "SubAfter"
	TraceEndTransaction = "EndTransaction"
	TraceRecall         = "Recall"
)

// TraceEvent is one step in the life of a message, as reported by a client.
type TraceEvent struct {
	Type          string
	Time          time.Time // by the client's clock
	MessageID     string    // the unique key
	Group         string    // producer or consumer group
	ClientHost    string
	ClientProcess int    // the low 16 bits of the client's process id; 0 if unknown
	Status        string // success, failed, started (SubBefore), or the transaction state (EndTransaction)
	Topic         string // empty in consumer events
	StoreHost     string // empty in consumer events
	Keys          []string
	CostMillis    int64 // of Pub and SubAfter
	Retries       int64 // earlier deliveries, in consumer events

	requestID string // pairs a SubAfter with its SubBefore
}

// Trace is the result of a trace query.
type Trace struct {
	Events    []TraceEvent // oldest first
	Malformed int          // entries that mention the key but cannot be parsed
	Truncated bool         // the query limit was reached, so more events may exist
}

// Trace reads the events of the messages that id names: it is a unique key, a message key or an offset id. With an error, it still
// returns the events that were found.
func (c *Client) Trace(ctx context.Context, traceTopic, id string, limits QueryLimits) (Trace, error) {
	t, missed := c.traceByKey(ctx, traceTopic, id, limits)
	if _, _, notOffsetID := message.ParseOffsetID(id); missed != nil && !errors.Is(missed, ErrIncomplete) || len(t.Events) > 0 || notOffsetID != nil {
		return t, missed
	}
	records, err := c.ViewMessage(ctx, "", id)
	if errors.Is(err, ErrForeignAddress) { // a unique key can look like an offset id
		return t, missed
	}
	if err != nil {
		return t, err
	}
	found, err := client.DecodeRecords("", records)
	if err != nil || len(found) == 0 || found[0].UniqueKey == "" {
		return t, cmp.Or(err, missed)
	}
	return c.traceByKey(ctx, traceTopic, found[0].UniqueKey, limits)
}

func (c *Client) traceByKey(ctx context.Context, traceTopic, key string, limits QueryLimits) (Trace, error) {
	found, err := c.FindMessages(ctx, traceTopic, key, false, limits)
	if Is(err, protocol.TopicNotExist) {
		err = &explainedError{fmt.Sprintf("trace topic %s does not exist: set traceTopicEnable=true on a broker and enable tracing in the clients; "+
			"with ACL, each client also needs a rule: quorate acl rule set USER Pub Topic:%[1]s", traceTopic), err}
	}
	if Is(err, protocol.NoPermission) && traceTopic == TraceTopic {
		err = fmt.Errorf("%w; that topic has every team's traces, so give your clients a trace topic of their own, and name it with --trace-topic", err)
	}
	if err != nil && len(found) == 0 {
		return Trace{}, err
	}
	t := Trace{Truncated: len(found) >= int(limits.Max)}
	for _, m := range found {
		t.add(m, key)
	}
	t.pair()
	slices.SortStableFunc(t.Events, func(a, b TraceEvent) int { return a.Time.Compare(b.Time) })
	return t, err
}

// add takes the entries about key from a trace message, which batches entries about many messages.
func (t *Trace) add(m *client.Received, key string) {
	host, _, err := net.SplitHostPort(m.BornHost)
	if err != nil {
		host = m.BornHost
	}
	for entry := range strings.SplitSeq(string(m.Body), "\x02") {
		if !strings.Contains(entry, key) {
			continue
		}
		switch e, ok := parseTraceEntry(entry); {
		case !ok:
			t.Malformed++
		case e.MessageID == key, slices.Contains(e.Keys, key), slices.Contains(strings.Split(e.MessageID, ","), key): // a batch lists its ids
			e.ClientHost, e.ClientProcess, e.Time = host, processOf(m.UniqueKey), cmp.Or(e.Time, m.Born)
			t.Events = append(t.Events, e)
		}
	}
}

// pair completes each SubAfter from its SubBefore. Older clients put the group only in the latter.
func (t *Trace) pair() {
	before := map[[2]string]TraceEvent{}
	for _, e := range t.Events {
		if e.Type == TraceSubBefore {
			before[[2]string{e.requestID, e.MessageID}] = e
		}
	}
	for i, e := range t.Events {
		if b, ok := before[[2]string{e.requestID, e.MessageID}]; ok && e.Type == TraceSubAfter {
			t.Events[i].Group, t.Events[i].Retries = cmp.Or(e.Group, b.Group), b.Retries
		}
	}
}

// traceFieldsMax is more than any entry type has.
const traceFieldsMax = 32

// traceFields reads an entry's fields by position, and remembers whether one was missing or invalid.
type traceFields struct {
	values  []string
	invalid bool
}

func (f *traceFields) text(i int) string {
	if i >= len(f.values) {
		f.invalid = true
		return ""
	}
	if f.values[i] == "null" { // how Java clients write an absent value
		return ""
	}
	return f.values[i]
}

func (f *traceFields) number(i int) int64 {
	n, err := strconv.ParseInt(f.text(i), 10, 64)
	f.invalid = f.invalid || err != nil
	return n
}

func (f *traceFields) status(i int) string {
	if strings.EqualFold(f.text(i), "true") {
		return "success"
	}
	return "failed"
}

// parseTraceEntry decodes one entry of a trace message; docs/development/formats/trace.md has the layouts.
func parseTraceEntry(entry string) (TraceEvent, bool) {
	f := traceFields{values: strings.SplitN(entry, "\x01", traceFieldsMax)}
	e := TraceEvent{Type: f.text(0)}
	if e.Type != TraceSubAfter {
		e.Time, e.Group, e.MessageID = time.UnixMilli(f.number(1)), f.text(3), f.text(5)
	}
	switch e.Type {
	case TracePub:
		e.Topic, e.Keys, e.StoreHost, e.CostMillis, e.Status = f.text(4), strings.Fields(f.text(7)), f.text(8), f.number(10), f.status(12)
		if len(f.values) > 13 { // newer clients put the offset id before the status
			e.Status = f.status(13)
		}
	case TraceSubBefore:
		e.requestID, e.Retries, e.Keys, e.Status = f.text(4), f.number(6), strings.Fields(f.text(7)), "started"
	case TraceSubAfter:
		e.requestID, e.MessageID, e.CostMillis, e.Status, e.Keys = f.text(1), f.text(2), f.number(3), f.status(4), strings.Fields(f.text(5))
		if len(f.values) > 8 {
			e.Time, e.Group = time.UnixMilli(f.number(7)), f.text(8)
		}
	case TraceEndTransaction:
		e.Topic, e.Keys, e.StoreHost, e.Status = f.text(4), strings.Fields(f.text(7)), f.text(8), f.text(11)
	case TraceRecall:
		e.Topic, e.Status = f.text(4), f.status(6)
	default:
		return e, false
	}
	return e, !f.invalid
}

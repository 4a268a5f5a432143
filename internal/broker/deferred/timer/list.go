package timer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/share"
	"github.com/quorate/quorate/internal/broker/deferred/dueindex"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/store"
)

// Bounds of the work for one page.
const (
	pageEntriesMax = 200_000
	pageBytesMax   = 2 << 20 // of records
)

// waits reports whether an entry is a timer that has yet to be delivered.
func (t *Timers) waits(e dueindex.Entry) (bool, error) {
	if e.Flags&dueindex.Recall != 0 {
		return false, nil
	}
	return t.index.Pending(e)
}

func (t *Timers) list(ctx context.Context, c remoting.Call[protocol.ListTimersRequest]) (*remoting.Reply, error) {
	var from dueindex.Key
	if c.Header.From != "" {
		due, seq, _ := strings.Cut(c.Header.From, ":")
		from = dueindex.Key{Due: number([]byte(due)), Seq: number([]byte(seq))}
	}
	if from.Due < 0 || from.Seq < 0 {
		return nil, protocol.Errorf(protocol.InvalidParameter, "from=%.64q is invalid; use the value of next in the previous page", c.Header.From)
	}
	if c.Header.Limit < 1 || c.Header.Limit > protocol.TimerPageMax {
		return nil, protocol.Errorf(protocol.InvalidParameter, "limit=%d: must be from 1 to %d", c.Header.Limit, protocol.TimerPageMax)
	}
	if err := t.catchUp(ctx, false); err != nil {
		return nil, err
	}
	own, limited := share.Of(c.Caller())
	page, err := t.page(own, limited, c.Header.Topic, from, int(c.Header.Limit))
	if err != nil {
		return nil, err
	}
	for name, n := range t.index.Counts() {
		if (c.Header.Topic == "" || name == c.Header.Topic) && own.Topic(name) {
			page.Total += n
		}
	}
	if c.Header.From == "" && page.Next == "" {
		page.Total = int64(len(page.Timers))
	}
	body, err := json.Marshal(page)
	return &remoting.Reply{Body: body}, err
}

func (t *Timers) page(own share.Share, limited bool, name string, from dueindex.Key, limit int) (protocol.TimerList, error) {
	page := protocol.TimerList{Timers: []protocol.PendingTimer{}}
	records, hash := reader{log: t.deps.Log}, dueindex.TopicHash([]byte(name))
	var entries, size int
	owned := map[uint32]bool{} // the hashes of the caller's topics, so that no record of another one is read
	for topic := range share.Pick(t.index.Counts(), own.Topic) {
		owned[dueindex.TopicHash([]byte(topic))] = true
	}
	err := t.index.Scan(from, func(e dueindex.Entry) (bool, error) {
		if entries++; entries <= pageEntriesMax {
			if name != "" && e.Topic != hash || limited && !owned[e.Topic] {
				return true, nil
			}
			if waits, err := t.waits(e); !waits {
				return true, err
			}
		}
		if entries > pageEntriesMax || size >= pageBytesMax || len(page.Timers) == limit {
			page.Next = fmt.Sprintf("%d:%d", e.Due, e.Seq)
			return false, nil
		}
		size += int(e.Size)
		timer, err := t.summarize(&records, e)
		if (name == "" || timer.Topic == name) && own.Topic(timer.Topic) && e.Offset >= t.deps.Topics.DroppedBefore(timer.Topic, nil) {
			page.Timers = append(page.Timers, timer)
		}
		return true, err
	})
	return page, err
}

func (t *Timers) summarize(records *reader, e dueindex.Entry) (protocol.PendingTimer, error) {
	timer := protocol.PendingTimer{DueMillis: e.Due, CommitLogOffset: e.Offset}
	r, err := records.record(e, false)
	if errors.Is(err, logread.ErrDamaged) || errors.Is(err, store.ErrRecordExpired) {
		return timer, nil
	}
	m, _ := revive(&r)
	timer.Topic, timer.QueueID, timer.UniqueKey = m.Topic, m.QueueID, r.Properties.Get(message.UniqueKey)
	timer.RecallHandle = t.Handle(m.Topic, min(e.Due, (int64(e.Second)+1)*1000), []byte(timer.UniqueKey))
	return timer, err
}

// Backlog returns the number of pending timers for a topic, and a time in ms up to which all timers are delivered and
// dispatched. It first indexes what is dispatched.
func (t *Timers) Backlog(ctx context.Context, name string) (pending, deliveredThrough int64, err error) {
	deliveredThrough = t.now()
	if err := t.catchUp(ctx, false); err != nil {
		return 0, 0, err
	}
	head, found, err := t.index.Head()
	if found {
		deliveredThrough = min(deliveredThrough, head.Due-1)
	}
	return t.index.Counts()[name], deliveredThrough, err
}

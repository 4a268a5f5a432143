package pull

import (
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/store"
)

// Java's push consumer has one pull of 32 messages in flight per queue, so round trips bound how fast it catches up. It splits a response
// among its listeners, and therefore accepts more than it has asked for. It gets more only while no setting limits its rate.
// The broker asks it for those settings: on a busy machine, the time between two pulls looks like a pullInterval.
const (
	defaultBatch, widthMax = 32, 512
	// cacheDefault is pullThresholdForQueue. A wide response does not fill the consumer's cache beyond it.
	cacheDefault = 1000
	// A consumer is asked after askAfter responses that leave it behind, and again each askEvery, because settings change at run time.
	askAfter, askEvery = 8, time.Second
	reportLife         = 2 * askEvery
	// limitedLife is how long a consumer that has a limit, or does not respond, is not asked again.
	limitedLife = 30 * time.Second
	// slowRead halves the responses, because the connection's other requests may wait for the read.
	slowRead = 50 * time.Millisecond
)

// widths has the size of the responses for each consumer that is behind. Safe for concurrent use.
type widths struct {
	lastWide atomic.Int64 // the latest wideUntil, in Unix ns

	mu     sync.Mutex
	paces  map[member]*pace
	pruned time.Time
}

type member struct {
	conn  uint64
	group string
}

type pace struct {
	width             int
	behind            int // responses since the last question
	askFrom           time.Time
	wideUntil, lastAt time.Time
}

// next returns how many messages a pull may get, or 0 for as many as it asks for.
func (w *widths) next(m member, now time.Time) int {
	if now.UnixNano() >= w.lastWide.Load() {
		return 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if p := w.paces[m]; p != nil && now.Before(p.wideUntil) {
		return p.width
	}
	return 0
}

// leftBehind notes a response after which the queue has more messages. It reports whether to ask the consumer for its settings.
func (w *widths) leftBehind(m member, received time.Time) bool {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.paceOf(m, now)
	switch {
	case !now.Before(p.wideUntil):
		p.width = 2 * defaultBatch
	case now.Sub(received) >= slowRead:
		p.width = max(p.width/2, defaultBatch)
	default:
		p.width = min(p.width*2, widthMax)
	}
	if p.behind++; p.behind < askAfter || now.Before(p.askFrom) {
		return false
	}
	p.behind, p.askFrom = 0, now.Add(askEvery)
	return true
}

func (w *widths) reported(m member, unlimited bool) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if p := w.paceOf(m, now); unlimited {
		p.wideUntil = now.Add(reportLife)
		w.lastWide.Store(p.wideUntil.UnixNano())
	} else {
		p.wideUntil, p.askFrom = now, now.Add(limitedLife)
	}
}

// paceOf also forgets the consumers that have caught up or left. The caller holds mu.
func (w *widths) paceOf(m member, now time.Time) *pace {
	if now.Sub(w.pruned) > limitedLife {
		w.pruned = now
		maps.DeleteFunc(w.paces, func(_ member, p *pace) bool { return now.Sub(p.lastAt) > reportLife && now.After(p.askFrom) })
	}
	if w.paces[m] == nil {
		w.paces[m] = &pace{width: defaultBatch}
	}
	p := w.paces[m]
	p.lastAt = now
	return p
}

// room returns how many messages fit into the cache of what looks like a Java push consumer with the default pullBatchSize, and
// otherwise 0. A broadcasting consumer does not tell what it has consumed.
func (o *op) room() int {
	v := &o.view
	if !o.java || v.MaxMsgNums != defaultBatch || !o.longPoll() || o.lite || v.SysFlag&flagLite != 0 {
		return 0
	}
	if v.SysFlag&flagCommit == 0 {
		return cacheDefault
	}
	return cacheDefault - int(min(max(v.QueueOffset-v.CommitOffset, 0), cacheDefault))
}

func (o *op) member() member { return member{o.x.Conn.ID(), o.group.Name} }

func (o *op) widen() {
	if room := o.room(); room > defaultBatch {
		o.width = min(o.h.widths.next(o.member(), o.x.Received), room)
	}
}

func (o *op) noteBacklog() {
	h, r := o.h, &o.result
	if r.Status != store.Found || r.NextBegin >= r.MaxOffset || o.room() <= defaultBatch || !h.deps.Clients.Pushes(o.view.ConsumerGroup, o.x.Conn.ID()) {
		return
	}
	if m, conn := o.member(), o.x.Conn; h.widths.leftBehind(m, o.x.Received) {
		h.holds.Go(func() {
			unlimited, err := isUnlimited(conn, m.group)
			if err != nil {
				h.deps.Logger.Debug("a consumer does not report its settings; its responses keep their size", "consumer_group", m.group, "error", err)
			}
			h.widths.reported(m, unlimited)
		})
	}
}

// isUnlimited asks a consumer whether it has no pullInterval, and at least the default thresholds of its cache. The batches of
// its listener must not depend on the response's size either. A refusal has no body, and so is an error.
func isUnlimited(conn *remoting.Conn, group string) (bool, error) {
	response, err := askConsumer(conn.Context(), conn, group, unknownClient)
	if err != nil {
		return false, err
	}
	var info struct {
		Settings struct {
			Interval string `json:"pullInterval"`
			Messages string `json:"pullThresholdForQueue"`
			MiB      string `json:"pullThresholdSizeForQueue"`
			Span     string `json:"consumeConcurrentlyMaxSpan"`
			Batch    string `json:"consumeMessageBatchMaxSize"`
		} `json:"properties"`
	}
	if err := fastjson.UnmarshalStrict(response.Body, &info); err != nil {
		return false, err
	}
	atLeast := func(text string, least int) bool {
		n, err := strconv.Atoi(text)
		return err == nil && n >= least
	}
	s := info.Settings
	sameBatches := slices.Contains([]string{"1", "2", "4", "8", "16", "32"}, s.Batch)
	return sameBatches && s.Interval == "0" && atLeast(s.Messages, cacheDefault) && atLeast(s.MiB, 100) && atLeast(s.Span, 2000), nil
}

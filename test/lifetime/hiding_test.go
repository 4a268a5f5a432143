package lifetime

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/protocol"
)

// churnMaxAge is shorter than many outages, so consumers do skip messages.
const churnMaxAge = 5 * time.Second

// hider is the operator who purges churnTopic, and sets its maximum age for a while.
type hider struct {
	*world
	everAged, aging bool // aging: some member may have the maximum age
}

var _ = registerOnce(func(w *world) []action {
	h := &hider{world: w}
	w.onDrain = slices.Insert(w.onDrain, 0, h.endMaxAge)
	w.onUnclean = append(w.onUnclean, func() { h.aging = h.everAged })
	return []action{
		{name: "purge a topic", weight: 2, run: h.purgeAll},
		{name: "purge a topic's older messages", weight: 2, run: h.purgeBefore},
		{name: "set a maximum age for a while", weight: 1, run: h.age},
	}
})

// purge reports whether the request may have had an effect, and whether it is confirmed.
func (h *hider) purge(beforeMillis int64) (possible, confirmed bool) {
	h.findMaster()
	err := h.operate("purge "+churnTopic, func(ctx context.Context) error {
		return h.admin.PurgeTopic(ctx, h.master(), protocol.PurgeTopicRequest{Topic: churnTopic, BeforeMillis: beforeMillis})
	})
	return err == nil || !deletionRefused(err) && !strings.Contains(err.Error(), "purge refused"), err == nil
}

func (h *hider) eachMessage(change func(*entry)) {
	h.ledger.update(func() {
		for _, e := range h.ledger.entries {
			if e.topic == churnTopic {
				change(e)
			}
		}
	})
}

func (h *hider) purgeAll(*rand.Rand) bool {
	began := time.Now()
	possible, confirmed := h.purge(0)
	h.eachMessage(func(e *entry) {
		if possible {
			e.excuse = topicPurged
		}
		e.deleted = e.deleted || confirmed && e.copies == once && !e.acked.IsZero() && e.acked.Before(began)
	})
	return confirmed
}

func (h *hider) purgeBefore(r *rand.Rand) bool {
	before := time.Now().Add(-upTo(r, 20*time.Second)).Truncate(time.Millisecond)
	possible, confirmed := h.purge(before.UnixMilli())
	if possible {
		h.excuseBefore(before)
	}
	h.eachMessage(func(e *entry) {
		plain := e.copies == once && e.due.IsZero() && !e.held
		e.purged = e.purged || confirmed && plain && h.ledger.skew == 0 && !e.acked.IsZero() && e.acked.Before(before)
	})
	return confirmed
}

// excuseBefore excuses the messages that may have reached the topic before a time. One that was still waiting then stays owed.
func (h *hider) excuseBefore(t time.Time) {
	h.eachMessage(func(e *entry) {
		stored := e.sent
		if h.ledger.keepsTime(e) && e.due.After(stored) {
			stored = e.due
		}
		if stored.Add(-h.ledger.skew - time.Millisecond).Before(t) {
			e.excuse = topicPurged
		}
	})
}

func (h *hider) setMaxAge(age time.Duration) error {
	return h.operate("set the maximum age of "+churnTopic+" to "+age.String(), func(ctx context.Context) error {
		config, err := h.admin.TopicConfig(ctx, h.master(), churnTopic)
		if err != nil {
			return err
		}
		return h.admin.PutTopic(ctx, h.master(), config, admin.MaxAgeChange(age))
	})
}

func (h *hider) age(r *rand.Rand) bool {
	h.everAged, h.aging = true, true
	err := h.setMaxAge(churnMaxAge)
	time.Sleep(upTo(r, 4*churnMaxAge))
	h.endMaxAge()
	return err == nil
}

// endMaxAge leaves the younger messages owed.
func (h *hider) endMaxAge() {
	if !h.aging {
		return
	}
	h.findMaster()
	err := h.setMaxAge(0)
	h.aging = err != nil && !admin.Is(err, protocol.TopicNotExist)
	h.excuseBefore(time.Now().Add(-churnMaxAge))
}

package timer

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker/deferred/dueindex"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol"
)

const (
	// repeatWindow is how far apart two attempts of one send can be stored. Clients give a send up within seconds.
	repeatWindow = time.Minute
	// repeatRecordsMax bounds the timers and recalls of one unique key that a recall reads.
	repeatRecordsMax = 64
)

// attempt is a stored timer. Those of one send differ only in their due times.
type attempt struct {
	due    int64
	second uint32
	delay  int64 // in ms; 0 for an absolute time, which gives every attempt the same due time
	body   uint32
}

// repeats returns the due times of the earlier attempts to send the timer of a handle, unless they are recalled already. A client
// that repeats a send gets the handle of its last attempt, and each attempt counts its delay from its own arrival.
//
// A message object that is sent again on purpose has the same unique key. It is no repeat if its delay or body differs, or if it is
// sent after the other timer was due. Later timers are spared too: a producer postpones a timer by sending it again and then
// recalling the old one.
func (t *Timers) repeats(ctx context.Context, h protocol.RecallHandle) (dues []int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	var attempts []attempt
	id, covered := identify([]byte(h.Topic), []byte(h.UniqueKey)), map[uint32]bool{}
	err = t.deps.Log.VisitKey(ctx, topic.WheelTimer, h.UniqueKey, t.deps.Log.Confirmed().Load(), repeatRecordsMax, func(r *message.Record) {
		switch e, _ := describe(r); {
		case e.ID != id || r.PhysicalOffset < t.deps.Topics.DroppedBefore(h.Topic, nil):
		case e.Flags&dueindex.Recall != 0:
			covered[e.Second] = true
		default:
			attempts = append(attempts, attempt{due: e.Due, second: e.Second, delay: delayOf(r), body: r.BodyCRC})
		}
	})
	if err != nil {
		return nil, protocol.Errorf(protocol.SystemError, "recall failed: cannot search for repeated sends of the timer: %v; retry", err)
	}
	second := uint32(t.cfg.slotOf(h.DueMillis) / 1000)
	i := slices.IndexFunc(attempts, func(a attempt) bool { return a.second == second })
	if i < 0 {
		return nil, nil
	}
	named := attempts[i]
	covered[second] = true
	for _, a := range attempts {
		shortlyBefore := a.due < named.due && named.due-a.due < min(named.delay, repeatWindow.Milliseconds())
		if shortlyBefore && !covered[a.second] && a.delay == named.delay && a.body == named.body {
			covered[a.second] = true
			dues = append(dues, a.due)
		}
	}
	return dues, nil
}

// delayOf returns the delay in ms that a timer's producer has requested, or 0 if it gave an absolute time.
func delayOf(r *message.Record) int64 {
	if text, ok := r.Properties.Lookup(delaySecProperty); ok {
		return min(number(text), dueMax) * 1000
	}
	text, _ := r.Properties.Lookup(delayMSProperty)
	return max(number(text), 0)
}

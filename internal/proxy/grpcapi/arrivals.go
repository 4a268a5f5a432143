package grpcapi

import (
	"container/list"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/proxy/forward"
)

// notificationPoll is how long a broker holds a notification request.
const notificationPoll = 5 * time.Second

// arrivals lets receives wait without a POP in flight, so a consumer that has left takes no message. Equal receives share one
// notification request per replica group and are woken one at a time.
//
// Invariant: a watch with waiters is armed, or one of them is awake and will arm it or wake the next.
type arrivals struct {
	mu      sync.Mutex
	watches map[watchKey]*watch
}

type watchKey struct {
	subject
	filter     filter
	orderly    bool
	broker     string
	liteClient string // each has its own lite topics
}

type watch struct {
	key     watchKey
	armed   bool      // a notification request is in flight
	waiters list.List // of *waiter
}

// waiter is one receive's place in the watches of its replica groups.
type waiter struct {
	wake    lifecycle.Signal
	watches []*watch
	places  []*list.Element
}

func (a *arrivals) join(key watchKey, brokers []string) *waiter {
	me := &waiter{wake: lifecycle.NewSignal()}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, key.broker = range brokers {
		w := a.watches[key]
		if w == nil {
			w = &watch{key: key}
			a.watches[key] = w
		}
		me.watches, me.places = append(me.watches, w), append(me.places, w.waiters.PushBack(me))
	}
	return me
}

func (a *arrivals) leave(me *waiter) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, w := range me.watches {
		w.waiters.Remove(me.places[i])
		a.wakeNext(w)
	}
}

// wakeNext restores the invariant. mu is held.
func (a *arrivals) wakeNext(w *watch) {
	switch {
	case w.armed:
	case w.waiters.Len() == 0:
		delete(a.watches, w.key)
	default:
		w.waiters.Front().Value.(*waiter).wake.Raise()
	}
}

// fired returns the replica groups whose notification has ended.
func (a *arrivals) fired(me *waiter) (brokers []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, w := range me.watches {
		if !w.armed {
			brokers = append(brokers, w.key.broker)
		}
	}
	return brokers
}

// arm sends the missing notification requests as c. Any result wakes a waiter, whose own POP then finds the message or the error.
//
// A waiter that is already woken sends none. They would hide from fired which notifications have ended, and so it would never pop.
func (a *arrivals) arm(me *waiter, c *call) {
	if len(me.wake) > 0 {
		return
	}
	for _, w := range me.watches {
		a.mu.Lock()
		armed := w.armed
		w.armed = true
		a.mu.Unlock()
		if armed {
			continue
		}
		h := &protocol.NotificationRequest{
			ConsumerGroup: c.group, Topic: c.topic, QueueID: anyQueue, PollTime: notificationPoll.Milliseconds(),
			Order: &w.key.orderly, ExpType: w.key.filter.kind, Exp: w.key.filter.expression,
		}
		if w.key.liteClient != "" {
			h.Lite, h.ClientID, h.ExpType, h.Exp = new(true), w.key.liteClient, "", ""
		}
		c.origin.session.Forward(w.key.broker, c.request(h, nil), time.Now(), func(r forward.Result) {
			if r.Err == nil && r.Response.Ext.Get("hasMsg") == "true" {
				c.service.sizeOf(source{w.key.subject, w.key.broker}).expectMessages()
			}
			a.mu.Lock()
			defer a.mu.Unlock()
			w.armed = false
			a.wakeNext(w)
		})
	}
	c.origin.session.Flush()
}

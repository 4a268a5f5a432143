package load

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// Outcome is how one attempt to send has ended.
type Outcome int

// The outcomes.
const (
	Acknowledged Outcome = iota
	Refused              // as busy
	Failed
)

// Sender is one connection of a Flood.
type Sender interface {
	// Send does not block, however much is queued. It calls done exactly once, from another goroutine. The attempt began at born.
	Send(born time.Time, done func(Outcome))
	Close() error
}

// Flood is an application whose sends each have the Java client's 3 s.
type Flood struct {
	Senders []Sender
	// Attempts limits the attempts of a send that is refused or loses its connection. They share its timestamp and its deadline, as with
	// Java's asynchronous remoting send. With Renew, each has its own, as with the gRPC SDKs.
	Attempts int
	Renew    bool
	// OwnTimeouts says that the senders apply their own, so that every acknowledgement counts as in time.
	OwnTimeouts bool
	// Bursts makes Offer start the sends of each second within its first fifth.
	Bursts bool

	// InTime, Refusals and Failures count sends, and not attempts. A late acknowledgement is a failure.
	InTime, Refusals, Failures atomic.Int64
	pending                    sync.WaitGroup
}

// Offer starts so many sends a second, whatever the responses, until ctx ends.
func (f *Flood) Offer(ctx context.Context, rate float64) {
	const interval = 5 * time.Millisecond
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for began, n := time.Now(), 0; ctx.Err() == nil; <-tick.C {
		now := time.Now()
		seconds := now.Sub(began).Seconds()
		if whole, part := math.Modf(seconds); f.Bursts {
			seconds = whole + min(5*part, 1)
		}
		for due := int(seconds * rate); n < due && len(f.Senders) > 0; n++ {
			f.pending.Add(1)
			f.attempt(f.Senders[n%len(f.Senders)], now, f.Attempts, f.pending.Done)
		}
	}
}

// Saturate keeps window sends in flight on each connection, until ctx ends. It returns at once.
func (f *Flood) Saturate(ctx context.Context, window int) {
	for _, s := range f.Senders {
		var next func()
		next = func() {
			if ctx.Err() == nil {
				f.attempt(s, time.Now(), 1, next)
			} else {
				f.pending.Done()
			}
		}
		for range window {
			f.pending.Add(1)
			next()
		}
	}
}

func (f *Flood) attempt(s Sender, born time.Time, attempts int, ended func()) {
	deadline := born.Add(requestTimeout)
	s.Send(born, func(o Outcome) {
		now := time.Now()
		switch late := now.After(deadline) && !f.OwnTimeouts; {
		case o == Acknowledged && !late:
			f.InTime.Add(1)
		case attempts > 1 && f.Renew:
			f.attempt(s, now, attempts-1, ended)
			return
		case attempts > 1 && !late:
			f.attempt(s, born, attempts-1, ended)
			return
		case o == Failed || late:
			f.Failures.Add(1)
		default:
			f.Refusals.Add(1)
		}
		ended()
	})
}

// AwaitNormal starts a send every 100 ms, on the connections in turn. It returns how long it took until the start of the first that was
// acknowledged within half a second, or limit.
func (f *Flood) AwaitNormal(limit time.Duration) time.Duration {
	const interval, prompt = 100 * time.Millisecond, time.Second / 2
	normal, began := make(chan time.Duration, limit/interval), time.Now()
	for n := range cap(normal) {
		born := time.Now()
		f.pending.Add(1)
		f.Senders[n%len(f.Senders)].Send(born, func(o Outcome) {
			defer f.pending.Done()
			if o != Acknowledged {
				return
			}
			if f.InTime.Add(1); time.Since(born) < prompt {
				normal <- born.Sub(began)
			}
		})
		select {
		case took := <-normal:
			return took
		case <-time.After(interval):
		}
	}
	return limit
}

// Wait returns when every send has had its response, or its connection is closed.
func (f *Flood) Wait() { f.pending.Wait() }

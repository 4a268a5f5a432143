// Package wait is how tests wait for a condition, on real and on fake time.
package wait

import (
	"cmp"
	"fmt"
	"testing"
	"time"
)

// Option changes how For polls.
type Option func(*policy)

type policy struct {
	limit, pause, pauseMax time.Duration
}

// Within replaces the limit of one minute.
func Within(limit time.Duration) Option { return func(p *policy) { p.limit = limit } }

// Every polls at a fixed interval. Otherwise the pause doubles from 1 ms to 50 ms, because each poll costs CPU time, also on fake time.
func Every(pause time.Duration) Option { return func(p *policy) { p.pause, p.pauseMax = pause, pause } }

// For polls until check returns nil. After a minute it fails the test with the last error, which should describe the state that check
// has seen. check runs on the caller's goroutine, so it may fail the test itself.
func For(tb testing.TB, check func() error, options ...Option) {
	tb.Helper()
	p := policy{limit: time.Minute, pause: time.Millisecond, pauseMax: 50 * time.Millisecond}
	for _, option := range options {
		option(&p)
	}
	deadline := time.Now().Add(p.limit)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			tb.Fatalf("condition not met within %v: %v", p.limit, err)
		}
		time.Sleep(p.pause)
		p.pause = min(2*p.pause, p.pauseMax)
	}
}

// Condition adapts a boolean condition, which cannot describe what it has seen. The message is a value, or a format with its arguments,
// as in testify. It is formatted only when the test fails.
func Condition(holds func() bool, message ...any) func() error {
	return func() error {
		if holds() {
			return nil
		}
		return unmetError(message)
	}
}

type unmetError []any

func (e unmetError) Error() string {
	if len(e) > 1 {
		return fmt.Sprintf(fmt.Sprint(e[0]), e[1:]...)
	}
	return cmp.Or(fmt.Sprint([]any(e)...), "it is still false")
}

// Package synctest is testing/synctest, made safe for the race detector.
//
// In Go 1.26 all timers of a bubble share one context of the race detector. When two threads fire timers at the same moment, the
// test binary dies with SIGSEGV or "ThreadSanitizer: CHECK failed" (https://go.dev/issue/78156). Under the race detector, the
// process therefore runs on one processor while it has a bubble. Remove this package when Go is fixed.
package synctest

import (
	"testing"
	"testing/synctest" //nolint:depguard // the one place that uses it
)

// Test is [synctest.Test].
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	defer enterBubble()()
	synctest.Test(t, f)
}

// Wait is [synctest.Wait].
func Wait() { synctest.Wait() }

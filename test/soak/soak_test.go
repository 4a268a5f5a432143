package soak

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLedgerReportsViolations(t *testing.T) {
	both := []Observation{Consumed, Stored}
	for name, c := range map[string]struct {
		outcome Outcome
		delay   time.Duration
		body    []byte
		seen    []Observation
		sending bool
		want    error
	}{
		"delivered":        {outcome: Acknowledged, body: Body(0), seen: both},
		"failed send":      {outcome: Unknown},
		"not yet due":      {outcome: Acknowledged, delay: time.Hour},
		"not stored":       {outcome: Acknowledged, body: Body(0), seen: []Observation{Consumed}, want: ErrLost},
		"not redelivered":  {outcome: Acknowledged, body: Body(0), seen: []Observation{Rejected, Stored}, want: ErrLost},
		"early":            {outcome: Acknowledged, delay: time.Millisecond, body: Body(0), seen: both, want: ErrEarly},
		"rolled back":      {outcome: Forbidden, body: Body(0), seen: []Observation{Stored}, want: ErrForbidden},
		"truncated":        {outcome: Unknown, body: Body(0)[:100], seen: both, want: ErrCorrupt},
		"never sent":       {outcome: Unknown, body: Body(1), seen: both, want: ErrCorrupt},
		"acked twice":      {outcome: Acknowledged, body: Body(0), seen: []Observation{Consumed, Acked, Stored, Consumed, Acked}, want: ErrReturned},
		"two copies acked": {outcome: Acknowledged, body: Body(0), seen: []Observation{Consumed, Acked, Stored, Stored, Acked}},
		"stalled":          {outcome: Unknown, sending: true, want: ErrStalled},
	} {
		synctest.Test(t, func(t *testing.T) {
			var l Ledger
			l.Begin(time.Now().Add(c.delay))
			for _, how := range c.seen { // a delivery can precede the send's response
				l.Observe(c.body, how)
			}
			l.End(0, c.outcome)
			time.Sleep(2 * time.Minute)
			require.ErrorIs(t, l.Check(time.Minute, c.sending), c.want, name)
		})
	}
}

func TestLedgerAllowsOneCopyPerReplicaGroup(t *testing.T) {
	var l Ledger
	l.Begin(time.Now())
	l.ReadBack(Body(0), "a")
	l.ReadBack(Body(0), "b")
	require.NoError(t, l.Check(time.Hour, false))
	l.ReadBack(Body(0), "a")
	require.ErrorIs(t, l.Check(time.Hour, false), ErrTwice)
}

func TestCompareDetectsLeaks(t *testing.T) {
	for name, c := range map[string]struct {
		at   func(minute int) int
		flat bool
	}{
		"warm-up":       {func(m int) int { return 10 * min(m, 7) }, true},
		"final spike":   {func(m int) int { return 20 + 500*(m/28) }, true},
		"one per fault": {func(m int) int { return 10 + m }, false},
	} {
		var samples []float64
		for minute := range 30 {
			samples = append(samples, float64(c.at(minute)))
		}
		for _, r := range []Resource{Heap, Resident, Goroutines, Descriptors} {
			_, _, flat := r.Compare(samples)
			require.Equal(t, c.flat, flat, "%s: %s", r.Name, name)
		}
	}
}

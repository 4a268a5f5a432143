package lifecycle

import (
	"context"
	"time"
)

// An idle server spends most of its CPU time on waking up, and little on what its background tasks then check. Tasks that poll at
// multiples of their period on the wall clock share one wake-up, also with the heartbeats.

// UntilPoll returns the time to the next multiple of period. It is positive and at most period, whatever the clock says.
func UntilPoll(period time.Duration) time.Duration {
	return period - time.Duration(max(time.Now().UnixNano(), 0))%period
}

// Poll is Sleep until the next multiple of period.
func Poll(ctx context.Context, period time.Duration) bool { return Sleep(ctx, UntilPoll(period)) }

// NewPollTicker returns a ticker that ticks at the multiples of period. Its first tick may take up to two periods.
func NewPollTicker(period time.Duration) *time.Ticker {
	ticker := time.NewTicker(period)
	if shift := UntilPoll(period); shift < period {
		time.AfterFunc(shift, func() { ticker.Reset(period) }) // a ticker that was stopped meanwhile has no reader, and is collected
	}
	return ticker
}

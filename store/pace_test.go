package store

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDispatchPausesOnlyAtAHighRate(t *testing.T) {
	var p pacer
	var records uint64
	now := time.Unix(1, 0)
	pausesInASecond := func(perMillisecond uint64) (pauses int) {
		for range 1000 {
			now, records = now.Add(time.Millisecond), records+perMillisecond
			if p.busy(now, records) {
				pauses++
			}
		}
		return pauses
	}
	require.Zero(t, pausesInASecond(9))
	require.Greater(t, pausesInASecond(11), 800)
	require.Less(t, pausesInASecond(1), 200)
	require.Zero(t, pausesInASecond(1))
}

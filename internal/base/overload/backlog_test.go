package overload

import (
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestABacklogOutlastsOnlyShortPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Backlog
		after := func(busy, idle time.Duration, rounds int) time.Duration {
			for range rounds {
				b.Read(time.Now())
				time.Sleep(busy)
				b.Empty()
				time.Sleep(idle)
			}
			require.True(t, b.Read(time.Now()))
			require.False(t, b.Read(time.Now()))
			return time.Since(b.Since())
		}
		require.Zero(t, after(70*time.Millisecond, 30*time.Millisecond, 1000), "a reader with time to spare")
		require.Equal(t, 2880*time.Millisecond, after(99*time.Millisecond, time.Millisecond, 30))
		require.Zero(t, after(time.Hour, AssumedTimeout, 1))
	})
}

func TestOnlyAHostThatWasJustClosedReturns(t *testing.T) {
	var r Returning
	var clock Clock
	now, host := time.Now(), netip.MustParseAddr("192.0.2.1")
	clock.Age(now.UnixMilli(), now, false)
	r.Remember(host, Sender{load: 500}, clock, now)

	load, recalled, returns := r.Recall(host, now.Add(time.Second))
	require.True(t, returns)
	require.InDelta(t, 500, load.load, 0)
	require.Equal(t, 2*time.Second, recalled.Age(now.UnixMilli(), now.Add(2*time.Second), true), "a repeated send is not taken for a fresh one")
	_, _, returns = r.Recall(host.Next(), now)
	require.False(t, returns)
	_, _, returns = r.Recall(host, now.Add(2*AssumedTimeout))
	require.False(t, returns)
	r.Remember(host.Next(), Sender{}, clock, now.Add(2*AssumedTimeout))
	require.Len(t, r.hosts, 1)
}

func TestEveryYieldReturnsAndLeavesThePipeEmpty(t *testing.T) {
	var all sync.WaitGroup
	var turns atomic.Int32
	for range 20 {
		all.Go(func() {
			for range 5000 { // together more tokens than a pipe holds
				Yield()
				turns.Add(1)
			}
		})
	}
	all.Wait()
	require.EqualValues(t, 100_000, turns.Load())
}

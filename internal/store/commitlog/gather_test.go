package commitlog_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/store/commitlog"
)

// These tests run on fake time, so their durations are exact.
const (
	fsyncTime = 300 * time.Microsecond
	loadTime  = 2 * time.Second
)

// underLoad runs load against a log with sync flush, and returns its counters once everything is durable.
func underLoad(t *testing.T, wait time.Duration, load func(send func() commitlog.Appended, l *started)) (stats commitlog.Stats) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cfg, disk := testConfig("/log"), vfs.NewCrashable()
		cfg.SyncFlush, cfg.GroupCommitWait, cfg.FileSize, cfg.TailBytes = true, wait, 8<<20, 1<<20
		l := start(t, cfg, disk, commitlog.Recovery{})
		synctest.Wait()
		disk.SlowSyncs("/log/", fsyncTime)
		var q commitlog.QueueCounter
		load(func() commitlog.Appended { return l.append(t, &q, msg("T", nil)) }, l)
		require.NoError(t, l.Durable().Wait(t.Context(), l.Appended().Load()))
		stats = l.Stats()
	})
	return stats
}

// sendAt sends at random times, without waiting for flushes.
func sendAt(rate float64, send func() commitlog.Appended) {
	random := rand.New(rand.NewPCG(1, 1))
	for range int(rate * loadTime.Seconds()) {
		send()
		time.Sleep(time.Duration(random.ExpFloat64() / rate * float64(time.Second)))
	}
}

func TestIndependentSendsShareFlushes(t *testing.T) {
	load := func(send func() commitlog.Appended, _ *started) { sendAt(2000, send) }
	without, with := underLoad(t, 0, load), underLoad(t, 2*time.Millisecond, load)
	require.Equal(t, without.Records, with.Records)
	require.Less(t, with.Flushes, without.Flushes/2)
}

func TestIndependentBatchesShareFlushes(t *testing.T) {
	load := func(_ func() commitlog.Appended, l *started) {
		var q commitlog.QueueCounter
		sendAt(2000, func() commitlog.Appended {
			at, _, err := l.AppendBatch(slices.Repeat([]message.Message{msg("T", nil)}, 16), nil, &q, nil)
			require.NoError(t, err)
			l.Kick(false)
			return at
		})
	}
	require.Less(t, underLoad(t, 2*time.Millisecond, load).Flushes, underLoad(t, 0, load).Flushes/2)
}

func TestSynchronousProducersKeepTheirRate(t *testing.T) {
	for _, producers := range []int{1, 2, 8, 40} {
		t.Run(fmt.Sprint(producers), func(t *testing.T) {
			load := func(send func() commitlog.Appended, l *started) {
				var wg sync.WaitGroup
				end := time.Now().Add(loadTime / 4)
				for i := range producers {
					random := rand.New(rand.NewPCG(1, uint64(i)))
					wg.Go(func() {
						for time.Now().Before(end) && l.Durable().Wait(context.Background(), send().End) == nil {
							time.Sleep(time.Duration(200+random.IntN(500)) * time.Microsecond) // the round trip
						}
					})
				}
				wg.Wait()
			}
			without, with := underLoad(t, 0, load), underLoad(t, 2*time.Millisecond, load)
			require.GreaterOrEqual(t, with.Records, without.Records*97/100)
			if producers == 1 {
				require.Equal(t, without, with)
			}
		})
	}
}

func TestWaitsEndWhenTheRateFalls(t *testing.T) {
	underLoad(t, 2*time.Millisecond, func(send func() commitlog.Appended, l *started) {
		sendAt(2000, send)
		var latencies []time.Duration
		for range 20 {
			time.Sleep(10 * time.Millisecond)
			began := time.Now()
			require.NoError(t, l.Durable().Wait(context.Background(), send().End))
			latencies = append(latencies, time.Since(began))
		}
		require.Equal(t, 2*time.Millisecond+fsyncTime, latencies[0])
		for _, latency := range latencies[8:] {
			require.Equal(t, fsyncTime, latency)
		}
	})
}

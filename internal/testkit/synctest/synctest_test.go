package synctest_test

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/testkit/synctest"
)

// With testing/synctest, the race detector crashes in this test.
func TestGoroutinesOfABubbleFireTimersAtOnce(t *testing.T) {
	procs := runtime.GOMAXPROCS(0)
	t.Run("bubbles", func(t *testing.T) {
		for range 2 {
			t.Run("parallel", func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(*testing.T) {
					var all sync.WaitGroup
					for range 4 {
						all.Go(func() {
							for range 20_000 {
								<-time.After(0)
							}
						})
					}
					all.Wait()
				})
			})
		}
	})
	require.Equal(t, procs, runtime.GOMAXPROCS(0), "later tests have all processors again")
}

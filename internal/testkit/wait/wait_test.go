package wait_test

import (
	"fmt"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/testkit/wait"
)

type recorder struct {
	testing.TB

	failure string
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func failureOf(t *testing.T, check func() error, options ...wait.Option) string {
	t.Helper()
	r := &recorder{TB: t}
	var running sync.WaitGroup
	running.Go(func() { wait.For(r, check, options...) })
	running.Wait()
	return r.failure
}

func TestTimeoutPrintsTheLastStateSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		polls := 0
		check := func() error { polls++; return fmt.Errorf("poll %d", polls) }
		require.Equal(t, "condition not met within 2.5s: poll 4", failureOf(t, check, wait.Within(2500*time.Millisecond), wait.Every(time.Second)))

		never := func() bool { return false }
		require.Equal(t, "condition not met within 1m0s: 100% of broker 2", failureOf(t, wait.Condition(never, "100%% of broker %d", 2)))
		require.Equal(t, "condition not met within 1m0s: 100%", failureOf(t, wait.Condition(never, "100%")))
		require.Equal(t, "condition not met within 1m0s: it is still false", failureOf(t, wait.Condition(never)))
	})
}

func TestWaitingEndsWithTheFirstSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		polls := 0
		require.Empty(t, failureOf(t, wait.Condition(func() bool { polls++; return polls == 3 })))
		require.Equal(t, 3, polls)
	})
}

package authority

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestHeartbeatsAlignAndAreNeverLate(t *testing.T) {
	const period = 500 * time.Millisecond
	for wallMillis, want := range map[int64]time.Duration{7000: period, 7001: period - time.Millisecond, 7499: time.Millisecond, -3: period} {
		require.Equal(t, want, toNextBeat(wallMillis, period), wallMillis)
	}
	require.Equal(t, time.Microsecond, toNextBeat(7001, time.Microsecond))
}

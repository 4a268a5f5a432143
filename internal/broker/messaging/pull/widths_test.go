package pull

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSlowReadsHalveTheResponses(t *testing.T) {
	w, m := widths{paces: map[member]*pace{}}, member{1, "g"}
	after := func(read time.Duration) int {
		w.reported(m, true)
		w.leftBehind(m, time.Now().Add(-read))
		return w.paces[m].width
	}
	const fast = -time.Hour // however long the test is descheduled
	for _, want := range []int{64, 128, 256, 512, 512} {
		require.Equal(t, want, after(fast))
	}
	for _, want := range []int{256, 128, 64, 32, 32} {
		require.Equal(t, want, after(slowRead))
	}
	require.Equal(t, 64, after(fast))
}

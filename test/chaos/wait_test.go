//go:build chaos

package chaos

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/testkit/wait"
)

// eventually waits until it is so. said is what a failure shows beside what.
func eventually(t *testing.T, what string, said func() string, ok func() bool) {
	t.Helper()
	wait.For(t, wait.Condition(ok, "%s\n%s", what, lazyText(said)), wait.Within(patience), wait.Every(5*time.Millisecond))
}

// await waits until n more sends were acknowledged. However long that takes, each time one more has to come.
func (l *ledger) await(t *testing.T, n int64, said func() string) {
	t.Helper()
	for want := l.acked.Load() + n; l.acked.Load() < want; {
		had := l.acked.Load()
		eventually(t, "nothing is acknowledged", said, func() bool { return l.acked.Load() > had })
	}
}

// enough waits until so many sends were acknowledged in all that a comparison shows something.
func (l *ledger) enough(t *testing.T, said func() string) {
	t.Helper()
	const least = 500
	l.await(t, least-l.acked.Load(), said)
}

// refuses waits until n sends that begin from now on are not acknowledged, and requires that none is.
func (l *ledger) refuses(t *testing.T, n int, why string, said func() string) {
	t.Helper()
	from, acked := time.Now(), 0
	eventually(t, "sends are neither acknowledged nor refused", said, func() bool {
		var not int
		acked, not = l.since(from)
		return acked > 0 || not >= n
	})
	require.Zero(t, acked, why)
}

// lazyText is computed only when it is printed.
type lazyText func() string

func (f lazyText) String() string { return f() }

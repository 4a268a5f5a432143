package certexpiry

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

type sourceFunc func() time.Time

func (f sourceFunc) CertificateExpiry() time.Time { return f() }

func TestWatchLogsDailyUntilRenewal(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		name             string
		run              time.Duration
		warnings, errors int
	}{
		{"more than 30 days left", 9 * day, 0, 0},
		{"30 days left", 10 * day, 1, 0},
		{"expired", 41 * day, 30, 2},
		{"renewed", 99 * day, 30, 5},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				source := sourceFunc(func() time.Time {
					if time.Since(start) >= 45*day {
						return start.Add(1000 * day)
					}
					return start.Add(40*day - time.Hour)
				})
				ctx, cancel := context.WithTimeout(t.Context(), c.run+time.Minute)
				defer cancel()
				var log strings.Builder
				require.NoError(t, Watch(ctx, source, slog.New(slog.NewTextHandler(&log, nil))))
				require.Equal(t, c.warnings, strings.Count(log.String(), "level=WARN"))
				require.Equal(t, c.errors, strings.Count(log.String(), "level=ERROR"))
			})
		})
	}
}

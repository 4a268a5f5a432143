package ratelog_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/observe/ratelog"
)

func TestLasting(t *testing.T) {
	type attempts struct {
		err     string // "" succeeds
		seconds int    // one attempt in each
	}
	fault := func(l *slog.Logger, failed, ended string) *ratelog.Lasting {
		return ratelog.Fault(l, slog.LevelError, failed, ended)
	}
	for name, c := range map[string]struct {
		lasting  func(*slog.Logger, string, string) *ratelog.Lasting
		attempts []attempts
		want     []string
	}{
		"short absences": {ratelog.Absence, []attempts{{"", 5}, {"a", 30}, {"", 5}, {"a", 30}}, []string{"INFO down a", "INFO up 30s", "INFO down a"}},
		"long absence": {
			ratelog.Absence,
			[]attempts{{"a", 4000}, {"", 5}},
			[]string{"INFO down a", "WARN down a 30s", "WARN down a 1h0m30s", "INFO up 1h6m40s"},
		},
		"short consequence": {ratelog.Consequence, []attempts{{"a", 30}, {"", 5}}, nil},
		"long consequence":  {ratelog.Consequence, []attempts{{"a", 31}, {"", 5}}, []string{"WARN down a 30s", "INFO up 31s"}},
		"changing causes": {
			fault,
			[]attempts{{"a1", 1}, {"a2", 1}, {"b", 1}, {"a3", 1}, {"c", 1}, {"d", 1}, {"", 1}},
			[]string{"ERROR down a1", "ERROR down b 2s", "ERROR down c 4s", "INFO up 6s"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log lines
				l := c.lasting(slog.New(&log), "down", "up")
				for _, a := range c.attempts {
					for range a.seconds {
						var err error
						if a.err != "" {
							err = errors.New(a.err)
						}
						l.Report(t.Context(), err)
						time.Sleep(time.Second)
					}
				}
				require.Equal(t, c.want, log.all)
			})
		})
	}
}

func TestLastingIgnoresWrappersAndAbortedAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log lines
		l, cause := ratelog.Fault(slog.New(&log), slog.LevelWarn, "down", "up"), errors.New("a")
		l.Report(t.Context(), cause)
		l.Report(t.Context(), errors.Join(fmt.Errorf("read: %w", cause), errors.New("close")))
		aborted, cancel := context.WithCancel(t.Context())
		cancel()
		l.Report(aborted, aborted.Err())
		l.Reset()
		l.Report(t.Context(), nil)
		l.Report(t.Context(), cause)
		require.Equal(t, []string{"WARN down a", "WARN down a"}, log.all)
	})
}

// lines keeps the level, message and values of each record above debugging.
type lines struct {
	slog.Handler
	all []string
}

func (*lines) Enabled(_ context.Context, level slog.Level) bool { return level > slog.LevelDebug }

func (l *lines) Handle(_ context.Context, r slog.Record) error {
	words := []string{r.Level.String(), r.Message}
	for a := range r.Attrs {
		words = append(words, a.Value.String())
	}
	l.all = append(l.all, strings.Join(words, " "))
	return nil
}

package ratelog

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
)

const (
	// grace is how long a peer may be absent before that is a warning. It covers a restart, which looks like a crash to others.
	grace = 30 * time.Second
	// Reminder is the time between the lines about a failure that lasts.
	Reminder = time.Hour
	// causesMax bounds the lines between two reminders, because the text of some errors differs at every attempt.
	causesMax = 3
)

// Lasting logs a failure that is met again at every attempt: its start, a change of its cause, a reminder and its end. The other
// attempts are logged for debugging only. It has no timer, so its owner reports every attempt. Safe for concurrent use.
type Lasting struct {
	logger        *slog.Logger
	failed, ended string
	early, level  slog.Level // of the failure within the grace period, and after it
	grace         time.Duration

	mu       sync.Mutex
	since    time.Time // zero while the attempts succeed
	reminded time.Time // zero within the grace period
	causes   []string  // logged since reminded
}

// Absence is the failure to reach a peer. It is information at first, and a warning once it has lasted 30 s. failed and ended are the
// messages; ended may be empty if the owner reports only failures, and calls Reset.
func Absence(logger *slog.Logger, failed, ended string) *Lasting {
	return &Lasting{logger: logger, failed: failed, ended: ended, early: slog.LevelInfo, level: slog.LevelWarn, grace: grace}
}

// Consequence is a failure that usually follows from an Absence which is logged elsewhere. It is logged only once it has lasted 30 s.
func Consequence(logger *slog.Logger, failed, ended string) *Lasting {
	return &Lasting{logger: logger, failed: failed, ended: ended, early: slog.LevelDebug, level: slog.LevelWarn, grace: grace}
}

// Fault is a failure that no planned operation causes, so it has its level from the start.
func Fault(logger *slog.Logger, level slog.Level, failed, ended string) *Lasting {
	return &Lasting{logger: logger, failed: failed, ended: ended, level: level}
}

// Report takes the result of an attempt, with attributes for its line. It ignores an attempt that the end of ctx may have aborted.
func (l *Lasting) Report(ctx context.Context, err error, args ...any) {
	if ctx.Err() != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil && l.since.IsZero() {
		return
	}
	now := time.Now()
	message, level, about := l.ended, slog.LevelInfo, slices.Clone(args)
	if err != nil {
		message, level, about = l.failed, l.fail(now, err), append(about, "error", err)
	} else if l.reminded.IsZero() {
		level = l.early
	}
	if lasted := now.Sub(l.since).Round(time.Second); lasted > 0 {
		about = append(about, "failed_for", lasted)
	}
	if err == nil {
		l.since, l.reminded = time.Time{}, time.Time{}
	}
	l.logger.Log(ctx, level, message, about...) //nolint:sloglint // the constructors' callers pass literals
}

// Reset forgets a failure without a line, because it no longer matters or the owner logs its end.
func (l *Lasting) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since, l.reminded = time.Time{}, time.Time{}
}

// fail counts a failed attempt and returns the level of its line. mu is held.
func (l *Lasting) fail(now time.Time, err error) slog.Level {
	first := l.since.IsZero()
	if first {
		l.since = now
	}
	switch cause := rootCause(err); {
	case now.Sub(l.since) < l.grace:
		if first {
			return l.early
		}
	case l.reminded.IsZero() || now.Sub(l.reminded) >= Reminder:
		l.reminded, l.causes = now, []string{cause}
		return l.level
	case len(l.causes) < causesMax && !slices.Contains(l.causes, cause):
		l.causes = append(l.causes, cause)
		return l.level
	}
	return slog.LevelDebug
}

// rootCause omits what differs between attempts that fail alike: the wrapping errors, and numbers such as ports and durations.
func rootCause(err error) string {
	for {
		next := errors.Unwrap(err)
		if joined, ok := err.(interface{ Unwrap() []error }); ok && len(joined.Unwrap()) > 0 {
			next = joined.Unwrap()[0]
		}
		if next == nil {
			return strings.Join(strings.FieldsFunc(err.Error(), unicode.IsDigit), "")
		}
		err = next
	}
}

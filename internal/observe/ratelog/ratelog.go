// Package ratelog keeps repetition from filling a log. New passes a few records with one message in a minute, and counts the rest.
// It relies on messages being constant, which the linter sees to: what differs is in attributes. Lasting logs a failure that a retry
// loop meets again and again.
package ratelog

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	period = time.Minute
	// burst is how many records of one message pass in a period.
	burst = 10
	// messagesMax bounds what is remembered; messages beyond it share one count.
	messagesMax = 1024
)

// New returns a logger that writes to l, with the limit. Safe for concurrent use.
func New(l *slog.Logger) *slog.Logger {
	return slog.New(&handler{next: l.Handler(), counts: &counts{of: map[string]*count{}}})
}

type handler struct {
	next   slog.Handler
	counts *counts // shared by all that are derived
}

type counts struct {
	mu sync.Mutex
	of map[string]*count
}

type count struct {
	since        time.Time
	seen, missed int
}

// Enabled implements slog.Handler.
func (h *handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

// WithAttrs implements slog.Handler.
func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &handler{next: h.next.WithAttrs(attrs), counts: h.counts}
}

// WithGroup implements slog.Handler.
func (h *handler) WithGroup(name string) slog.Handler {
	return &handler{next: h.next.WithGroup(name), counts: h.counts}
}

// Handle implements slog.Handler. Records for debugging pass: who asks for them wants all.
func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level <= slog.LevelDebug {
		return h.next.Handle(ctx, r)
	}
	pass, last, missed := h.counts.take(r.Message, r.Time)
	if !pass {
		return nil
	}
	if missed > 0 || last {
		r = r.Clone()
	}
	if missed > 0 {
		r.AddAttrs(slog.Int("not_logged_before", missed))
	}
	if last {
		r.AddAttrs(slog.String("further", "not logged for up to a minute"))
	}
	return h.next.Handle(ctx, r)
}

// take counts a record: whether it passes, whether it is the last of its period, how many before it did not pass.
func (c *counts) take(message string, now time.Time) (pass, last bool, missed int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.of[message]
	if n == nil && len(c.of) >= messagesMax {
		message = ""
		n = c.of[message]
	}
	if n == nil {
		n = &count{since: now}
		c.of[message] = n
	}
	if age := now.Sub(n.since); age >= period || age < 0 {
		*n = count{since: now, missed: n.missed}
	}
	if n.seen++; n.seen > burst {
		n.missed++
		return false, false, 0
	}
	missed, n.missed = n.missed, 0
	return true, n.seen == burst, missed
}

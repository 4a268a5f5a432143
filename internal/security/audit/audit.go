// Package audit records administrative changes and denied requests in a server's log, whatever its level.
package audit

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/protocol"
)

const (
	// Denials are limited per window, both in total and for each user and request.
	window           = time.Minute
	denialsMax       = 100
	denialsPerKeyMax = 5
	// valueBytesMax bounds a value, which a client may have chosen.
	valueBytesMax = 1024

	changeMessage = "administrative change"
)

// Entry describes a request. It must not contain a secret.
type Entry struct {
	User     string
	Address  string
	Request  string
	Resource string
	Detail   string
}

// Log is safe for concurrent use.
type Log struct {
	handler slog.Handler

	mu         sync.Mutex
	since      time.Time
	logged     map[[2]string]int // by user and request
	total      int
	suppressed int
}

// New needs a logger without a rate limit.
func New(logger *slog.Logger) *Log {
	return &Log{handler: logger.With("component", "audit").Handler(), logged: map[[2]string]int{}}
}

// Change records an administrative request and its outcome.
func (l *Log) Change(e Entry, result protocol.ResponseCode) {
	l.write(slog.LevelInfo, changeMessage, e, slog.String("result", result.String()))
}

// Denial records a refused request. Those over the limit are counted in the next line that is written.
func (l *Log) Denial(e Entry, reason string) {
	if suppressed, ok := l.admit([2]string{clip(e.User), e.Request}); ok {
		l.write(slog.LevelWarn, "access denied", e, slog.String("reason", clip(reason)), slog.Int("suppressed", suppressed))
	}
}

func (l *Log) admit(key [2]string) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.Sub(l.since) >= window {
		l.since, l.total = now, 0
		clear(l.logged)
	}
	if l.total >= denialsMax || l.logged[key] >= denialsPerKeyMax {
		l.suppressed++
		return 0, false
	}
	l.total++
	l.logged[key]++
	suppressed, l.suppressed = l.suppressed, 0
	return suppressed, true
}

func (l *Log) write(level slog.Level, message string, e Entry, outcome ...slog.Attr) {
	r := slog.NewRecord(time.Now(), level, message, 0)
	for _, field := range [][2]string{{"user", e.User}, {"address", e.Address}, {"request", e.Request}, {"resource", e.Resource}, {"detail", e.Detail}} {
		if field[1] != "" {
			r.AddAttrs(slog.String(field[0], clip(field[1])))
		}
	}
	r.AddAttrs(outcome...)
	_ = l.handler.Handle(context.Background(), r) // there is nowhere to report a failure of the log
}

func clip(text string) string { return clipTo(text, valueBytesMax) }

func clipTo(text string, bytesMax int) string {
	if len(text) > bytesMax {
		return text[:bytesMax] + "…"
	}
	return text
}

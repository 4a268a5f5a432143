package cli

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/admin"
)

// PositionSyntax is the help text for what ParsePosition reads.
const PositionSyntax = "start, end, now, -1h, -2d, a date and time, or epoch milliseconds"

const (
	// plausibleSince is 2001-09-09, when epoch milliseconds got their 13 digits. A smaller number is probably seconds or an offset.
	plausibleSince = 1_000_000_000_000
	// clockSkew is how far a time may lie ahead before it earns a warning.
	clockSkew = time.Minute
)

var errDuration = errors.New("use numbers with units, such as 500ms, 90s, 1h30m or 2d")

// timeLayouts without a zone are local time. The last is mqadmin's, with a dot before the milliseconds.
var timeLayouts = []string{
	time.DateTime, "2006-01-02 15:04", time.DateOnly, time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02#15:04:05",
}

// ParseDuration reads Go's durations, which may begin with a whole number of days.
func ParseDuration(text string) (time.Duration, error) {
	unsigned := strings.TrimLeft(text, "+-")
	before, rest, found := strings.Cut(unsigned, "d")
	if days, err := strconv.ParseUint(before, 10, 32); found && err == nil {
		text = fmt.Sprintf("%s%dh%s", text[:len(text)-len(unsigned)], 24*days, rest)
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, errDuration
	}
	return d, nil
}

// ParseTime reads `now`, milliseconds since the epoch, a duration back (`-1h`, `-2d`), or a date and time.
func ParseTime(text string) (time.Time, error) { return parseTime(text, time.Now()) }

func parseTime(text string, now time.Time) (time.Time, error) {
	if text == "now" {
		return now, nil
	}
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil && strconv.FormatInt(ms, 10) == text { // first: "0" is also a duration
		return time.UnixMilli(ms), nil
	}
	if d, err := ParseDuration(text); err == nil && d <= 0 {
		return now.Add(d), nil
	}
	dotted := text
	if i := strings.LastIndex(text, ":"); strings.Contains(text, "#") && strings.Count(text, ":") == 3 {
		dotted = text[:i] + "." + text[i+1:]
	}
	for _, layout := range timeLayouts {
		if at, err := time.ParseInLocation(layout, dotted, now.Location()); err == nil {
			return at, nil
		}
	}
	return time.Time{}, Usagef("invalid time %q: use now, -1h, -2d, 2026-01-02 15:04 or epoch milliseconds", text)
}

// ParsePosition reads a place in a queue: `start`, `end` or a time. It returns admin.End or epoch milliseconds that are not negative,
// and warns about a time that is probably a mistake.
func ParsePosition(cmd *cobra.Command, text string) (int64, error) {
	ms, warning, err := parsePosition(text, time.Now())
	if warning != "" {
		Note(cmd, "warning: %s", warning)
	}
	return ms, err
}

func parsePosition(text string, now time.Time) (ms int64, warning string, err error) {
	switch text {
	case "start", "earliest", "0":
		return admin.Start, "", nil
	case "end", "latest":
		return admin.End, "", nil
	}
	at, err := parseTime(text, now)
	if err != nil {
		return 0, "", Usagef("invalid time %q: use now, -1h, -2d, 2026-01-02 15:04, epoch milliseconds, start or end", text)
	}
	ms = at.UnixMilli()
	switch number := strconv.FormatInt(ms, 10) == text; {
	case ms > now.Add(clockSkew).UnixMilli():
		warning = fmt.Sprintf("%s is in the future (%s), after every message", text, at.Format(time.RFC3339))
	case number && ms < 0:
		warning = fmt.Sprintf("%s is before every message; a time before now needs a unit, as in %[1]ss or %[1]sm", text)
	case number && ms >= plausibleSince/1000 && ms < plausibleSince/100:
		warning = fmt.Sprintf("%s is read as epoch milliseconds, a time in 1970; for epoch seconds write %[1]s000", text)
	case number && ms < plausibleSince:
		warning = fmt.Sprintf("%s is read as epoch milliseconds, a time in %d, and not as an offset", text, at.UTC().Year())
	}
	return max(ms, admin.Start), warning, nil
}

// Package units reads numbers, sizes and durations as people write them, in flags and in resource files.
package units

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/conf/javaconf"
)

var (
	errDuration = errors.New("use numbers with units, such as 500ms, 90s, 1h30m or 2d")
	errSize     = errors.New("use a whole number, or one with a unit, such as 512KB or 10MB")
	// goLiteral matches the integers of Go's syntax that name their base or contain an underscore, and so cannot be meant as octal.
	goLiteral = regexp.MustCompile(`^[+-]?(0[xXbBoO]|[1-9][\d_]*$)`)
)

// ParseInteger reads a decimal number, also with leading zeros, and the other forms that configuration files allow. A number in
// another base must name it, as 0x1f does.
func ParseInteger(text string) (int64, error) {
	base := 10
	if goLiteral.MatchString(text) {
		base = 0
	}
	n, err := strconv.ParseInt(text, base, 64)
	if errors.Is(err, strconv.ErrSyntax) {
		if n, ok := javaconf.Integer(text); ok {
			return n, nil
		}
	}
	return n, err
}

// ParseSize reads a number of bytes, or a size with a unit.
func ParseSize(text string) (int64, error) {
	n, err := ParseInteger(text)
	if !errors.Is(err, strconv.ErrSyntax) {
		return n, err
	}
	if bytes, ok := javaconf.Size(text); ok {
		return bytes, nil
	}
	return 0, errSize
}

// FormatSize writes a number of bytes for people.
func FormatSize(bytes int64) string {
	size, unit := float64(bytes), "B"
	for _, larger := range []string{"KiB", "MiB", "GiB", "TiB"} {
		if size >= 1024 {
			size, unit = size/1024, larger
		}
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", size), ".0") + " " + unit
}

// ParseDuration reads Go's durations, which may begin with a whole number of days, and those of configuration files, such as 5min.
func ParseDuration(text string) (time.Duration, error) {
	if d, ok := javaconf.Duration(text); ok {
		return d, nil
	}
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

package javaconf

import (
	"math"
	"strings"
	"time"
)

// Integer reads a whole number in the forms that a configuration file allows, so that flags accept the same.
func Integer(text string) (n int64, ok bool) { return exact(text, rule{}) }

// Size is Integer with an optional unit from B to GiB. KB, MB and GB are powers of 1024, as in RocketMQ's tools.
func Size(text string) (bytes int64, ok bool) { return exact(text, rule{bytes: true}) }

// Duration reads a number with one unit of time, such as 5min or "2 days".
func Duration(text string) (d time.Duration, ok bool) {
	m := quantity.FindStringSubmatch(strings.ToLower(text))
	if m == nil || timeUnits[m[2]] == 0 {
		return 0, false
	}
	n, ok := exact(text, rule{unit: time.Nanosecond})
	return time.Duration(n), ok
}

// exact is integer, except that it refuses a number that saturates.
func exact(text string, r rule) (int64, bool) {
	n, ok := integer(text, r)
	return n, ok && n != math.MaxInt64 && n != -math.MaxInt64
}

package metachange

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/conf/units"
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/protocol"
)

// The parsers in this file read a topic's settings, from a flag or from a file. An error says only what to write instead.

// TypeAttribute is the attribute of a topic that has its message type, in upper case.
const TypeAttribute = "message.type"

const liteExpiryMax = 30 * 24 * time.Hour // as in RocketMQ

// MessageTypes lists what ParseType accepts.
func MessageTypes() []string {
	return []string{"normal", "fifo", "delay", "transaction", "priority", "lite", "mixed"}
}

// ParseType returns the value of TypeAttribute.
func ParseType(text string) (string, error) {
	if !slices.Contains(MessageTypes(), strings.ToLower(text)) {
		return "", errors.New("use " + strings.Join(MessageTypes(), ", "))
	}
	return strings.ToUpper(text), nil
}

// ParseLiteExpiry returns whole minutes, or -1 for "never".
func ParseLiteExpiry(text string) (int64, error) {
	if text == "never" {
		return -1, nil
	}
	d, err := units.ParseDuration(text)
	if err != nil || d < time.Minute || d%time.Minute != 0 || d > liteExpiryMax {
		return 0, errors.New("use whole minutes up to 30d, such as 90m or 7d; or never")
	}
	return int64(d / time.Minute), nil
}

// ParseRetention returns whole hours, or 0 for "default".
func ParseRetention(text string) (int64, error) {
	if text == "default" {
		return 0, nil
	}
	d, err := units.ParseDuration(text)
	if err != nil || d < time.Hour || d%time.Hour != 0 || d > admin.RetentionHoursMax*time.Hour {
		return 0, fmt.Errorf("use whole days or hours, such as 30d or 36h, from 1h to %dh; or default", admin.RetentionHoursMax)
	}
	return int64(d / time.Hour), nil
}

// ParseMaxAge returns 0 for "none".
func ParseMaxAge(text string) (time.Duration, error) {
	if text == "none" {
		return 0, nil
	}
	d, err := units.ParseDuration(text)
	if err != nil || d < hiding.MaxAgeMin || d > hiding.MaxAgeMax || d%time.Millisecond != 0 {
		return 0, fmt.Errorf("use a duration such as 90s, 1h or 7d, from 1s to %dd; or none", hiding.MaxAgeMax/(24*time.Hour))
	}
	return d, nil
}

// ParsePerm returns the read and write bits.
func ParsePerm(text string) (int32, error) {
	switch strings.ToUpper(text) {
	case "RW", "6":
		return protocol.PermRead | protocol.PermWrite, nil
	case "R", "4":
		return protocol.PermRead, nil
	case "W", "2":
		return protocol.PermWrite, nil
	}
	return 0, errors.New("use rw, r or w")
}

// PermText returns RW, R, W or a dash.
func PermText(perm int32) string {
	switch perm & (protocol.PermRead | protocol.PermWrite) {
	case 0:
		return "-"
	case protocol.PermRead:
		return "R"
	case protocol.PermWrite:
		return "W"
	}
	return "RW"
}

// WithAttribute appends one change to a list in the form +key=value,-key.
func WithAttribute(list, change string) string { return strings.TrimPrefix(list+","+change, ",") }

// ChangedRetention finds the retention in a list of attribute changes. It is 0 if they return to the default.
func ChangedRetention(list string) (hours int64, given bool) {
	for change := range strings.SplitSeq(list, ",") {
		key, value, _ := strings.Cut(strings.TrimSpace(change), "=")
		if strings.TrimLeft(key, "+-") == admin.RetentionAttribute {
			return admin.RetentionHours(map[string]string{admin.RetentionAttribute: value}), true
		}
	}
	return 0, false
}

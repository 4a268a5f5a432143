package manage

import (
	"strings"
	"time"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/cmd/quorate/internal/cli"
)

// parseRetention returns whole hours, or 0 for "default".
func parseRetention(text string) (int64, error) {
	if text == "default" {
		return 0, nil
	}
	d, err := cli.ParseDuration(text)
	if err != nil || d < time.Hour || d%time.Hour != 0 || d > admin.RetentionHoursMax*time.Hour {
		return 0, cli.Usagef("invalid --retention %q: use whole days or hours, such as 30d or 36h, from 1h to %dh; or default",
			text, admin.RetentionHoursMax)
	}
	return int64(d / time.Hour), nil
}

// withRetention adds --retention to the changes of --attributes.
func withRetention(attributes, retention string, create bool) (string, error) {
	hours, err := parseRetention(retention)
	if err != nil {
		return "", err
	}
	if _, given := changedRetention(attributes); given {
		return "", cli.Usagef("--retention and --attributes both change %s; give only one", admin.RetentionAttribute)
	}
	if create && hours == 0 { // a new topic has no attribute to remove
		return attributes, nil
	}
	return strings.TrimPrefix(attributes+","+admin.RetentionChange(hours), ","), nil
}

// changedRetention finds the retention in a list of attribute changes. It is 0 if they return to the default.
func changedRetention(attributes string) (hours int64, given bool) {
	for change := range strings.SplitSeq(attributes, ",") {
		key, value, _ := strings.Cut(strings.TrimSpace(change), "=")
		if strings.TrimLeft(key, "+-") == admin.RetentionAttribute {
			return admin.RetentionHours(map[string]string{admin.RetentionAttribute: value}), true
		}
	}
	return 0, false
}

func retentionText(hours int64) string {
	if hours == 0 {
		return "default"
	}
	return admin.FormatHours(hours)
}

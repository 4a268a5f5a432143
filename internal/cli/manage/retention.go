package manage

import (
	"strings"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/admin/metachange"
	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/message/hiding"
)

// withRetention adds --retention to the changes of --attributes.
func withRetention(attributes, retention string) (string, error) {
	hours, err := metachange.ParseRetention(retention)
	if err != nil {
		return "", cli.Usagef("invalid --retention %q: %w", retention, err)
	}
	if _, given := metachange.ChangedRetention(attributes); given {
		return "", cli.Usagef("--retention and --attributes both change %s; give only one", admin.RetentionAttribute)
	}
	return metachange.WithAttribute(attributes, admin.RetentionChange(hours)), nil
}

// withMaxAge adds --max-age to the changes of --attributes.
func withMaxAge(attributes, text string) (string, error) {
	age, err := metachange.ParseMaxAge(text)
	if err != nil {
		return "", cli.Usagef("invalid --max-age %q: %w", text, err)
	}
	if strings.Contains(attributes, hiding.MaxAgeAttribute) {
		return "", cli.Usagef("--max-age and --attributes both change %s; give only one", hiding.MaxAgeAttribute)
	}
	return metachange.WithAttribute(attributes, admin.MaxAgeChange(age)), nil
}

func retentionText(hours int64) string {
	if hours == 0 {
		return "default"
	}
	return admin.FormatHours(hours)
}

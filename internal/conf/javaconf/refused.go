package javaconf

import (
	"fmt"

	"github.com/quorate/quorate/internal/conf"
)

// Refusal is a boolean key that stops the start when it is on. No other setting overrides that.
type Refusal struct{ Key, Reason string }

// Refusals lists all such keys.
func Refusals() []Refusal {
	return []Refusal{
		{"enableDLegerCommitLog", "DLedger's log format and protocol are not supported. Start with an empty store in Controller mode " +
			"(enableControllerMode=true) and without this key, and copy the DLedger cluster with `quorate mirror run`"},
	}
}

// Check returns an error unless the key is absent, empty or evidently off.
func (r Refusal) Check(v conf.Values) error {
	value := v[r.Key]
	on, evident := Boolean(value.Text)
	switch {
	case value.Text == "", evident && !on:
		return nil
	case evident:
		return fmt.Errorf("%s: %s=true: %s", value.Origin, r.Key, r.Reason)
	}
	return fmt.Errorf("%s: %s: %.64q is not true or false; %s", value.Origin, r.Key, value.Text, r.Reason)
}

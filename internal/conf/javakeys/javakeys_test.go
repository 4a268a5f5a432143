package javakeys

import (
	"strings"
	"testing"
)

func TestEachKeyHasOneReason(t *testing.T) {
	for _, tables := range [][][]group{{brokerGroups, sharedGroups}, {namesrvGroups, sharedGroups}, {controllerGroups, sharedGroups}} {
		seen := map[string]string{}
		for _, table := range tables {
			for _, g := range table {
				for key := range strings.FieldsSeq(g.keys) {
					if earlier, twice := seen[key]; twice {
						t.Errorf("%s has two reasons: %q and %q", key, earlier, g.reason)
					}
					seen[key] = g.reason
				}
			}
		}
	}
}

func TestTimerPrecisionIsRoundedDown(t *testing.T) {
	for given, want := range map[int64]int64{-1: 100, 199: 100, 200: 200, 499: 200, 999: 500, 1000: 1000, 5000: 1000} {
		if got := TimerPrecision(given); got != want {
			t.Errorf("TimerPrecision(%d) = %d, want %d", given, got, want)
		}
	}
}

// Package lacking ends tests that this machine cannot run.
package lacking

import (
	"os"
	"testing"
)

// Skip ends t, because what, a sentence, keeps it from running here: skipped, and under CI (the environment variable is set)
// failed, where .ci/deps installs what tests need and nothing may be passed over.
func Skip(t testing.TB, what string) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatal(what + "; under CI no test is skipped")
	}
	t.Skip("SKIPPED: " + what)
}

// Package testseed supplies the seed of randomized tests: fixed by default, so that a result can be reproduced.
package testseed

import (
	"cmp"
	"os"
	"strconv"
	"testing"
)

// Get returns QUORATE_SEED, or 1 if it is unset, and logs it.
func Get(t testing.TB) uint64 {
	t.Helper()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("QUORATE_SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatalf("QUORATE_SEED must be an unsigned integer: %v", err)
	}
	t.Logf("QUORATE_SEED=%d", seed)
	return seed
}

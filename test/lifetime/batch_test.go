//go:build batch && linux

package lifetime

import (
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"syscall"
	"testing"
	_ "unsafe" // for go:linkname
)

// `make seeds` builds this file. It saves the CPU time of page faults, and of growing the stacks of short goroutines.

//go:linkname startingStackSize runtime.startingStackSize
var startingStackSize uint32

func TestMain(m *testing.M) {
	const heapBytes = 1536 << 20
	startingStackSize = 16 << 10
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(heapBytes + heapBytes/32)
	if err := syscall.Madvise(make([]byte, heapBytes), syscall.MADV_HUGEPAGE); err != nil {
		slog.New(slog.NewTextHandler(os.Stderr, nil)).Warn("running without huge pages", "error", err)
	}
	runtime.GC() // later allocations reuse those pages
	m.Run()
}

//go:build batch && linux

package lifetime

import (
	"log"
	"runtime"
	"runtime/debug"
	"syscall"
	"testing"
	_ "unsafe" // for go:linkname
)

// `make seeds` builds this file. Without it, half of a seed's CPU time goes to page faults and to growing the stacks of short goroutines.

//go:linkname startingStackSize runtime.startingStackSize
var startingStackSize uint32

func TestMain(m *testing.M) {
	const heapBytes = 1536 << 20
	startingStackSize = 16 << 10
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(heapBytes + heapBytes/32)
	if err := syscall.Madvise(make([]byte, heapBytes), syscall.MADV_HUGEPAGE); err != nil {
		log.Printf("running without huge pages: %v", err)
	}
	runtime.GC() // later allocations reuse those pages
	m.Run()
}

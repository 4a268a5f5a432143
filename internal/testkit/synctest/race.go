//go:build race

package synctest

import (
	"runtime"
	"sync"
)

var bubbles struct {
	sync.Mutex
	running     int
	procsBefore int
}

// enterBubble limits the process to one processor until the last of the running bubbles has left.
func enterBubble() (leave func()) {
	bubbles.Lock()
	defer bubbles.Unlock()
	if bubbles.running++; bubbles.running == 1 {
		bubbles.procsBefore = runtime.GOMAXPROCS(1)
	}
	return func() {
		bubbles.Lock()
		defer bubbles.Unlock()
		if bubbles.running--; bubbles.running == 0 {
			runtime.GOMAXPROCS(bubbles.procsBefore)
		}
	}
}

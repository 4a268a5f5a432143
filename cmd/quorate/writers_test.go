package main

import (
	"bytes"
	"sync"
)

// lockedBuffer is read while a command still writes.
type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// watched calls look with all that a command wrote, each time it writes more.
type watched struct {
	text string
	look func(text string)
}

func (w *watched) Write(b []byte) (int, error) {
	w.text += string(b)
	w.look(w.text)
	return len(b), nil
}

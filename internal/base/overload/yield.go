package overload

import (
	"cmp"
	"os"
	"runtime"
	"sync"
)

// poller is a pipe that makes a round trip through Go's network poller. It is opened on first use, and lasts as long as the process.
var poller struct {
	mu   sync.Mutex
	r, w *os.File
}

// Yield lets the reader of a socket with a backlog wait until everything else that the process can do has had its turn. Such readers
// continue one at a time, in order of arrival.
//
// runtime.Gosched is not enough. While any goroutine is runnable, Go looks for ready sockets only every 10 ms, so a quiet client, or a writer
// whose socket was full, would get one turn for hundreds that the backlogs get.
func Yield() {
	poller.mu.Lock()
	defer poller.mu.Unlock()
	if awaitPoll() != nil { // no descriptor is free, or the platform cannot poll a pipe
		runtime.Gosched()
	}
}

func awaitPoll() (err error) {
	if poller.r == nil {
		if poller.r, poller.w, err = os.Pipe(); err != nil {
			return err
		}
	}
	raw, err := poller.r.SyscallConn()
	if err != nil {
		return err
	}
	var token [1]byte
	written := false
	waitErr := raw.Read(func(uintptr) (ready bool) {
		if ready, written = written, true; !ready {
			_, err = poller.w.Write(token[:])
		}
		return ready || err != nil
	})
	if written && err == nil {
		_, err = poller.r.Read(token[:])
	}
	return cmp.Or(waitErr, err)
}

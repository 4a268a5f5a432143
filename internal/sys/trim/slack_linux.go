package trim

import (
	"fmt"
	"syscall"
)

// widenTimerSlack slows the runtime's monitor thread, which polls every 20 µs plus the slack after each file write.
func widenTimerSlack() error {
	const kernelDefault, wanted = 50_000, 250_000 // ns
	if current, _, _ := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_GET_TIMERSLACK, 0, 0); current != kernelDefault {
		return nil
	}
	if _, _, errno := syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, wanted, 0); errno != 0 {
		return fmt.Errorf("set the timer slack: %w", errno) // ENOTSUP in a build with cgo
	}
	return nil
}

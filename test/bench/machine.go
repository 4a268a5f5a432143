package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// machineBusy reports whether other programs use more than a quarter of the processors.
func machineBusy() (bool, error) {
	var uptime, idle [2]float64
	for i := range uptime {
		time.Sleep(time.Duration(i) * time.Second / 2)
		text, err := os.ReadFile("/proc/uptime")
		if err == nil {
			_, err = fmt.Sscan(string(text), &uptime[i], &idle[i])
		}
		if err != nil {
			return false, fmt.Errorf("read idle time: %w", err)
		}
	}
	return idle[1]-idle[0] < 0.75*(uptime[1]-uptime[0])*float64(runtime.NumCPU()), nil
}

// cpuWhenIdle waits, for at most 2 s, until the processes use less than half a core, and returns their CPU time.
func cpuWhenIdle(pids []int) (time.Duration, error) {
	const step, steps = 50 * time.Millisecond, 40
	cpu, err := cpuOf(pids)
	for i := 0; i < steps && err == nil; i++ {
		time.Sleep(step)
		before := cpu
		if cpu, err = cpuOf(pids); cpu-before < step/2 {
			break
		}
	}
	return cpu, err
}

// syncDisk writes back dirty pages, so that the next pass does not pay for those of the last.
func syncDisk(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(f.Fd())), f.Close())
}

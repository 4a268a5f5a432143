package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/test/bench/probe"
)

// machineBusy reports whether other programs use more than a quarter of the processors.
func machineBusy() (bool, error) {
	idle, err := idleShare(func() error {
		time.Sleep(time.Second / 2)
		return nil
	})
	return idle < 0.75, err
}

// idleShare returns the share of all processors that was idle while f ran.
func idleShare(f func() error) (float64, error) {
	began, idleBefore, errBefore := uptime()
	err := f()
	ended, idleAfter, errAfter := uptime()
	return (idleAfter - idleBefore) / (ended - began) / float64(runtime.NumCPU()), errors.Join(err, errBefore, errAfter)
}

func uptime() (total, idle float64, err error) {
	text, err := os.ReadFile("/proc/uptime")
	if err == nil {
		_, err = fmt.Sscan(string(text), &total, &idle)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("read idle time: %w", err)
	}
	return total, idle, nil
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

// switchesOf counts how often the threads of the processes were scheduled. A thread that has ended no longer counts.
func switchesOf(pids []int) (sum int64, err error) {
	err = probe.EachThread(pids, "schedstat", func(stat string) error {
		var ran, waited, slices int64
		_, err := fmt.Sscan(stat, &ran, &waited, &slices)
		sum += slices
		return err
	})
	return sum, err
}

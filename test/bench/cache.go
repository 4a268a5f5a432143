package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/internal/store/segment"
)

// dropLogCache evicts the first CommitLog file from the page cache. The host of a virtual machine may still cache it.
func dropLogCache(data string) error {
	store, err := findStore(data)
	if err != nil {
		return err
	}
	return evict(filepath.Join(store, "commitlog", segment.Name(0)))
}

func evict(file string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
}

// evictCommitLogs takes all CommitLog files below dir out of the page cache, also those that the processes have mapped.
func evictCommitLogs(dir string, pids []int) error {
	err := syncDisk(dir)
	for _, pid := range pids {
		err = errors.Join(err, pageOutCommitLog(pid))
	}
	return errors.Join(err, filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || filepath.Base(filepath.Dir(name)) != "commitlog" {
			return nil //nolint:nilerr // the servers delete other files meanwhile
		}
		return evict(name)
	}))
}

func pageOutCommitLog(pid int) error {
	mappings, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		return err
	}
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer unix.Close(process) //nolint:errcheck // nothing was written
	for line := range strings.Lines(string(mappings)) {
		if !strings.Contains(line, "/commitlog/") {
			continue
		}
		var begin, end uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &begin, &end); err != nil {
			return err
		}
		iovec := [2]uintptr{begin, end - begin}
		//nolint:gosec // x/sys has no function for this call
		if _, _, errno := unix.Syscall6(unix.SYS_PROCESS_MADVISE, uintptr(process), uintptr(unsafe.Pointer(&iovec)), 1, unix.MADV_PAGEOUT, 0, 0); errno != 0 {
			return fmt.Errorf("page out the CommitLog of process %d, which needs root: %w", pid, errno)
		}
	}
	return nil
}

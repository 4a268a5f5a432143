package probe

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// EachThread passes the content of that file of every thread of the processes to read. It skips threads that have just ended.
func EachThread(pids []int, file string, read func(content string) error) error {
	for _, pid := range pids {
		paths, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/%s", pid, file))
		if err != nil {
			return err
		}
		for _, path := range paths {
			content, err := os.ReadFile(path)
			if err == nil {
				err = read(string(content))
			}
			if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ESRCH) {
				return fmt.Errorf("%s: %w", path, err)
			}
		}
	}
	return nil
}

// CompilerCPU sums the CPU time of HotSpot's compiler threads.
func CompilerCPU(pids []int) (sum time.Duration, err error) {
	err = EachThread(pids, "stat", func(stat string) error {
		_, rest, isCompiler := strings.Cut(stat, " CompilerThre) ")
		if !isCompiler {
			return nil
		}
		var user, kernel int64 // in ticks of 10 ms
		_, err := fmt.Sscan(strings.Join(strings.Fields(rest)[11:], " "), &user, &kernel)
		sum += time.Duration(user+kernel) * 10 * time.Millisecond
		return err
	})
	return sum, err
}

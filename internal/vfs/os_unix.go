//go:build unix

package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

func openFile(name string) (*os.File, error) { return os.OpenFile(name, os.O_RDWR, 0) }

func createFile(name string) (*os.File, error) {
	return os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, fileMode)
}

// openForSync opens a file or a directory with the access that Sync needs.
func openForSync(name string) (*os.File, error) { return os.Open(name) }

func (osFS) Rename(oldName, newName string) error { return os.Rename(oldName, newName) }

func (osFS) Usage(dir string) (Usage, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return Usage{}, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	// What root keeps for itself is neither used nor free to us.
	unit := uint64(st.Bsize)
	used := st.Blocks - st.Bfree
	free := st.Bavail
	return Usage{Total: (used + free) * unit, Free: free * unit}, nil
}

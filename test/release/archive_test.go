package release

import (
	"archive/zip"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// writeZip stores each file's modification time as its comment, in Unix nanoseconds. The checksum of a metadata file applies only
// while the file has exactly that time, and the format's own field has whole seconds.
func writeZip(t *testing.T, name, dir string) {
	require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o755))
	file, err := os.Create(name)
	require.NoError(t, err)
	archive := zip.NewWriter(file)
	err = fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == "." {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		header := &zip.FileHeader{Name: path, Method: zip.Deflate, Modified: info.ModTime()}
		header.SetMode(info.Mode())
		var content []byte
		if entry.IsDir() {
			header.Name += "/"
		} else {
			header.Comment, content = strconv.FormatInt(info.ModTime().UnixNano(), 10), readFile(t, filepath.Join(dir, path))
		}
		w, err := archive.CreateHeader(header)
		if err == nil {
			_, err = w.Write(content)
		}
		return err
	})
	require.NoError(t, errors.Join(err, archive.Close(), file.Close()))
}

// unpack returns a new directory with the files of an archive. Those of format versions before 4 get the current time.
func unpack(t *testing.T, name string) string {
	archive, err := zip.OpenReader(name)
	require.NoError(t, err)
	defer archive.Close()
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, archive))
	for _, file := range archive.File {
		if file.Comment != "" {
			nanos, err := strconv.ParseInt(file.Comment, 10, 64)
			require.NoError(t, err)
			require.NoError(t, os.Chtimes(filepath.Join(dir, file.Name), time.Time{}, time.Unix(0, nanos)))
		}
	}
	return dir
}

func readFile(t *testing.T, name string) []byte {
	t.Helper()
	content, err := os.ReadFile(name)
	require.NoError(t, err)
	return content
}

func modified(t *testing.T, name string) time.Time {
	t.Helper()
	info, err := os.Stat(name)
	require.NoError(t, err)
	return info.ModTime()
}

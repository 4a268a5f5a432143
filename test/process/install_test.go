package process_test

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/process"
)

func TestParallelTestsShareOneInstallation(t *testing.T) {
	cache := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", cache)
	files, runs := map[string][]byte{"conf/version": []byte("1\n")}, filepath.Join(cache, "runs")
	var (
		wg   sync.WaitGroup
		dirs [8]string
		errs [8]error
	)
	for i := range dirs {
		wg.Go(func() {
			dirs[i], errs[i] = process.Install(t.Context(), "tool", files, "sh", "-c", `cat conf/version >>"$0"`, runs)
		})
	}
	wg.Wait()
	for i, dir := range dirs {
		require.NoError(t, errs[i])
		require.Equal(t, dirs[0], dir)
	}
	ran, err := os.ReadFile(runs)
	require.NoError(t, err)
	require.Equal(t, "1\n", string(ran))
}

func TestAFailedOrOutdatedInstallationIsRepeated(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	install := func(version, script string) (string, error) {
		return process.Install(t.Context(), "tool", map[string][]byte{"version": []byte(version)}, "sh", "-c", script)
	}
	_, err := install("1", "touch partial; exit 1")
	require.ErrorContains(t, err, "exit status 1")
	for _, version := range []string{"1", "2"} {
		dir, err := install(version, "touch installed-$(cat version)")
		require.NoError(t, err)
		require.FileExists(t, filepath.Join(dir, "installed-"+version))
		require.NoFileExists(t, filepath.Join(dir, "partial"))
	}
}

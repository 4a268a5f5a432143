package conf

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/magiconair/properties"
	"github.com/stretchr/testify/require"
)

func randomText(r *rand.Rand, pieces ...string) string {
	var text strings.Builder
	for range r.IntN(12) {
		text.WriteString(pieces[r.IntN(len(pieces))])
	}
	return text.String()
}

// Quorate 0.1 parsed files with this library.
func TestLegacyReadingMatchesTheFormerParser(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 3000 {
		text := "k=v" + randomText(r, "a", " ", "\t", "=", ":", "#", `\\`, `\t`, `\q`, "\\\n  x", `\u00e9`, `\uD83D\uDE00`, "数", "\xe9", "\xca\xfd") + "\n"
		old, err := (&properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}).LoadBytes([]byte(text))
		require.NoError(t, err)
		got := mustParse(t, text)["k"]
		require.Equal(t, strings.TrimSpace(old.Map()["k"]), got.Source.Legacy, "%q", text)
		if !strings.ContainsRune(got.Source.Legacy, '\ufffd') {
			require.Equal(t, got.Source.Legacy, got.Text, "%q", text)
		}
	}
}

func TestEditChangesExactlyTheGivenKey(t *testing.T) {
	r := rand.New(rand.NewPCG(2, 2))
	for range 5000 {
		text := randomText(r, "a", "b", `\u0062`, "=", " ", "#", "\n", "\r", "\r\n", `\`, "\xe9")
		value := randomText(r, "x", `\`, "\n", "=", "#", "é", " ")
		want := mustParse(t, text).Texts()
		want["b"] = strings.TrimSpace(value)
		got := mustParse(t, string(Edit([]byte(text), map[string]string{"b": value}))).Texts()
		delete(want, "")
		delete(got, "")
		require.Equal(t, want, got, "%q with %q", text, value)
	}
}

func TestMalformedEscapeNamesItsLine(t *testing.T) {
	_, err := Parse("f", []byte("a=1\r\ndir=C:\\users"))
	require.ErrorIs(t, err, errEscape)
	require.ErrorContains(t, err, "line 2")
}

func TestSaveFollowsLinksAndKeepsTheMode(t *testing.T) {
	target, link := filepath.Join(t.TempDir(), "real.conf"), filepath.Join(t.TempDir(), "broker.conf")
	require.NoError(t, os.WriteFile(target, []byte("# caf\xe9\na=1\n"), 0o600))
	require.NoError(t, os.Chmod(target, 0o640))
	require.NoError(t, os.Symlink(target, link))
	require.NoError(t, Save(link, map[string]string{"a": "2"}))
	content, err := os.ReadFile(target)
	require.NoError(t, err)
	require.Equal(t, "# caf\xe9\na=2\n", string(content))
	info, err := os.Stat(target)
	require.NoError(t, err)
	require.EqualValues(t, 0o640, info.Mode().Perm())
}

func TestSaveOverwritesAMountPointInPlace(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "broker.conf")
	require.NoError(t, os.WriteFile(file, []byte("a=100\nb=2\n"), 0o600))
	for _, value := range []string{"100000", "1"} {
		require.NoError(t, save(file, map[string]string{"a": value}, func(_, _ string) error { return syscall.EBUSY }))
		content, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Equal(t, "a="+value+"\nb=2\n", string(content))
	}
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, left, 1)
}

package javaconf

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/conf"
	"github.com/quorate/quorate/internal/conf/javakeys"
)

type sample struct {
	Root    string        `conf:"storePathRootDir"`
	Logs    string        `conf:"storePathCommitLog"`
	Hours   int           `conf:"fileReservedTime" bounds:"0..2000000"`
	Ratio   int           `conf:"diskMaxUsedSpaceRatio" bounds:"10..95"`
	Timeout time.Duration `conf:"syncFlushTimeout,ms" bounds:"1..3600000"`
	Sync    bool          `conf:"flushDiskType" enum:"ASYNC_FLUSH|SYNC_FLUSH"`
	Auto    bool          `conf:"autoCreateTopicEnable"`
	Servers []string      `conf:"namesrvAddr"`
	When    string        `conf:"deleteWhen"`
}

// interpret requires that whatever Interpret accepts can be bound.
func interpret(t *testing.T, defaults sample, text string) (sample, error) {
	t.Helper()
	v, err := conf.Parse("f", []byte(text))
	if err == nil {
		_, err = Reader{Fields: conf.Fields(&defaults), Java: javakeys.BrokerDefaults()}.Interpret(v)
	}
	if err != nil {
		return sample{}, err
	}
	_, err = conf.Bind(v, nil, &defaults)
	require.NoError(t, err)
	return defaults, nil
}

func TestDataDirectoryIsFoundUnderAnyDecoding(t *testing.T) {
	for name, c := range map[string]struct{ written, existing, want string }{
		"new store":                 {"é", "", "é"},
		"RocketMQ's":                {"é", "Ã©/commitlog", "Ã©"},
		"RocketMQ's, POSIX locale":  {"é", "??/commitlog", "??"},
		"RocketMQ's beside nothing": {"é", "é|Ã©/commitlog", "Ã©"},
		"both":                      {"é", "é/commitlog|Ã©/commitlog", "é"},
		"name ends in U+00A0":       {"à", "Ã\u00a0/commitlog", "Ã\u00a0/"},
		"ISO-8859-1":                {"\xe9", "", "é"},
		"ISO-8859-1, Quorate 0.1":   {"\xe9", "\ufffd/commitlog|é/commitlog", "\ufffd"},
		"comment":                   {"s # data", "s/commitlog", "s # data"},
	} {
		dir := t.TempDir() + "/"
		for path := range strings.SplitSeq(c.existing+"|first/file", "|") {
			require.NoError(t, os.MkdirAll(dir+path, 0o700))
		}
		got, err := interpret(t, sample{}, "# caf\xe9\nstorePathRootDir="+dir+c.written+"\nstorePathCommitLog="+dir+"first,"+dir+c.written)
		require.NoError(t, err, name)
		require.Equal(t, dir+c.want, got.Root, name)
		require.Equal(t, dir+"first,"+dir+c.want, got.Logs, name)
	}
}

func TestHiddenStorePathDoesNotStartBesideRocketMQsStore(t *testing.T) {
	defaults, wanted := sample{Root: t.TempDir()}, filepath.Join(t.TempDir(), "store")
	text := "\ufeffstorePathRootDir=" + wanted
	_, err := interpret(t, defaults, text)
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(filepath.Join(defaults.Root, "commitlog", "0"), 0o700))
	_, err = interpret(t, defaults, text)
	require.ErrorContains(t, err, defaults.Root)
	require.NoError(t, os.Mkdir(wanted, 0o700))
	got, err := interpret(t, defaults, text)
	require.NoError(t, err)
	require.Equal(t, wanted, got.Root)
}

func TestSystemProperties(t *testing.T) {
	for _, options := range []string{
		"-Xmx1g -Da=2\n\t-Db='x y'", `-Da="2" "-Db=x y"`, `"-server -Da=2 -Db='x y'"`,
	} {
		env := map[string]string{"JAVA_OPT": "-Da=1 -Dc=3", "JAVA_OPT_EXT": options}
		got := SystemProperties(func(name string) string { return env[name] })
		require.Equal(t, map[string]string{"a": "2", "b": "x y", "c": "3"}, got.Texts(), options)
	}
}

func FuzzInterpretYieldsValidValues(f *testing.F) {
	for _, seed := range []string{"7d # x", "1,000*3", "'yes';", "::1:9876, b:1", "-Da='b -c'"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		for key := range SystemProperties(func(string) string { return value }) {
			require.NotContains(t, key, "=")
		}
		if strings.ContainsAny(value, "\r\n\\") {
			return
		}
		for _, key := range []string{"fileReservedTime", "diskMaxUsedSpaceRatio", "syncFlushTimeout", "flushDiskType", "autoCreateTopicEnable", "namesrvAddr", "deleteWhen"} {
			_, err := interpret(t, sample{}, key+"="+value)
			require.True(t, err == nil || rules[key].critical, "%s: %v", key, err)
		}
	})
}

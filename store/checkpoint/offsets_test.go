package checkpoint_test

import (
	"bytes"
	"errors"
	"io/fs"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/internal/vfs"
	"github.com/quorate/quorate/store/checkpoint"
)

const (
	offsetsFile = "/config/consumerOffset.json"
	// Between the versions, one group moved on, one was reset, and one appeared.
	olderOffsets = `{"dataVersion":{"counter":1},"offsetTable":{"T@a":{0:8,1:5},"T@b":{0:70}}}`
	newerOffsets = `{"dataVersion":{"counter":2},"offsetTable":{"T@a":{0:10,1:5},"T@b":{0:20},"T@c":{0:40}}}`
)

type offsetTable = map[string]map[int32]int64

// offsetsDisk has written the versions of a file, a second apart.
func offsetsDisk(t testing.TB, name string, versions ...string) *vfs.Crashable {
	t.Helper()
	fsys := vfs.NewCrashable()
	for i, content := range versions {
		fsys.SetNow(time.Unix(int64(1000+i), 0))
		sealed := checkpoint.Seal(name, []byte(content))
		require.NoError(t, checkpoint.Replace(fsys, name, sealed))
		require.NoError(t, checkpoint.SaveCopy(fsys, name, sealed))
	}
	fsys.SetNow(time.Unix(2000, 0))
	return fsys
}

func tableOf(t testing.TB, content []byte) offsetTable {
	t.Helper()
	var file struct {
		Table offsetTable `json:"offsetTable"`
	}
	require.NoError(t, fastjson.Unmarshal(content, &file), "%s", content)
	return file.Table
}

func editOffsets(t testing.TB, fsys vfs.FS, name string, replacements ...string) {
	t.Helper()
	content, err := vfs.ReadFile(fsys, name)
	require.NoError(t, err)
	for i := 0; i < len(replacements); i += 2 {
		content = regexp.MustCompile(replacements[i]).ReplaceAll(content, []byte(replacements[i+1]))
	}
	require.NoError(t, checkpoint.ReplaceOnly(fsys, name, content))
}

func TestNoFlippedBitChangesAnOffset(t *testing.T) {
	fsys := offsetsDisk(t, offsetsFile, olderOffsets, newerOffsets)
	sealed := checkpoint.Seal(offsetsFile, []byte(newerOffsets))
	for bit := range len(sealed) * 8 {
		require.NoError(t, fsys.FlipBit(offsetsFile, int64(bit/8), bit%8))
		content, damaged, err := checkpoint.Read(fsys, offsetsFile)
		require.NoError(t, err)
		require.Equal(t, tableOf(t, []byte(newerOffsets)), tableOf(t, content), "bit %d", bit)
		require.True(t, damaged || bit/8 < bytes.Index(sealed, []byte(`"dataVersion"`)), "bit %d", bit)
		require.NoError(t, fsys.FlipBit(offsetsFile, int64(bit/8), bit%8))
	}
}

func TestDoubtfulOffsetsOnlyRedeliver(t *testing.T) {
	const noChecksum = `"quorateChecksum":"\w+",`
	for name, c := range map[string]struct {
		edit    []string
		remove  string
		want    string
		damaged bool
	}{
		"raised":                 {[]string{"0:10", "0:30"}, "", `"T@a":{0:10,1:5},"T@b":{0:20},"T@c":{0:40}`, true},
		"lowered":                {[]string{"0:10", "0:3"}, "", `"T@a":{0:3,1:5},"T@b":{0:20},"T@c":{0:40}`, true},
		"renamed":                {[]string{"T@c", "T@g"}, "", `"T@a":{0:10,1:5},"T@b":{0:20},"T@c":{0:40}`, true},
		"emptied":                {[]string{"(?s).*", ""}, "", `"T@a":{0:10,1:5},"T@b":{0:20},"T@c":{0:40}`, true},
		"raised without a copy":  {[]string{"0:10", "0:30"}, ".copy", `"T@a":{0:8,1:5},"T@b":{0:20},"T@c":{0:0}`, true},
		"deleted without a copy": {[]string{`,"T@b":\{0:20\}`, "", ",1:5", ""}, ".copy", `"T@a":{0:8,1:0},"T@b":{0:0},"T@c":{0:0}`, true},
		"reformatted":            {[]string{",", " ,\r\n"}, "", `"T@a":{0:10,1:5},"T@b":{0:20},"T@c":{0:40}`, false},
		"checksum in a comment":  {[]string{"0:10", "0:30", noChecksum, "/* $0 */"}, "", `"T@a":{0:30,1:5},"T@b":{0:20},"T@c":{0:40}`, false},
		"without the checksum":   {[]string{"0:10", "0:30", noChecksum, ""}, "", `"T@a":{0:30,1:5},"T@b":{0:20},"T@c":{0:40}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := offsetsDisk(t, offsetsFile, olderOffsets, newerOffsets)
			editOffsets(t, fsys, offsetsFile, c.edit...)
			if c.remove != "" {
				require.NoError(t, fsys.Remove(offsetsFile+c.remove))
			}
			content, damaged, err := checkpoint.Read(fsys, offsetsFile)
			require.NoError(t, err)
			require.Equal(t, tableOf(t, []byte(`{"offsetTable":{`+c.want+`}}`)), tableOf(t, content))
			require.Contains(t, string(content), "counter", "other fields are kept")
			require.Equal(t, c.damaged, damaged)
		})
	}
}

func TestChecksumOfOffsetsAppliesHoweverTheFileIsSaved(t *testing.T) {
	const line = `"quorateChecksum":"\w+"`
	for name, c := range map[string]struct {
		edit         []string
		onlyEncoding bool
	}{
		"byte order mark": {[]string{"^", "\ufeff"}, true},
		"UTF-16":          {[]string{"(?s).", "${0}\x00", "^", "\xff\xfe"}, true},
		"leading comment": {[]string{"^", "// note\n"}, false},
		"inner comment":   {[]string{line, "/* note */ $0"}, false},
		"single quotes":   {[]string{`"`, "'"}, false},
		"sorted fields":   {[]string{"(" + line + `),(.*)\}`, "$2,$1}"}, false},
	} {
		for offset, want := range map[string]int64{"3": 3, "10": 10, "30": 10} {
			fsys := offsetsDisk(t, offsetsFile, olderOffsets, newerOffsets)
			editOffsets(t, fsys, offsetsFile, "0:10", "0:"+offset)
			editOffsets(t, fsys, offsetsFile, c.edit...)
			content, damaged, err := checkpoint.Read(fsys, offsetsFile)
			require.NoError(t, err)
			require.Equal(t, want, tableOf(t, content)["T@a"][0], "%s, offset %s", name, offset)
			require.Equal(t, offset != "10" || !c.onlyEncoding, damaged, "%s, offset %s", name, offset)
		}
	}
}

func TestDoubtfulDelayOffsetsOnlyRedeliver(t *testing.T) {
	const name = "/config/delayOffset.json"
	fsys := offsetsDisk(t, name, `{"offsetTable":{1:10,2:10}}`)
	editOffsets(t, fsys, name, "1:10", "1:30", "2:10", "2:3")
	content, damaged, err := checkpoint.Read(fsys, name)
	require.NoError(t, err)
	require.True(t, damaged)
	require.Regexp(t, `1:10,\s*2:3\b`, string(content))
}

func TestCopyOfOffsetsServesOnlyWhileItIsCurrent(t *testing.T) {
	fsys := offsetsDisk(t, offsetsFile, olderOffsets, newerOffsets)
	require.NoError(t, fsys.FailReads(offsetsFile, 0, 1))
	content, _, err := checkpoint.Read(fsys, offsetsFile)
	require.NoError(t, err)
	require.Equal(t, newerOffsets, string(content))

	const foreign = `{"offsetTable":{"T@a":{0:1}}}`
	for _, content := range []string{foreign, "{"} {
		require.NoError(t, checkpoint.Replace(fsys, offsetsFile, []byte(content)))
	}
	content, _, err = checkpoint.Read(fsys, offsetsFile)
	require.NoError(t, err)
	require.Equal(t, foreign, string(content))

	require.NoError(t, fsys.Remove(offsetsFile))
	require.NoError(t, fsys.Remove(offsetsFile+".bak"))
	_, _, err = checkpoint.Read(fsys, offsetsFile)
	require.ErrorIs(t, err, fs.ErrNotExist)
}

// A copy of the store may give the files any times.
func TestLostOffsetFileLosesNoChange(t *testing.T) {
	for how, lose := range map[string]func(fsys vfs.FS) error{
		"removed": func(fsys vfs.FS) error { return fsys.Remove(offsetsFile) },
		"emptied": func(fsys vfs.FS) error { return checkpoint.ReplaceOnly(fsys, offsetsFile, nil) },
		"removed beside a leftover": func(fsys vfs.FS) error {
			return errors.Join(fsys.Remove(offsetsFile), vfs.WriteFile(fsys, offsetsFile+".tmp", []byte("{")))
		},
	} {
		for _, versions := range [][]string{{olderOffsets, newerOffsets}, {newerOffsets, olderOffsets}} {
			for backupTime := int64(1000); backupTime <= 1002; backupTime++ {
				fsys := offsetsDisk(t, offsetsFile, versions...)
				require.NoError(t, fsys.SetModTime(offsetsFile+".bak", time.Unix(backupTime, 0)))
				require.NoError(t, lose(fsys))
				content, damaged, err := checkpoint.Read(fsys, offsetsFile)
				require.NoError(t, err)
				require.Equal(t, versions[1], string(content), "%s, backup of %d", how, backupTime)
				require.Equal(t, how != "removed beside a leftover", damaged)
			}
		}
	}
}

func TestInterruptedSaveIgnoresTheCopyOfOffsets(t *testing.T) {
	const restored = `{"offsetTable":{"T@a":{0:30}}}`
	fsys := offsetsDisk(t, offsetsFile, olderOffsets, newerOffsets)
	require.NoError(t, checkpoint.ReplaceOnly(fsys, offsetsFile, []byte(restored)))
	require.NoError(t, fsys.SetModTime(offsetsFile, time.Unix(1, 0)))
	require.NoError(t, vfs.WriteFile(fsys, offsetsFile+".tmp", []byte(restored)))
	require.NoError(t, fsys.Rename(offsetsFile, offsetsFile+".bak"))
	content, damaged, err := checkpoint.Read(fsys, offsetsFile)
	require.NoError(t, err)
	require.Equal(t, restored, string(content))
	require.False(t, damaged)
}

func TestOffsetsWithoutAGoodCopyAreRefused(t *testing.T) {
	fsys := offsetsDisk(t, offsetsFile, olderOffsets, newerOffsets)
	for _, suffix := range []string{"", ".bak", ".copy"} {
		editOffsets(t, fsys, offsetsFile+suffix, "1:5", "1:7")
	}
	_, _, err := checkpoint.Read(fsys, offsetsFile)
	require.ErrorIs(t, err, checkpoint.ErrUnusable)
}

// Whatever replaces the file, it is either accepted as unverified or raises no offset.
func FuzzOffsetFile(f *testing.F) {
	f.Add(checkpoint.Seal(offsetsFile, []byte(newerOffsets)))
	f.Add(bytes.Replace(checkpoint.Seal(offsetsFile, []byte(newerOffsets)), []byte("0:10"), []byte("0:30"), 1))
	f.Fuzz(func(t *testing.T, text []byte) {
		fsys := offsetsDisk(t, offsetsFile, olderOffsets, newerOffsets)
		require.NoError(t, checkpoint.ReplaceOnly(fsys, offsetsFile, text))
		content, damaged, err := checkpoint.Read(fsys, offsetsFile)
		require.NoError(t, err)
		if !damaged {
			return
		}
		limits := tableOf(t, []byte(newerOffsets))
		for key, queues := range tableOf(t, content) {
			for id, offset := range queues {
				require.LessOrEqual(t, offset, limits[key][id])
			}
		}
	})
}

func TestOffsetFileWithALeadingZeroByteIsReadFromItsCopy(t *testing.T) {
	fsys := offsetsDisk(t, offsetsFile, olderOffsets, newerOffsets)
	editOffsets(t, fsys, offsetsFile, "^", "\x00")
	content, damaged, err := checkpoint.Read(fsys, offsetsFile)
	require.NoError(t, err)
	require.True(t, damaged)
	require.EqualValues(t, 10, tableOf(t, content)["T@a"][0])
}

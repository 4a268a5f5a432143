package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"syscall"

	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/internal/filesum"
	"github.com/quorate/quorate/internal/sys/oserr"
	"github.com/quorate/quorate/internal/textfile"
	"github.com/quorate/quorate/internal/vfs"
)

// An offset file has a checksum as its first field, because a changed digit would skip messages. RocketMQ and earlier releases
// ignore the field and drop it when they write the file, which is then unverified. An editor keeps it, and cannot be told from
// damage with certainty, so such a change takes effect only where it redelivers.

// OffsetFiles returns the names of the files in config/ that have a checksum.
func OffsetFiles() []string { return []string{consumerOffsets, delayOffsets} }

const (
	consumerOffsets = "consumerOffset.json"
	delayOffsets    = "delayOffset.json"

	// ChecksumField is the name of the field.
	ChecksumField = "quorateChecksum"
)

var checksumLine = regexp.MustCompile(`^\s*\{(\s*"` + ChecksumField + `"\s*:\s*"([^"]*)"\s*,)`)

func holdsOffsets(name string) bool {
	return path.Base(name) == consumerOffsets || path.Base(name) == delayOffsets
}

// checksum leaves white space out, which an editor may change.
func checksum(content []byte) string {
	text := make([]byte, 0, len(content))
	for _, c := range content {
		if c != ' ' && c != '\t' && c != '\r' && c != '\n' {
			text = append(text, c)
		}
	}
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(text))
}

// Seal returns what to write for the content of a file: for an offset file with at least one field, that includes its checksum.
func Seal(name string, content []byte) []byte {
	fields, isObject := bytes.CutPrefix(content, []byte("{"))
	if !holdsOffsets(name) || !isObject || !bytes.HasPrefix(bytes.TrimSpace(fields), []byte(`"`)) {
		return content
	}
	return fmt.Appendf(nil, "{\n\t%q:%q,%s", ChecksumField, checksum(content), fields)
}

// SaveCopy follows the replacement of an offset file with what Seal returned. The copy is not synced, because it proves itself,
// and the backup serves without it. Its first line is the checksum of the backup that it follows, because modification times do not
// tell which of the two is newer in a copied store.
func SaveCopy(fsys vfs.FS, name string, sealed []byte) error {
	if !holdsOffsets(name) {
		return nil
	}
	if err := fsys.Remove(name + filesum.CopySuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	backup, _ := vfs.ReadFile(fsys, name+backupSuffix) // without one, the copy follows nothing
	f, err := fsys.Create(name + filesum.CopySuffix)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(fmt.Appendf(nil, "%08x\n%s", crc32.ChecksumIEEE(backup), sealed), 0)
	return errors.Join(err, f.Close())
}

// Unseal returns the content of a file without its checksum, and that checksum, which is empty if it has none. matches is true
// unless they disagree.
func Unseal(sealed []byte) (content []byte, stated string, matches bool) {
	text := sealed
	if !checksumLine.Match(text) {
		text, _ = textfile.Decode(sealed) // an editor may have added a byte order mark, or saved UTF-16
	}
	at := checksumLine.FindSubmatchIndex(text)
	if at == nil {
		stated = displacedChecksum(text)
		return sealed, stated, stated == ""
	}
	content, stated = slices.Concat(text[:at[2]], text[at[3]:]), string(text[at[4]:at[5]])
	return content, stated, stated == checksum(content)
}

// displacedChecksum returns the checksum of a file whose first line was edited, for example by adding a comment or sorting the fields.
// Such a file must not pass for one without a checksum.
func displacedChecksum(text []byte) string {
	var file struct {
		Checksum string `json:"quorateChecksum"`
	}
	if !bytes.Contains(text, []byte(ChecksumField)) || fastjson.Unmarshal(text, &file) != nil {
		return ""
	}
	return file.Checksum
}

// version is one of the three files that hold the same offsets.
type version struct {
	content []byte // without the checksum
	stated  string
	// link is the CRC-32 of the backup's bytes. A copy has that of the backup that it follows.
	link     string
	modified int64
	exists   bool
	// good means complete, and either matching its checksum or without one.
	good bool
}

func readVersion(fsys vfs.FS, name, suffix string) (v version, err error) {
	entry, err := fsys.Stat(name + suffix)
	if err == nil {
		v.content, err = vfs.ReadFile(fsys, name+suffix)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return version{}, nil
	case err != nil:
		return version{exists: true}, fmt.Errorf("read %s: %w", name+suffix, err)
	}
	switch suffix {
	case backupSuffix:
		v.link = fmt.Sprintf("%08x", crc32.ChecksumIEEE(v.content))
	case filesum.CopySuffix:
		line, sealed, _ := bytes.Cut(v.content, []byte("\n"))
		v.link, v.content = string(line), sealed
	}
	v.content, v.stated, v.good = Unseal(v.content)
	v.exists, v.modified = true, entry.ModTime.UnixNano()
	v.good = v.good && whole(name, v.content)
	return v, nil
}

// readOffsets is readWhole for an offset file.
func readOffsets(fsys vfs.FS, name string) (content []byte, damaged bool, err error) {
	file, fileErr := readVersion(fsys, name, "")
	if file.good || fileErr != nil && !oserr.Is(fileErr, syscall.EIO) {
		return file.content, false, fileErr
	}
	reference, backupErr := readVersion(fsys, name, backupSuffix)
	twin, _ := readVersion(fsys, name, filesum.CopySuffix) // an unreadable one is not good
	twin.good = twin.good && twin.stated != ""
	// The copy is obsolete if other software has written the file since, which replaces the backup.
	follows := twin.good && reference.exists && twin.link == reference.link
	if !file.exists && follows {
		return twin.content, !saveWasInterrupted(fsys, name), nil
	}
	twin.good = twin.good && file.exists
	exact := twin.good && (twin.stated == file.stated || twin.stated == checksum(file.content))
	if exact || follows || twin.good && reference.exists && !reference.good && twin.modified >= reference.modified {
		reference = twin
	}
	switch {
	case !file.exists && !reference.exists:
		return nil, false, &fs.PathError{Op: "read", Path: name, Err: fs.ErrNotExist}
	case !reference.good && (fileErr != nil || backupErr != nil):
		return nil, false, errors.Join(fileErr, backupErr)
	case !reference.good && file.stated != "":
		return nil, false, fmt.Errorf("read %s: %w (to accept a manual edit, delete the line with %s)", name, ErrUnusable, ChecksumField)
	case !reference.good:
		return nil, false, fmt.Errorf("read %s: %w", name, ErrUnusable)
	case exact && file.modified <= twin.modified: // no editor has saved it
		return reference.content, true, nil
	}
	content, err = lowerOffsets(name, reference.content, file.content, exact)
	return content, file.exists || !saveWasInterrupted(fsys, name), err
}

// saveWasInterrupted tells why a file is missing. After a crash in Replace, the backup is the last version that was saved.
func saveWasInterrupted(fsys vfs.FS, name string) bool {
	_, err := fsys.Stat(name + tempSuffix)
	return err == nil
}

// lowerOffsets returns the content of reference with the lower of its own and the doubtful offsets. If reference is another
// version, a queue that either lacks begins at 0: a group without an offset would begin at the end, and a deleted topic may exist again.
func lowerOffsets(name string, reference, doubtful []byte, exact bool) ([]byte, error) {
	if path.Base(name) == delayOffsets {
		return mergeTables(reference, doubtful, func(good, other map[int32]int64) { lowerQueues(good, other, exact) })
	}
	return mergeTables(reference, doubtful, func(good, other map[string]map[int32]int64) {
		for key, queues := range other {
			if good[key] == nil && !exact {
				good[key] = map[int32]int64{}
			}
			lowerQueues(good[key], queues, exact)
		}
		for key, queues := range good {
			if other[key] == nil {
				lowerQueues(queues, nil, exact)
			}
		}
	})
}

func lowerQueues(good, other map[int32]int64, exact bool) {
	for id, offset := range other {
		if have, ok := good[id]; ok || !exact {
			good[id] = min(have, max(offset, 0))
		}
	}
	for id := range good {
		if _, ok := other[id]; !ok && !exact {
			good[id] = 0
		}
	}
}

// mergeTables changes the offsetTable of reference. If either table cannot be decoded, it returns reference as it is.
func mergeTables[K comparable, V any](reference, doubtful []byte, merge func(good, other map[K]V)) ([]byte, error) {
	var good, other struct {
		Table map[K]V `json:"offsetTable"`
	}
	var fields map[string]fastjson.Raw
	decoded := fastjson.Unmarshal(doubtful, &other) == nil && fastjson.Unmarshal(reference, &good) == nil &&
		fastjson.Unmarshal(reference, &fields) == nil
	if !decoded || good.Table == nil || other.Table == nil {
		return reference, nil
	}
	merge(good.Table, other.Table)
	table, err := fastjson.MarshalDialect(good.Table)
	if err != nil {
		return nil, fmt.Errorf("encode offsets: %w", err)
	}
	fields["offsetTable"] = table
	return fastjson.MarshalIndent(fields)
}

package topicbytes

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"hash/crc32"
	"io/fs"
	"path"

	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/store/segment"
)

var errUnusable = errors.New("the summary is damaged, or belongs to another log")

// summary describes a span. Its file is not synced and may outlive a truncation, so it is used only if it matches the log.
type summary struct {
	Begin, End             int64
	NewestMillis           int64 // the greatest store time
	LastOffset, LastMillis int64 // the position and store time of the last record, which identify the log
	// Bytes is by topic. In memory it is nil once the file has it.
	Bytes map[string]int64
}

func (s *summary) include(r *message.Record) {
	s.End, s.NewestMillis = r.PhysicalOffset+int64(r.Size), max(s.NewestMillis, r.StoreTimestamp)
	s.LastOffset, s.LastMillis = r.PhysicalOffset, r.StoreTimestamp
}

func (c *Counter) pathOf(begin int64) string { return path.Join(c.deps.Dir, segment.Name(begin)) }

func (c *Counter) write(s summary) error {
	var content bytes.Buffer
	if err := gob.NewEncoder(&content).Encode(s); err != nil {
		return err
	}
	if err := errors.Join(c.deps.FS.MkdirAll(c.deps.Dir), c.remove(c.pathOf(s.Begin))); err != nil {
		return err
	}
	f, err := c.deps.FS.Create(c.pathOf(s.Begin))
	if err != nil {
		return err
	}
	_, err = f.WriteAt(binary.BigEndian.AppendUint32(content.Bytes(), crc32.ChecksumIEEE(content.Bytes())), 0)
	return errors.Join(err, f.Close())
}

func (c *Counter) read(begin int64) (s summary, _ error) {
	content, err := vfs.ReadFile(c.deps.FS, c.pathOf(begin))
	if err != nil {
		return s, err
	}
	n := len(content) - crc32.Size
	if n < 0 || binary.BigEndian.Uint32(content[n:]) != crc32.ChecksumIEEE(content[:n]) {
		return s, errUnusable
	}
	if err := gob.NewDecoder(bytes.NewReader(content[:n])).Decode(&s); err != nil || s.Begin != begin || s.End <= begin {
		return s, errors.Join(errUnusable, err)
	}
	return s, nil
}

func (c *Counter) remove(name string) error {
	if err := c.deps.FS.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

package rejoin

import (
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/broker/internal/logid"
	"github.com/quorate/quorate/ha"
	"github.com/quorate/quorate/internal/sys/oserr"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store/checkpoint"
	"github.com/quorate/quorate/store/segment"
)

// firstRecordBytesMax is the most that is read of a CommitLog file to date it. It covers the default maxMessageSize; a file that
// begins with a larger record is dated by a later file.
const firstRecordBytesMax = 5 << 20

// Inspection is what could be read of a store that may be damaged.
type Inspection struct {
	holdings Holdings
	files    []datedFile
}

// datedFile is a CommitLog file that has no record newer than newest.
type datedFile struct {
	begin  int64
	newest time.Time
}

// Inspect reads the store and changes nothing. A damaged file leaves its part unknown.
func (s Store) Inspect() (in Inspection, err error) {
	h := &in.holdings
	if h.Identity, err = logid.ReadID(s.FS, s.Root); err != nil {
		return in, err
	}
	identity, _, err := s.readSmall(identityName)
	if err != nil {
		return in, err
	}
	if id, ok := strings.CutPrefix(strings.TrimSpace(string(identity)), s.Cluster+"#"+s.Broker+"#"); ok {
		if n, err := strconv.ParseInt(id, 10, 64); err == nil {
			h.ID = ha.BrokerID(n)
		}
	}
	epochs, err := checkpoint.OpenEpochs(s.FS, s.path(epochsName))
	if err == nil {
		h.Epoch = epochs.History().Last()
	} else if !errors.Is(err, checkpoint.ErrBadEpochs) && !oserr.Is(err, syscall.EIO) {
		return in, err
	}
	saved, err := s.Checkpoint()
	if err != nil {
		return in, err
	}
	h.End = saved.Durable
	found, err := segment.List(s.FS, s.LogDirs...)
	if err != nil {
		return in, err
	}
	h.Empty = h.Identity == "" && h.End == 0
	for i := 0; i < len(found.Files) && h.Empty; i++ {
		if h.Empty, err = found.Files[i].Blank(s.FS); err != nil {
			return in, err
		}
	}
	if !h.Empty {
		in.files, err = s.dateFiles(found.Files, saved.PhysicTime)
	}
	return in, err
}

// Checkpoint returns the store's last checkpoint. It is zero if the file is missing, damaged or RocketMQ's.
func (s Store) Checkpoint() (checkpoint.Checkpoint, error) {
	content, _, err := s.readSmall("checkpoint")
	if saved, source := checkpoint.Decode(content); err == nil && source == checkpoint.Ours {
		return saved, nil
	}
	return checkpoint.Checkpoint{}, err
}

// Holdings returns what the store holds, if messages that were stored before expiry have expired.
func (in Inspection) Holdings(expiry time.Time) Holdings {
	h := in.holdings
	h.Unexpired = math.MaxInt64
	if i := slices.IndexFunc(in.files, func(f datedFile) bool { return f.newest.After(expiry) }); i >= 0 {
		h.Unexpired = in.files[i].begin
	}
	return h
}

// dateFiles dates each file by its records as well as its modification time, which on a replica may be much later. checkpointed is the
// store time of the last record that the checkpoint knows, or 0.
func (s Store) dateFiles(files []segment.File, checkpointed int64) ([]datedFile, error) {
	dated := make([]datedFile, len(files))
	later := int64(0) // store time of the first record of a later file
	for i, f := range slices.Backward(files) {
		first, err := s.firstStoreTime(f)
		if err != nil && !oserr.Is(err, syscall.EIO) { // a file on a bad sector is dated by a later one
			return nil, fmt.Errorf("read %s: %w", f.Path, err)
		}
		newest := later
		if later == 0 && checkpointed > 0 {
			newest = max(checkpointed, first)
		}
		if dated[i] = (datedFile{f.Begin, f.Modified}); newest > 0 && time.UnixMilli(newest).Before(f.Modified) {
			dated[i].newest = time.UnixMilli(newest)
		}
		if first > 0 {
			later = first
		}
	}
	return dated, nil
}

// firstStoreTime returns 0 for a file that does not begin with an intact record.
func (s Store) firstStoreTime(f segment.File) (ms int64, err error) {
	file, err := s.FS.Open(f.Path)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	b := make([]byte, message.BlankSize)
	if _, err := file.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	size, magic := message.RecordHead(b)
	if !message.IsRecordMagic(magic) || size < message.RecordSizeMin || int64(size) > min(f.Size, firstRecordBytesMax) {
		return 0, nil
	}
	b = make([]byte, size)
	if _, err := file.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	if record, decodeErr := message.DecodeRecord(b, true); decodeErr == nil {
		ms = record.StoreTimestamp
	}
	return ms, nil
}

// MayBeMisplaced reports whether CommitLog files that the store lacks may be on a disk that is not mounted, or in a directory that the
// configuration no longer lists.
func (s Store) MayBeMisplaced(fileSize int64) (bool, error) {
	found, err := segment.List(s.FS, s.LogDirs...)
	if err != nil {
		return false, err
	}
	for _, dir := range s.LogDirs {
		if !slices.ContainsFunc(found.Files, func(f segment.File) bool { return path.Dir(f.Path) == path.Clean(dir) }) {
			return true, nil
		}
	}
	_, wasSpread, err := s.readSmall("quorate-commitlog-begin")
	if err != nil || len(s.LogDirs) == 1 && !wasSpread {
		return false, err
	}
	// Files rotate over the directories. Once the log has gone round twice, a missing directory leaves more than one gap.
	first, last := found.Files[0].Begin, found.Files[len(found.Files)-1].Begin
	span := (last-first)/fileSize + 1
	return span-int64(len(found.Files)) != 1 || span < 2*int64(len(s.LogDirs)+1), nil
}

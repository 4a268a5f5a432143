package logid

import (
	"errors"
	"fmt"
	"path"

	"github.com/quorate/quorate/internal/vfs"
	"github.com/quorate/quorate/store/segment"
)

const (
	// truncatedName is the directory of the records that a static replica has truncated; see docs/operations/replication.md.
	truncatedName = "quorate-truncated"
	copyBytes     = 1 << 20
)

// saveTail copies the part of the log that a static master has lost. No election has chosen that master for its log, so the records may
// have been acknowledged, and this may be their last copy. Each CommitLog file's part becomes a store that `quorate store dump` reads.
func (g *Guard) saveTail(from, end int64) error {
	epoch, size := g.log.History().TruncateTo(end).Last(), g.log.FileSize()
	for at := max(from, g.log.Begin()); at < end; {
		next := min(end, at-at%size+size)
		store := g.path(path.Join(truncatedName, fmt.Sprintf("%d-%d", epoch, at)))
		if err := g.saveRange(path.Join(store, "commitlog"), at, next); err != nil {
			return err
		}
		g.logger.Error("the master has lost records that may have been acknowledged; they are saved but not delivered; read them with `quorate store dump DIR`",
			"dir", store, "from", at, "to", next)
		at = next
	}
	return nil
}

// saveRange replaces what an interrupted attempt has left in dir. The log still has all of that.
func (g *Guard) saveRange(dir string, from, to int64) (err error) {
	if err := vfs.RemoveTree(g.fsys, dir); err != nil {
		return err
	}
	if err := vfs.MakeDir(g.fsys, dir); err != nil {
		return err
	}
	f, err := g.fsys.Create(path.Join(dir, segment.Name(from)))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	buf := make([]byte, min(copyBytes, to-from))
	for at := from; at < to; at += copyBytes {
		piece := buf[:min(copyBytes, to-at)]
		if err := readFull(g.log, piece, at); err != nil {
			return err
		}
		if _, err := f.WriteAt(piece, at-from); err != nil {
			return err
		}
	}
	return errors.Join(f.Sync(), g.fsys.SyncDir(dir))
}

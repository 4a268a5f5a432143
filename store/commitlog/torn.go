package commitlog

import (
	"errors"
	"fmt"
)

// ErrTornTail reports a tail that Recover has left as it is because of Recovery.KeepTorn. A CorruptError with its offset accompanies it.
var ErrTornTail = errors.New("commitlog: torn tail")

// wasWhole reports whether all of the bad record at offset at has reached the disk, so that no crash explains its damage. A sector is
// filled from its start, so what a crash loses of a record leaves a zero at the end of a sector, or at the end of the record.
// A record may also have a zero there by itself, and then counts as torn.
func (l *Log) wasWhole(at int64) (bool, error) {
	end, err := l.badRecordEnd(at)
	if err != nil || end <= at || end > at+l.left(at) {
		return false, err
	}
	var last [1]byte
	for at < end {
		at = min(end, at-at%l.cfg.FileSize%sectorSize+sectorSize)
		if err := l.readFiles(last[:], at-1, fromFile); err != nil {
			return false, fmt.Errorf("examine the CommitLog's tail at %d: %w", at-1, err)
		}
		if last[0] == 0 {
			return false, nil
		}
	}
	return true, nil
}

// badRecordEnd returns where a bad record ends according to its checksum, its header or the next good record, or else -1.
func (l *Log) badRecordEnd(at int64) (int64, error) {
	sums := l.sums.Cursor()
	if u, known := sums.Find(at); known && u.Begin == at {
		return u.End, nil
	}
	if size, ok := l.sizeAt(at); ok {
		return at + size, nil
	}
	next, _, err := l.look(at, at+1)
	return next, err
}

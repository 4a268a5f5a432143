package dedup

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/message"
)

const (
	// readAhead is the size of sequential CommitLog reads.
	readAhead = 256 << 10
	// recordBytesMax exceeds any record that fits a frame. It bounds what a damaged size field can allocate.
	recordBytesMax = 17 << 20
)

// scanner reads CommitLog records in order, including unconfirmed ones, which store.RecordAt hides.
type scanner struct {
	log         Log
	offset, end int64
	buffer      []byte // its size is the minimum read
	unread      []byte // the bytes at offset
}

// next decodes the next record into r, valid until the following call. It returns false if no complete record remains. It
// skips bytes that start no record, so it can begin at any offset and pass damage.
func (s *scanner) next(r *message.Record) (found bool, err error) {
	for s.offset < s.end {
		inFile := s.log.FileSize() - s.offset%s.log.FileSize()
		*r, err = message.DecodeRecord(s.unread, false)
		size := max(int64(r.Size), message.BlankSize)
		switch {
		case err == nil && r.PhysicalOffset == s.offset:
			s.skip(size)
			return true, nil
		case errors.Is(err, message.ErrBlank) && size == inFile:
			if s.offset+size > s.end {
				return false, nil
			}
			s.skip(size)
		case errors.Is(err, message.ErrIncomplete) && size <= min(inFile, recordBytesMax):
			if s.offset+size > s.end {
				return false, nil
			}
			if err := s.fill(size); err != nil {
				return false, err
			}
		default:
			s.skip(1)
		}
	}
	return false, nil
}

func (s *scanner) skip(n int64) {
	s.offset += n
	s.unread = s.unread[min(n, int64(len(s.unread))):]
}

func (s *scanner) fill(size int64) error {
	if int64(len(s.buffer)) < size {
		s.buffer = make([]byte, size)
	}
	n, err := s.log.Read(s.buffer[:min(int64(len(s.buffer)), s.end-s.offset)], s.offset)
	if err == nil && int64(n) < size {
		err = message.ErrIncomplete
	}
	if err != nil {
		return fmt.Errorf("read CommitLog offset %d for deduplication: %w", s.offset, err)
	}
	s.unread = s.buffer[:n]
	return nil
}

// seek bisects the CommitLog for a record boundary shortly before the first record stored since a time.
func seek(log Log, since int64, buffer []byte) (int64, error) {
	low, end := log.Begin(), log.Appended().Load()
	for high := end; high-low > readAhead; {
		middle := low + (high-low)/2
		s := scanner{log: log, offset: middle, end: end, buffer: buffer}
		var r message.Record
		switch found, err := s.next(&r); {
		case err != nil:
			return 0, err
		case found && r.StoreTimestamp < since:
			low = r.PhysicalOffset
		default:
			high = middle
		}
	}
	return low, nil
}

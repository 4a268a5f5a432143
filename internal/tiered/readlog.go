package tiered

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/quorate/quorate/internal/bucket"
	"github.com/quorate/quorate/message"
)

// readAhead is how many pieces are fetched at once.
const readAhead = 4

// readLog passes the backup's log to write, in order. It continues after a failed read if failed returns nil.
func (j *job) readLog(ctx context.Context, write func(offset int64, data []byte) error, failed func(finding) error) error {
	for _, gap := range Gaps(Covered(j.chain), j.LogBegin, j.LogEnd) {
		err := fmt.Errorf("%s: the piece of the CommitLog from offset %d to %d: %w", LogDir, gap.From, gap.To, bucket.ErrNotFound)
		if err := failed(finding{err: err, logEnd: gap.To}); err != nil {
			return err
		}
	}
	var fetching sync.WaitGroup
	defer fetching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type fetched struct {
		data []byte
		err  error
	}
	var ahead []chan fetched
	records := recordCheck{fileSize: j.manifest.FileSize, next: j.LogBegin}
	for i, l := range j.chain {
		for _, next := range j.chain[i+len(ahead) : min(i+readAhead, len(j.chain))] {
			done := make(chan fetched, 1)
			ahead = append(ahead, done)
			fetching.Go(func() {
				data, err := j.readLink(ctx, next)
				done <- fetched{data, err}
			})
		}
		got := <-ahead[0]
		if ahead = ahead[1:]; got.err == nil {
			got.err = records.take(l, got.data)
		}
		var err error
		if got.err != nil {
			err = failed(finding{err: got.err, logEnd: l.To})
		} else {
			err = write(l.From, got.data)
		}
		if err != nil {
			return err
		}
		j.Records = records.count
		j.count(l.Piece.Size())
	}
	return nil
}

// readLink returns a link's bytes. A running master may have replaced its piece with a longer one.
func (j *job) readLink(ctx context.Context, l Link) (data []byte, err error) {
	for range attempts {
		if data, err = l.Piece.Read(ctx, j.bucket, nil); err == nil {
			return data[l.From-l.Piece.From : l.To-l.Piece.From], nil
		}
		if !errors.Is(err, bucket.ErrNotFound) {
			break
		}
		now, failed := Chain(ctx, j.bucket, []Span{{l.Piece.Writer, l.From, l.To}})
		if failed != nil {
			return nil, failed
		}
		if len(now) != 1 || now[0].From != l.From || now[0].To != l.To {
			break
		}
		l = now[0]
	}
	return nil, err
}

// recordCheck finds the damage that a log already had on the master's disk. After a gap or damage, it resumes at the next file.
type recordCheck struct {
	fileSize int64
	next     int64  // where the next record begins
	partial  []byte // its bytes from earlier pieces
	count    int64
}

func (c *recordCheck) take(l Link, data []byte) error {
	if c.next+int64(len(c.partial)) < l.From {
		c.skipFile(l.From - 1)
	}
	if c.next >= l.To {
		return nil
	}
	rest := data[max(c.next-l.From, 0):]
	if len(c.partial) > 0 {
		c.partial = append(c.partial, rest...)
		rest = c.partial
	}
	for len(rest) >= message.BlankSize {
		size, magic := message.RecordHead(rest)
		if magic == message.MagicBlank {
			c.skipFile(c.next)
			return nil
		}
		if message.IsRecordMagic(magic) && int(size) > len(rest) && int64(size) <= c.fileSize-c.next%c.fileSize {
			break
		}
		r, err := message.DecodeRecord(rest, true)
		if err == nil && r.PhysicalOffset != c.next {
			err = fmt.Errorf("it has offset %d", r.PhysicalOffset)
		}
		if at := c.next; err != nil {
			c.skipFile(at)
			return damaged(l.Piece.Name(), "the record at CommitLog offset %d was invalid when it was uploaded: %v", at, err)
		}
		c.next, c.count, rest = c.next+int64(r.Size), c.count+1, rest[r.Size:]
	}
	c.partial = append(c.partial[:0], rest...)
	return nil
}

// skipFile moves to the end of the file that has an offset.
func (c *recordCheck) skipFile(offset int64) {
	c.next, c.partial = (offset/c.fileSize+1)*c.fileSize, nil
}

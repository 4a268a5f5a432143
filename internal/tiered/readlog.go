package tiered

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/quorate/quorate/internal/bucket"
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
	records := NewRecordCheck(j.manifest.FileSize, j.LogBegin)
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
		var err error
		if ahead = ahead[1:]; got.err != nil {
			err = failed(finding{err: got.err, logEnd: l.To})
		} else {
			j.noteInvalid(l, records.Take(l.From, got.data))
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

// noteInvalid reports a record, if there is one. A restore keeps it, because the broker ran with those bytes.
func (j *job) noteInvalid(l Link, r *InvalidRecord) {
	if r != nil {
		j.Damage = append(j.Damage,
			damaged(l.Piece.Name(), "the record at CommitLog offset %d was invalid when it was uploaded: %s", r.Offset, r.Reason).Error())
	}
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

package topicbytes

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/message"
)

// scanPauseFactor limits a scan to a quarter of one CPU and of the disk's time.
const scanPauseFactor = 3

// find returns a span that begins at begin and ends no later than end, which is in the same file. saved says that its file has it.
func (c *Counter) find(ctx context.Context, begin, end int64) (s summary, saved bool, err error) {
	if s, err := c.read(begin); err == nil && s.End <= end && c.deps.Log.HasRecord(s.LastOffset, s.LastMillis) {
		return s, true, nil
	}
	s, err = c.scan(ctx, begin, end)
	return s, false, err
}

func (c *Counter) scan(ctx context.Context, begin, end int64) (summary, error) {
	s := summary{Begin: begin, End: begin, Bytes: map[string]int64{}}
	errFull := errors.New("the span is full")
	firstMillis, pausedAt, records := int64(0), time.Now(), 0
	next, err := c.deps.Log.EachRecord(begin, end, func(r *message.Record) error {
		if records++; records == 1 {
			firstMillis = r.StoreTimestamp
		}
		switch {
		case r.PhysicalOffset != s.End:
			return errors.New("a record names another offset")
		case r.StoreTimestamp-firstMillis >= spanTime.Milliseconds():
			return errFull
		}
		s.Bytes[string(ownerOf(r))] += int64(r.Size)
		s.include(r)
		if worked := time.Since(pausedAt); worked >= 10*time.Millisecond {
			lifecycle.Sleep(ctx, min(scanPauseFactor*worked, time.Second))
			pausedAt = time.Now()
		}
		return ctx.Err()
	})
	switch {
	case errors.Is(err, errFull):
		return s, nil
	case err == nil && next != end:
		err = message.ErrIncomplete
	}
	if err != nil {
		return s, fmt.Errorf("scan the CommitLog at offset %d: %w", s.End, err)
	}
	s.End = end
	return s, nil
}

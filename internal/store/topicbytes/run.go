package topicbytes

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/message"
)

const (
	// checkInterval is how long the totals may lag behind the deletion or expiry of a file.
	checkInterval = time.Second
	// retryPause keeps a damaged CommitLog file from being scanned again and again.
	retryPause = time.Minute
)

// Log is the CommitLog.
type Log interface {
	Begin() int64
	FileSize() int64
	// EachRecord calls fn for the records between two offsets until it fails, and returns the offset that it has reached.
	EachRecord(begin, end int64, fn func(*message.Record) error) (next int64, err error)
	// HasRecord reports whether a record with that store time begins at offset.
	HasRecord(offset, storeMillis int64) bool
}

// Deps are what a Counter needs of its store.
type Deps struct {
	Log Log
	FS  vfs.FS
	Dir string // of the summaries
	Now func() time.Time
	// Retention returns fileReservedTime.
	Retention func() time.Duration
	// WithSpace calls write unless the disk is full.
	WithSpace func(write func())
	Logger    *slog.Logger
}

// Run keeps the totals in agreement with the log and the time until ctx ends.
func (c *Counter) Run(ctx context.Context) {
	ticker := lifecycle.NewPollTicker(checkInterval)
	defer ticker.Stop()
	var failedAt time.Time
	for {
		b := c.current()
		err := c.ageSpans(b)
		if time.Since(failedAt) >= retryPause {
			if err = errors.Join(err, c.saveSpans(b), c.fillGaps(ctx, b)); err != nil && ctx.Err() == nil && c.current() == b {
				failedAt = time.Now()
				c.deps.Logger.Warn("cannot update the stored bytes of topics; retrying in a minute", slog.Any("error", err))
			}
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// Close saves the open span, so that the next start scans nothing. Run has ended.
func (c *Counter) Close() error {
	c.mu.Lock()
	b := c.book
	b.closeSpan(b.open.End)
	c.mu.Unlock()
	return c.saveSpans(b)
}

func (c *Counter) current() *book {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.book
}

// closedSpans returns the spans that only Run's goroutine changes, and where the open span begins.
func (c *Counter) closedSpans(b *book) (closed []*span, end int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(b.closed), b.open.Begin
}

func (c *Counter) ageOf(s *span, nowMillis int64) age {
	switch left := s.NewestMillis + c.deps.Retention().Milliseconds() - nowMillis; {
	case left <= 0:
		return expired
	case left <= spanTime.Milliseconds():
		return expiring
	}
	return recent
}

// ageSpans moves the bytes of each span to its present age, and subtracts those of deleted files.
func (c *Counter) ageSpans(b *book) error {
	begin, now := c.deps.Log.Begin(), c.deps.Now().UnixMilli()
	c.mu.Lock()
	if b.openTooLong(now) || b.open.Begin < begin {
		b.closeSpan(max(b.open.End, begin))
	}
	c.mu.Unlock()
	spans, _ := c.closedSpans(b)
	for _, s := range spans {
		to, deleted := c.ageOf(s, now), s.Begin < begin
		if to == s.age && !deleted {
			continue
		}
		bytes := s.Bytes
		if bytes == nil {
			saved, err := c.read(s.Begin)
			if bytes = saved.Bytes; err != nil {
				c.recount(b)
				return err
			}
		}
		c.mu.Lock()
		if deleted {
			b.closed = slices.DeleteFunc(b.closed, func(other *span) bool { return other == s })
		} else {
			b.add(bytes, to, 1)
		}
		b.add(bytes, s.age, -1)
		s.age = to
		c.mu.Unlock()
		if deleted {
			if err := c.remove(c.pathOf(s.Begin)); err != nil {
				return err
			}
		}
	}
	return nil
}

// recount starts over, because the totals include a summary that is lost.
func (c *Counter) recount(b *book) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.book == b {
		c.restart(b.open.End)
	}
}

func (c *Counter) saveSpans(b *book) (err error) {
	spans, _ := c.closedSpans(b)
	for _, s := range spans {
		if err == nil && len(s.Bytes) > 0 && c.current() == b {
			c.deps.WithSpace(func() {
				if err = c.write(s.summary); err == nil {
					s.Bytes = nil
				}
			})
		}
	}
	return err
}

// fillGaps counts the parts of the log that are in no span. A file that cannot be scanned does not hold up the others.
func (c *Counter) fillGaps(ctx context.Context, b *book) (failure error) {
	spans, end := c.closedSpans(b)
	at := c.deps.Log.Begin()
	for _, s := range append(spans, &span{summary: summary{Begin: end}}) {
		for at < s.Begin && ctx.Err() == nil && c.current() == b {
			c.setComplete(b, false)
			limit := min(s.Begin, fileEnd(at, c.deps.Log.FileSize()))
			next, err := c.count(ctx, b, at, limit)
			if err != nil && at >= c.deps.Log.Begin() { // retention may have deleted the file meanwhile
				failure = cmp.Or(failure, err)
			}
			at = cmp.Or(next, limit)
		}
		at = max(at, s.End)
	}
	if err := cmp.Or(failure, ctx.Err()); err != nil || c.setComplete(b, true) {
		return err
	}
	return c.removeStrays(b)
}

// count adds one span to the totals, and returns its end, or 0 if it cannot be read.
func (c *Counter) count(ctx context.Context, b *book, begin, limit int64) (end int64, _ error) {
	found, saved, err := c.find(ctx, begin, limit)
	if err != nil {
		return 0, err
	}
	s := &span{summary: found}
	s.age = c.ageOf(s, c.deps.Now().UnixMilli())
	c.mu.Lock()
	b.add(s.Bytes, s.age, 1)
	i, _ := slices.BinarySearchFunc(b.closed, begin, func(other *span, begin int64) int { return cmp.Compare(other.Begin, begin) })
	b.closed = slices.Insert(b.closed, i, s)
	c.mu.Unlock()
	if saved {
		s.Bytes = nil
		return s.End, nil
	}
	return s.End, c.saveSpans(b)
}

func (c *Counter) setComplete(b *book, complete bool) (was bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	was, b.complete = b.complete, complete
	return was
}

// removeStrays deletes the summaries that a truncation, or a deletion before the start, has left.
func (c *Counter) removeStrays(b *book) error {
	entries, err := c.deps.FS.ReadDir(c.deps.Dir)
	if errors.Is(err, fs.ErrNotExist) || c.current() != b {
		return nil
	}
	spans, _ := c.closedSpans(b)
	used := map[string]bool{}
	for _, s := range spans {
		used[c.pathOf(s.Begin)] = true
	}
	for _, e := range entries {
		if name := path.Join(c.deps.Dir, e.Name); !used[name] {
			err = errors.Join(err, c.remove(name))
		}
	}
	return err
}

package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/store/segment"
)

// diskCheckInterval is how often free space is looked at. It is apart from deleting, which may be slow.
const diskCheckInterval = time.Second

// runDiskCheck refuses appends above the warning level and allows them again below it.
func (s *Store) runDiskCheck(ctx context.Context) {
	ticker := time.NewTicker(diskCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			s.checkDisk()
		case <-ctx.Done():
			return
		}
	}
}

func (s *Store) checkDisk() {
	use, err := s.diskUse()
	if err != nil {
		s.logger.Warn("cannot read disk usage", slog.Any("error", err))
		return
	}
	s.disk.Store(&use)
	limit := s.retention.Load().WarnRatio
	if use.most()*100 <= float64(limit) {
		if s.diskFull.Swap(nil) != nil {
			s.logger.Info("disk space is available again; appends resume", slog.Float64("used_percent", use.most()*100))
		}
		return
	}
	refusal := fmt.Errorf("%w: disk full: %.1f %% of %s used, writes stop at %d %% (diskSpaceWarningLevelRatio). "+
		"Free space or raise it: quorate node config set BROKER diskSpaceWarningLevelRatio=…%w",
		ErrNotWritable, use.most()*100, use.limiting, limit, hidden{ErrDiskFull})
	if s.diskFull.Swap(&refusal) == nil {
		s.logger.Error("disk is full; appends are refused until space is freed", slog.Float64("used_percent", use.most()*100),
			slog.Int("limit_percent", limit))
	}
}

// hidden is an error without text of its own.
type hidden struct{ error }

func (hidden) Error() string   { return "" }
func (h hidden) Unwrap() error { return h.error }

// runCleaner runs the retention.
func (s *Store) runCleaner(ctx context.Context) {
	ticker := time.NewTicker(s.retention.Load().Interval)
	defer ticker.Stop()
	for {
		manual := false
		select {
		case <-ticker.C:
		case <-s.retained:
			ticker.Reset(s.retention.Load().Interval)
			continue
		case <-s.manual:
			manual = true
		case <-ctx.Done():
			return
		}
		if err := s.clean(ctx, manual); err != nil && ctx.Err() == nil {
			s.logger.Error("retention failed", slog.Any("error", err))
		}
	}
}

// Retain replaces the rules of the retention while the store runs; a retention that is running goes on with what it began with.
func (s *Store) Retain(r RetentionConfig) error {
	if err := r.Validate(); err != nil {
		return err
	}
	s.retention.Store(&r)
	select {
	case s.retained <- struct{}{}:
	default:
	}
	return nil
}

// DeleteExpired runs the retention now, whatever the hour (DELETE_EXPIRED_COMMITLOG, CLEAN_EXPIRED_CONSUMEQUEUE): files
// older than fileReservedTime go, then what queues and index say about them.
func (s *Store) DeleteExpired() error { return s.clean(context.Background(), true) }

// why is the reason for which files may go now. The empty reason: none may.
type why struct {
	reason string
	anyAge bool
}

// warnRatioMin is RocketMQ's lower bound of diskSpaceWarningLevelRatio. A lower value stops writes but deletes nothing.
const warnRatioMin = 35

// decide is DefaultMessageStore.CleanCommitLogService: at the hour, on demand or above the lines.
func (r RetentionConfig) decide(now time.Time, used float64, manual bool) why {
	percent := used * 100
	hours, err := parseHours(r.DeleteWhen)
	switch {
	case percent > float64(r.ForceRatio):
		return why{fmt.Sprintf("%.1f %% of the disk used, above diskSpaceCleanForciblyRatio=%d", percent, r.ForceRatio), r.CleanForcibly}
	case percent > float64(max(r.WarnRatio, warnRatioMin)):
		return why{fmt.Sprintf("%.1f %% of the disk used, above diskSpaceWarningLevelRatio=%d", percent, r.WarnRatio), r.CleanForcibly}
	case percent > float64(r.DiskMaxUsedRatio):
		return why{fmt.Sprintf("%.1f %% of the disk used, above diskMaxUsedSpaceRatio=%d", percent, r.DiskMaxUsedRatio), false}
	case manual:
		return why{"manual request", false}
	case err == nil && slices.Contains(hours, now.Hour()):
		return why{"deleteWhen=" + r.DeleteWhen, false}
	}
	return why{}
}

// clean removes old files of the log, then what lies below its new beginning in queues and index.
func (s *Store) clean(ctx context.Context, manual bool) error {
	s.expired.Lock()
	defer s.expired.Unlock()
	use, err := s.diskUse()
	if err != nil {
		return fmt.Errorf("read disk usage: %w", err)
	}
	now := s.cfg.Now()
	w := s.retention.Load().decide(now, use.most(), manual)
	if w.reason == "" {
		s.retentionHeld.Store(false)
		return nil
	}
	removed, err := s.removeFiles(ctx, now, w)
	if removed == 0 && !manual {
		return err
	}
	begin := s.log.Begin()
	queueFiles, queueErr := s.queues.RaiseMin(begin)
	if queueErr == nil {
		s.trimmed.Store(begin)
	}
	err = errors.Join(err, queueErr)
	indexFiles := 0
	if s.index != nil {
		n, indexErr := s.index.Expire(begin)
		indexFiles, err = n, errors.Join(err, indexErr)
	}
	if removed+queueFiles+indexFiles > 0 {
		s.logger.Info("retention finished", slog.Int("log_files", removed), slog.Int("queue_files", queueFiles),
			slog.Int("index_files", indexFiles), slog.Int64("log_begin", begin))
	}
	return err
}

// removeFiles removes the oldest files of the log that w allows. The last file stays, and what is not dispatched.
func (s *Store) removeFiles(ctx context.Context, now time.Time, w why) (removed int, err error) {
	r := s.retention.Load()
	keep := time.Duration(r.ReservedHours) * time.Hour
	files, err := s.log.Files()
	if err != nil {
		return 0, err
	}
	held := false
	defer func() { s.retentionHeld.Store(held) }()
	for i, f := range files {
		age := now.Sub(f.Modified)
		if removed >= r.DeleteBatchMax || i == len(files)-1 || ctx.Err() != nil || (!w.anyAge && age < keep) {
			break
		}
		if removed > 0 && r.DeleteInterval > 0 {
			lifecycle.Sleep(ctx, r.DeleteInterval)
		}
		if held = !s.released(ctx, f.Begin+s.cfg.CommitLogFileSize); held {
			break
		}
		s.logger.Info("deleting CommitLog file", slog.String("file", segment.Name(f.Begin)), slog.String("reason", w.reason),
			slog.Float64("age_hours", age.Hours()), slog.Int("reserved_hours", r.ReservedHours))
		if next := f.Begin + s.cfg.CommitLogFileSize; s.cfg.Expiring != nil && next > s.expiring { // once, however often it is tried
			s.expiring = next
			s.cfg.Expiring(f.Begin, next)
		}
		s.advanceLogBegin(f.Begin + s.cfg.CommitLogFileSize)
		ok, err := s.log.RemoveFirst(s.dispatched.Load())
		if err != nil {
			s.logger.Error("cannot delete CommitLog file; will retry", slog.String("file", segment.Name(f.Begin)), slog.Any("error", err))
			return removed, err
		}
		if !ok {
			break
		}
		removed++
	}
	return removed, nil //nolint:nilerr // a stop is no failure
}

// released reports whether the log below end is no longer needed.
func (s *Store) released(ctx context.Context, end int64) bool {
	return end <= s.dispatched.Load() && (s.cfg.Releasing == nil || s.cfg.Releasing(ctx, end))
}

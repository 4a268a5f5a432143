package broker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/broker/authority"
	"github.com/quorate/quorate/broker/internal/heal/logid"
	"github.com/quorate/quorate/broker/internal/heal/rejoin"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/internal/observe/condition"
	"github.com/quorate/quorate/internal/sys/oserr"
	"github.com/quorate/quorate/internal/vfs"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/checkpoint"
	"github.com/quorate/quorate/store/segment"
)

// rejoins reports whether the broker may set its store aside. With ignoreUnsupportedState the store may hold what no other member has.
func (c Config) rejoins() bool {
	controller := c.Replication.Controller
	return c.AutoRepair && controller.Enabled && controller.Keeper.Leased() && !c.IgnoreUnsupportedState
}

// checkTail closes a broker whose log ends in zeros. Its report in an election would count for records that it does not have.
func (m *Member) checkTail() error {
	if err := m.given.lostTail(m.store); err != nil {
		return errors.Join(err, m.Close())
	}
	return nil
}

// causeOf reports whether an error is damage that an empty store cures. A wrong setting, a missing disk, a failed write and state that
// this release does not support are not.
func (c Config) causeOf(err error) (cause rejoin.Cause, ok bool) {
	cause = rejoin.Cause{Err: err, Borrowed: isAny(err, authority.ErrCopied, authority.ErrIdentity)}
	if isAny(err, store.ErrLogMissing, segment.ErrLayout) {
		s, listErr := c.storeFiles()
		misplaced := false
		if listErr == nil {
			misplaced, listErr = s.MayBeMisplaced(c.Store.CommitLogFileSize)
		}
		return cause, listErr == nil && !misplaced
	}
	return cause, cause.Borrowed || isMetadataError(err) || c.badSector(err) ||
		isAny(err, store.ErrCorrupt, store.ErrBadEpochs, authority.ErrHistoryLost, authority.ErrPromise, authority.ErrIncarnation, checkpoint.ErrDamaged)
}

// reopenInterval is how long a broker waits before it tries again to open a store that had a read error. Each attempt repeats the recovery.
const reopenInterval = 15 * time.Second

// badSector reports whether an error says that the disk cannot read a file of the store.
func (c Config) badSector(err error) bool {
	failed, ok := errors.AsType[*fs.PathError](err)
	if !ok || failed.Op != "read" || !oserr.Is(failed, syscall.EIO) {
		return false
	}
	s, listErr := c.storeFiles()
	return listErr == nil && slices.ContainsFunc(append(s.LogDirs, s.Root), func(dir string) bool {
		return strings.HasPrefix(path.Clean(failed.Path), path.Clean(dir)+"/")
	})
}

// reopens ends the wait of a broker whose read error may have passed. The group may need its store to get a quorum.
func (m *Member) reopens() bool {
	if m.refused == nil || time.Since(m.started) < reopenInterval || !m.given.badSector(m.refused.Err) {
		return false
	}
	m.repair = func(context.Context) error { return nil }
	return true
}

// mayEverRejoin lets a start fail at once where the Controllers already rule a rejoin out.
func (m *Member) mayEverRejoin(ctx context.Context) error {
	holdings, err := m.inspectStore()
	if err != nil {
		return err
	}
	if g, surveyErr := m.groupPeers().QueryMembers(ctx, rejoin.Heard); surveyErr == nil {
		if err := rejoin.Decide(m.addr, *m.refused, holdings, g); errors.Is(err, rejoin.ErrManual) {
			return err
		}
	}
	return nil
}

// awaitRejoin ends the run once the store has to be set aside and may be. Until then it reports why not.
func (m *Member) awaitRejoin(ctx context.Context) error {
	var inspected *rejoin.Holdings // a stranded store does not grow
	for ok := true; ok; ok = lifecycle.Poll(ctx, memberInterval) {
		if m.reopens() || m.mendsWhileWaiting(ctx) {
			return errReplace
		}
		cause, stranded := m.stranded()
		if !stranded {
			inspected = nil
			m.conditions.Clear(condition.RejoinRefused)
			continue
		}
		var plan rejoin.Plan
		var err error
		if inspected == nil {
			var holdings rejoin.Holdings
			if holdings, err = m.inspectStore(); err == nil {
				inspected = &holdings
			}
		}
		if err == nil {
			plan, err = m.groupPeers().Reserve(ctx, m.withoutRemedy(cause), *inspected)
		}
		switch {
		case err == nil:
			m.logger.Warn("setting the store aside to rejoin the replica group under a new broker id", "broker_id", int64(plan.NewID),
				"reason", plan.Reason, "error", cause.Err)
			m.repair = func(context.Context) error {
				return m.given.withLockedStore("set the store aside", func(s rejoin.Store) error { return m.setAside(s, plan) })
			}
			return errReplace
		case ctx.Err() != nil:
		case m.refused != nil && errors.Is(err, rejoin.ErrManual):
			return errors.Join(cause.Err, err)
		default:
			m.conditions.Raise(condition.RejoinRefused, obstacle(err, cause.Err))
		}
	}
	return nil
}

// withoutRemedy words a cause for the time after the store is set aside. Its own error tells an operator to remove or restore files,
// which by then are those of the new store.
func (m *Member) withoutRemedy(cause rejoin.Cause) rejoin.Cause {
	reason := "the former store was damaged"
	switch {
	case errors.Is(cause.Err, authority.ErrIdentity):
		reason = "the former store had an invalid brokerIdentity"
	case cause.Borrowed:
		reason = "the former store was a copy, or had been rolled back to a snapshot or backup"
	case m.refused == nil:
		reason = "the former CommitLog was too far behind the master's, or differed from it"
	}
	cause.Err = errors.New(reason + "; the broker's log has the error")
	return cause
}

// stranded returns why this broker cannot become a replica with its store, if that is so.
func (m *Member) stranded() (rejoin.Cause, bool) {
	if m.refused != nil {
		return *m.refused, true
	}
	if err := m.logGuard.State().Stranded; err != nil {
		return rejoin.Cause{Err: err, Disputed: errors.Is(err, logid.ErrDamagedCopy)}, true
	}
	err := m.authority.Unknown() // as after a rollback to a snapshot from before an earlier rejoin
	return rejoin.Cause{Err: err, Borrowed: true}, err != nil
}

func (m *Member) inspectStore() (rejoin.Holdings, error) {
	s, err := m.given.storeFiles()
	if err != nil {
		return rejoin.Holdings{}, err
	}
	return s.Inspect()
}

func (c Config) storeFiles() (rejoin.Store, error) {
	dirs, err := store.LogDirs(c.Store)
	return rejoin.Store{FS: c.files(), Root: c.Store.RootDir, LogDirs: dirs, Cluster: c.Identity.Cluster, Broker: c.Identity.Name}, err
}

// withLockedStore calls change while no other process can open the store.
func (c Config) withLockedStore(operation string, change func(rejoin.Store) error) (err error) {
	if vfs.IsOS(c.Store.FS) {
		lock, lockErr := checkpoint.Acquire(path.Join(c.Store.RootDir, "lock"))
		if lockErr != nil {
			return fmt.Errorf("%s in %s: %w", operation, c.Store.RootDir, lockErr)
		}
		defer func() { err = errors.Join(err, lock.Release()) }()
	}
	s, err := c.storeFiles()
	if err == nil {
		err = change(s)
	}
	if err != nil {
		return fmt.Errorf("%s in %s: %w; resolve that and restart the broker", operation, c.Store.RootDir, err)
	}
	return nil
}

// resumeSettingAside completes a move that a crash interrupted, whatever the settings are now: the rest is not a store.
func (c Config) resumeSettingAside() error {
	if interrupted, err := rejoin.Interrupted(c.files(), c.Store.RootDir); !interrupted {
		return err
	}
	return c.withLockedStore("finish setting the store aside", rejoin.Store.Resume)
}

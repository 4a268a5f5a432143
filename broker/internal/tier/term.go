package tier

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/ha"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/internal/tiered"
	"github.com/quorate/quorate/store"
)

const (
	// tick is how often the master looks for work, and for changed intervals.
	tick = 250 * time.Millisecond
	// The pause after a failure doubles between these bounds.
	backoffMin, backoffMax = 500 * time.Millisecond, 10 * time.Second
	// corruptPause follows local damage, because each attempt uploads what precedes it again.
	corruptPause = 10 * time.Minute
	// firstDeletion is the latest time of a term's first deletion round, so that frequent failovers do not prevent them all.
	firstDeletion = time.Minute
)

// The master's jobs, in the order of their errors in the status.
const (
	backupJob = iota
	archiveJob
	deletionJob
	jobs
)

var jobNames = [jobs]string{"backup", "archive", "deletion"}

// term is the work of one master in one epoch.
type term struct {
	*Tier
	epoch ha.MasterEpoch
	began time.Time

	leading    atomic.Bool
	failures   [jobs]atomic.Pointer[error]
	backupTime atomic.Int64
	pieces     atomic.Int64
	spanBytes  atomic.Int64
	invalid    atomic.Pointer[[]tiered.InvalidRecord] // of the last manifest

	claiming lifecycle.SlowMutex
	writer   tiered.Writer // set once by claim

	backup   backup
	archiver archiver
}

// Lead runs the master's jobs until ctx ends.
func (t *Tier) Lead(ctx context.Context) error {
	if !t.writes() {
		t.warnOfIgnoredRetentions(t.ignoredRetentions())
		<-ctx.Done()
		return nil
	}
	m := t.termOf(t.deps.Store.History().Last())
	m.leading.Store(true)
	defer m.leading.Store(false)
	var running sync.WaitGroup
	running.Go(func() { m.repeat(ctx, backupJob, 0, m.backupInterval, m.backUp) })
	running.Go(func() { m.repeat(ctx, archiveJob, 0, func() time.Duration { return tick }, m.archiveFiles) })
	running.Go(func() { t.guardReplicas(ctx) })
	interval := func() time.Duration { return t.live.Load().DeleteInterval }
	m.repeat(ctx, deletionJob, firstDeletion, interval, m.deleteExpired)
	running.Wait()
	return nil
}

// termOf keeps the term of an epoch whose tasks start again, because a writer's serial numbers must only rise.
func (t *Tier) termOf(epoch ha.MasterEpoch) *term {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term == nil || t.term.epoch != epoch {
		t.term = &term{Tier: t, epoch: epoch, began: t.deps.Now()}
	}
	return t.term
}

// repeat runs a job after first, and then once per interval. A job that failed is repeated sooner or later, as its error suggests.
func (m *term) repeat(ctx context.Context, job int, first time.Duration, interval func() time.Duration, run func(context.Context) error) {
	pause(ctx, time.Now(), func() time.Duration { return min(first, interval()) })
	for backoff, corrupt := backoffMin, false; ctx.Err() == nil; {
		began := time.Now()
		err := run(ctx)
		if ctx.Err() != nil {
			return
		}
		m.report(job, err)
		again := corrupt
		switch corrupt = errors.Is(err, store.ErrCorrupt); {
		case corrupt:
			m.pauseAtDamage(ctx, again)
		case err != nil && job != deletionJob: // a deletion round lists the whole bucket
			lifecycle.Sleep(ctx, backoff)
			backoff = min(2*backoff, backoffMax)
		case err != nil:
			pause(ctx, time.Now(), func() time.Duration { return min(interval(), 10*firstDeletion) })
		default:
			backoff = backoffMin
			pause(ctx, began, interval)
		}
	}
}

// pause waits until an interval, which may change meanwhile, has passed since began.
func pause(ctx context.Context, began time.Time, interval func() time.Duration) {
	for left := interval() - time.Since(began); left > 0 && lifecycle.Sleep(ctx, min(left, time.Second)); {
		left = interval() - time.Since(began)
	}
}

// pauseAtDamage waits for corruptPause, until the archive may leave corrupt records out, or until the damage is repaired. again says
// that the attempt before failed too, so a repair that had ended before this pause did not help.
func (m *term) pauseAtDamage(ctx context.Context, again bool) {
	listed := func() bool { return len(m.deps.Store.Damage().Entries()) > 0 }
	repairHelps := !again || listed()
	for waited := time.Duration(0); waited < corruptPause && lifecycle.Sleep(ctx, backoffMax); waited += backoffMax {
		if m.deps.Broker.DeletionForced() || repairHelps && !listed() {
			return
		}
	}
}

func (m *term) report(job int, err error) {
	if err == nil {
		if m.failures[job].Swap(nil) != nil {
			m.deps.Logger.Info("tiered storage works again", "job", jobNames[job])
		}
		return
	}
	if m.failures[job].Swap(&err) == nil {
		m.deps.Logger.Error("tiered storage failed; retrying", "job", jobNames[job], "error", err)
	}
}

// startCatalog gives the log a catalog, unless it has one. Only that first step needs the bucket.
func (m *term) startCatalog(ctx context.Context) error {
	if m.catalog.Load().ID != "" {
		return nil
	}
	if err := m.commit(ctx, func(*tiered.Catalog) []tiered.Change { return nil }); err != nil || m.catalog.Load().ID != "" {
		return err // a predecessor's first record may have been waiting for its confirmation
	}
	if err := m.checkUnused(ctx); err != nil && m.catalog.Load().ID == "" { // otherwise another job was faster
		return err
	}
	return m.commit(ctx, func(c *tiered.Catalog) []tiered.Change {
		if c.ID != "" {
			return nil
		}
		return []tiered.Change{{ID: rand.Text(), Archived: m.deps.Store.Begin()}}
	})
}

// claim precedes the term's first write to the bucket. It continues from the newest manifest, unless that rules this master out.
func (m *term) claim(ctx context.Context) error {
	m.claiming.Lock()
	defer m.claiming.Unlock()
	if m.writer != "" {
		return nil
	}
	if err := m.startCatalog(ctx); err != nil {
		return err
	}
	if err := m.settle(ctx, m.deps.Store.Appended().Load()); err != nil {
		return err
	}
	if err := m.Save(0); err != nil { // without its id, this store could not start over its own manifests
		m.deps.Logger.Warn("cannot save the archive's catalog; retention tries again", "error", err)
	}
	last, err := m.newestManifest(ctx)
	if err != nil {
		return err
	}
	if last != nil {
		if err := m.takeOver(ctx, last); err != nil {
			return err
		}
	}
	if m.catalog.Load().Incomplete {
		return errIncomplete
	}
	m.writer = m.writerAfter(last)
	m.deps.Logger.Info("writing to tiered storage", "url", m.cfg.Bucket.URL, "writer", string(m.writer))
	return nil
}

// writerAfter returns a new name for this master. last may be nil. Two kinds of master follow a manifest without having a later epoch:
// one that has kept its epoch over a restart, as it does without leases, and a static one that has all of the manifest's log, whose
// predecessor may have begun epochs without records.
func (m *term) writerAfter(last *tiered.Manifest) tiered.Writer {
	w := tiered.NewWriter(m.catalog.Load().Generation, m.epoch)
	if last == nil {
		return w
	}
	previous, _ := tiered.WriterOf(last.Name) // a listed manifest has one
	follows := w.SameEpoch(previous) && m.hasEpochOf(last)
	if m.deps.Static {
		shared, err := m.sharedWith(last)
		follows = err == nil && shared == last.End && w.Generation() == previous.Generation() && !previous.Before(w)
	}
	if follows {
		return previous.Next()
	}
	return w
}

// sharedWith returns the offset up to which this log equals a manifest's.
func (m *term) sharedWith(last *tiered.Manifest) (int64, error) {
	theirs, err := ha.NewHistory(last.Epochs)
	if err != nil {
		return 0, err
	}
	log := m.deps.Store
	shared, known := log.History().ConsistentPoint(log.Appended().Load(), theirs, last.End)
	if !known && last.End <= log.Begin() { // their epochs have expired here
		shared = last.End
	}
	return min(shared, last.End), nil // their last epoch may begin after it
}

// hasEpochOf reports whether the log has the epoch in which a manifest was written, from the same offset.
func (m *term) hasEpochOf(last *tiered.Manifest) bool {
	return len(last.Epochs) == 0 || slices.Contains(m.deps.Store.History().Entries(), last.Epochs[len(last.Epochs)-1])
}

// newestManifest skips damaged ones, which this master's first manifest replaces. It returns nil if the prefix is unused.
func (m *term) newestManifest(ctx context.Context) (last *tiered.Manifest, err error) {
	all, err := tiered.Manifests(ctx, m.bucket)
	for _, o := range slices.Backward(all) {
		if last, err = tiered.ReadManifest(ctx, m.bucket, o); !errors.Is(err, tiered.ErrDamaged) {
			return last, err
		}
		m.deps.Logger.Error("skipping a damaged manifest", "error", err)
	}
	if errors.Is(err, tiered.ErrDamaged) {
		err = fmt.Errorf("%w; %s", err, takeOverAdvice)
	}
	return nil, err
}

const takeOverAdvice = "if this broker has the log to keep, delete the objects in manifests/ of its prefix"

// checkWriter fails if a manifest is from a master that does not precede w.
func checkWriter(w tiered.Writer, manifest string) error {
	switch other, _ := tiered.WriterOf(manifest); {
	case other == w || other.Before(w):
		return nil
	case other.Generation() > w.Generation():
		return fmt.Errorf("the replica group was restored elsewhere (%s), so this broker no longer writes to the bucket; stop it or, %s", manifest, takeOverAdvice)
	}
	return fmt.Errorf("a later master has written %s, so this broker no longer writes to the bucket; %s", manifest, takeOverAdvice)
}

// takeOver keeps the pieces of the backup that equal this log.
func (m *term) takeOver(ctx context.Context, last *tiered.Manifest) error {
	c := m.catalog.Load()
	if last.Catalog.ID != c.ID {
		return errUsedPrefix
	}
	shared, err := m.sharedWith(last)
	if err != nil {
		return err
	}
	sameLog := last.Catalog.Generation == c.Generation || last.Name == c.RestoredFrom
	if shared == last.End && (c.Incomplete || sameLog && last.Catalog.Seq > c.Seq) { // it has changes that this broker missed
		missed := last.Catalog.Clone()
		missed.Generation = max(missed.Generation, c.Generation)
		if err := m.adopt(missed); err != nil {
			return err
		}
		sameLog = true
	}
	if err := checkWriter(m.writerAfter(last), last.Name); err != nil || !sameLog {
		return err
	}
	if shared < last.End {
		if m.deps.Static && !m.hasEpochOf(last) {
			return fmt.Errorf("%s is from a master that this broker never followed, and has messages that this broker lacks; %s", last.Name, takeOverAdvice)
		}
		if err := m.diverge(ctx, last, shared); err != nil {
			return err
		}
	} else {
		m.backupTime.Store(last.Time)
	}
	return m.keepPieces(ctx, last, shared)
}

// diverge follows an election that lost confirmed records, of which the bucket has some. It protects those objects for a while, and
// takes over what the lost master has dropped, because that may be deleted.
func (m *term) diverge(ctx context.Context, last *tiered.Manifest, shared int64) error {
	m.deps.Logger.Warn("the backup has messages that this master lacks; it keeps them for 24 hours, for quorate tier restore --manifest",
		"manifest", last.Name, "from_offset", shared, "to_offset", last.End)
	return m.commit(ctx, func(c *tiered.Catalog) []tiered.Change {
		size := m.deps.Store.FileSize()
		both := min(max(c.Archived, m.deps.Store.Begin()), last.Catalog.Archived, shared/size*size)
		floors := map[string]int64{}
		for name, t := range last.Catalog.Topics {
			if min(t.Floor, both) > c.Topics[name].Floor {
				floors[name] = min(t.Floor, both)
			}
		}
		changes := append(floorChanges(floors), tiered.Change{KeepUntil: m.deps.Now().Add(tiered.KeepTime).UnixMilli()})
		for _, f := range c.Files[:len(c.Files)-len(c.After(both))] {
			switch theirs := last.Catalog.At(f.Begin); {
			case theirs == nil:
				changes = append(changes, tiered.Change{File: &tiered.File{Begin: f.Begin}})
			case theirs.Name != f.Name || len(theirs.Classes) < len(f.Classes):
				changes = append(changes, tiered.Change{File: theirs})
			}
		}
		for _, f := range last.Catalog.After(c.Archived) { // a full replica deletes files on its master's word
			if f.End <= both {
				changes = append(changes, tiered.Change{File: &f, Archived: f.End})
			}
		}
		return changes
	})
}

package broker

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/broker/heal/metasync"
	"github.com/quorate/quorate/internal/cluster/clustersettings"
	"github.com/quorate/quorate/internal/store"
	"github.com/quorate/quorate/internal/store/consumequeue"
)

// derived is a state that every member of a replica group needs, with its response to each event in the life of the log. Most are built
// from the CommitLog or refer to positions in it. A nil function means that the event does not concern the state.
type derived struct {
	name string

	// run starts before replication and stops after it, so it sees the final log. runReplicated starts after replication
	// and stops before it, so it can still wait for replicas. Both run in every role.
	run, runReplicated func(context.Context) error
	// lead runs on the master, static or elected, and act on an acting master, which cannot append to its own log. Both
	// persist their progress before they return, and may be called again afterwards.
	lead, act func(context.Context) error

	// truncate forgets the log from at on and calls next, which truncates it. What must survive a crash comes before next.
	truncate func(at int64, next func(int64) error) error
	// lower moves positions in a queue back to the end that a truncation will leave. See truncateOffsets.
	lower func(queue consumequeue.Key, end int64) error
	// save writes a snapshot that replaces the state's records below end. Retention deletes nothing until it succeeds.
	save func(end int64) error
	// release fails while retention must keep the log below end. It may first copy what is still needed. forced means that the
	// disk is nearly full. lost counts the live items that the deletion takes, and items names them, if there can be any.
	release func(ctx context.Context, end int64, forced bool) (lost int64, err error)
	items   string
	// pending counts the items below end that cannot be copied forward. Like unread messages, they keep an unexpired file.
	pending func(ctx context.Context, end int64, exact bool) (int64, error)
	// reserve returns the disk space that save and release may need on a full disk.
	reserve func() (store.Reservation, error)
	// needed returns the CommitLog offset after which an empty replica must not start.
	needed func() int64
	// promote runs when the log is complete, before an elected master's first append.
	promote func() error
	close   func() error

	// A replica fetches from its master what its log cannot provide, periodically and before it joins the SyncStateSet. table is for
	// metadata that one request returns, and copier for anything else.
	table  *metasync.Source
	copier copier
	// files are those in config/ that a backup has. They are named one by one, because others there hold keys or are the operator's.
	files []backedUpFile
	// runtime adds to GET_BROKER_RUNTIME_INFO.
	runtime func(table map[string]string)
}

// copier is a replicagroup.Copier, or a state that refines one.
type copier interface {
	Run(ctx context.Context) error
	Sync(ctx context.Context) error
	Fence()
}

type backedUpFile struct {
	name string
	// encode returns the content from memory. It is nil for a file that is current on disk, or completed by the CommitLog.
	encode func() ([]byte, error)
	// version is for a large table. It returns a comparable value that stays the same until the content changes.
	version func() any
}

// derivedStates lists every derived state; one that is off or not open has only its name. Each needs a row in
// TestDerivedStates.
//
// The order is that of every event. Truncation nests the states' locks in it, the first outermost. A backup reads deletions before
// topics, groups and offsets, so that a deletion which is applied meanwhile is applied again after a restore.
func (b *Broker) derivedStates() []derived {
	return []derived{
		b.deletionState(),
		b.topicState(),
		b.groupState(),
		b.scalingState(),
		b.modeState(),
		b.quotaState(),
		b.timerState(),
		b.offsetState(),
		b.popState(),
		b.lightState(),
		b.delayState(),
		b.transactionState(),
		b.dedupState(),
		b.userState(),
		b.lockState(),
		b.endState(),
		b.tierState(),
		b.hidingState(),
		b.mirrorState(),
	}
}

// addDerived adds one kind of goroutine of every state to g.
func (b *Broker) addDerived(g *lifecycle.Group, kind func(derived) func(context.Context) error) {
	for _, d := range b.derivedStates() {
		if run := kind(d); run != nil {
			g.Add(d.name, run)
		}
	}
}

// derivedTasks returns one kind of background task of every state.
func (b *Broker) derivedTasks(kind func(derived) func(context.Context) error) (tasks []roleTask) {
	for _, d := range b.derivedStates() {
		if run := kind(d); run != nil {
			tasks = append(tasks, roleTask{name: d.name, run: run})
		}
	}
	return tasks
}

// copiedTables lists the metadata that a replica copies from its master, besides consumer and delay offsets.
func (b *Broker) copiedTables() (sources []metasync.Source) {
	for _, d := range b.derivedStates() {
		if d.table != nil {
			d.table.Name = d.name
			sources = append(sources, *d.table)
		}
	}
	return sources
}

// addCopiers adds the periodic copies to g, unless this broker can never be a replica.
func (b *Broker) addCopiers(g *lifecycle.Group) {
	for _, d := range b.derivedStates() {
		if d.copier != nil && (b.authority != nil || b.role.Replica()) {
			g.Add("copy of "+d.name, d.copier.Run)
		}
	}
}

// copyAll fetches every state from the master. One that fails does not keep the others from being copied.
func (b *Broker) copyAll(ctx context.Context) error {
	err := b.metadata.All(ctx)
	for _, d := range b.derivedStates() {
		if d.copier != nil {
			err = errors.Join(err, d.copier.Sync(ctx))
		}
	}
	return err
}

// fenceCopies keeps a former master's responses from changing any state.
func (b *Broker) fenceCopies() {
	b.metadata.Fence()
	for _, d := range b.derivedStates() {
		if d.copier != nil {
			d.copier.Fence()
		}
	}
}

func (b *Broker) backedUpFiles() (files []backedUpFile) {
	for _, d := range b.derivedStates() {
		files = append(files, d.files...)
	}
	return append(files, backedUpFile{name: clustersettings.FileName, encode: b.settings.Encoded})
}

func (b *Broker) derivedRuntime(table map[string]string) {
	for _, d := range b.derivedStates() {
		if d.runtime != nil {
			d.runtime(table)
		}
	}
}

func (b *Broker) closeDerived() (err error) {
	for _, d := range b.derivedStates() {
		if d.close != nil {
			err = errors.Join(err, d.close())
		}
	}
	return err
}

// followedLog is the store as replication sees it: each operation includes the derived states.
type followedLog struct {
	*store.Store
	broker *Broker
}

// TruncateTo removes what the master does not have. After an unclean election, consumers may have read it.
func (l followedLog) TruncateTo(at int64) error {
	truncate := l.Store.TruncateTo
	for _, d := range slices.Backward(l.broker.derivedStates()) {
		if next := truncate; d.truncate != nil {
			truncate = func(at int64) error { return d.truncate(at, next) }
		}
	}
	return truncate(at)
}

// Needed is the CommitLog offset after which an empty replica must not start.
func (l followedLog) Needed() int64 {
	needed := int64(math.MaxInt64)
	for _, d := range l.broker.derivedStates() {
		if d.needed != nil {
			needed = min(needed, d.needed())
		}
	}
	return needed
}

// ReadyToAppend precedes a promotion.
func (l followedLog) ReadyToAppend() error {
	l.broker.fenceCopies()
	if err := l.Store.ReadyToAppend(); err != nil {
		return err
	}
	for _, d := range l.broker.derivedStates() {
		if d.promote == nil {
			continue
		}
		if err := d.promote(); err != nil {
			return err
		}
	}
	return nil
}

package broker

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/broker/event"
	"github.com/quorate/quorate/broker/group"
	"github.com/quorate/quorate/broker/internal/heal/logid"
	"github.com/quorate/quorate/broker/internal/heal/rejoin"
	"github.com/quorate/quorate/broker/internal/state/changelog"
	"github.com/quorate/quorate/broker/metasync"
	"github.com/quorate/quorate/broker/topic"
	"github.com/quorate/quorate/internal/conf/preflight"
	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/internal/observe/condition"
	"github.com/quorate/quorate/internal/storage/journal"
	"github.com/quorate/quorate/internal/vfs"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/checkpoint"
)

// This file copies metadata that cannot be read from another member. That happens between two runs, so the broker is never a master, a
// replica or a source of metadata while a table is missing.

// copyMax bounds the copy of the tables, each of which has at most 64 MiB.
const copyMax = time.Minute

// errCopyInterrupted refuses a store whose unreadable tables were removed and are not copied yet.
var errCopyInterrupted = errors.New("unreadable metadata was removed and has not been copied from another member yet")

// otherDamageError is why a store does not open even without its unreadable tables.
type otherDamageError struct{ error }

func (e otherDamageError) Unwrap() error { return e.error }

// metadataTable is metadata that every member of a replica group has. The name is its metasync.Source's, if it has one.
type metadataTable struct {
	name  string
	files []string // in config/, each with its backup, journal and checksum
}

func metadataTables() []metadataTable {
	return []metadataTable{
		{"topics", []string{"topics.json", "topicQueueMapping.json"}},
		{"groups", []string{"subscriptionGroup.json"}},
		{"consumer offsets", []string{"consumerOffset.json"}},
		{"delay offsets", []string{"delayOffset.json"}},
		{"request modes", []string{"messageRequestMode.json"}},
		{"quotas", []string{"quotas.json"}},
		{"scaling", []string{"scaling.json"}},
	}
}

func hasTable(tables []metadataTable, name string) bool {
	return slices.ContainsFunc(tables, func(t metadataTable) bool { return t.name == name })
}

func filesOf(tables []metadataTable) (files []string) {
	for _, t := range tables {
		files = append(files, t.files...)
	}
	return files
}

// isMetadataError reports whether an error is about the content of a JSON file or journal.
func isMetadataError(err error) bool {
	if _, unsupported := errors.AsType[*preflight.Error](err); unsupported {
		return false
	}
	_, ours := errors.AsType[*fastjson.SyntaxError](err)
	_, syntax := errors.AsType[*json.SyntaxError](err)
	_, types := errors.AsType[*json.UnmarshalTypeError](err)
	_, encoded := errors.AsType[base64.CorruptInputError](err) // keys and encrypted passwords
	return ours || syntax || types || encoded || isAny(err, checkpoint.ErrUnusable, journal.ErrCorrupt, errCopyInterrupted)
}

func (c Config) metadataFiles() rejoin.Store {
	return rejoin.Store{FS: c.files(), Root: c.Store.RootDir}
}

func (c Config) checkMetadataCopied() error {
	s := c.metadataFiles()
	for _, t := range metadataTables() {
		marker, err := s.Awaited(t.files[0])
		if err != nil {
			return err
		}
		if marker != "" {
			return fmt.Errorf("%w: %s. Start another member, with enableAutoRepair=true here. To go on without it, remove %s", errCopyInterrupted, t.name, marker)
		}
	}
	return nil
}

// unreadableTables returns the tables that keep the store from opening, if the broker may copy them, and with them the missing ones.
func (c Config) unreadableTables(deps Deps, refusal error) (tables []metadataTable) {
	_, unsupported := errors.AsType[*preflight.Error](refusal)
	if !c.AutoRepair || !c.ListensForReplicas() || unsupported || errors.Is(refusal, store.ErrStoreLocked) || c.opensWith(deps, nil) != nil {
		return nil
	}
	for _, t := range metadataTables() {
		if marker, err := c.metadataFiles().Awaited(t.files[0]); err == nil && (marker != "" || c.opensWith(deps, t.files) != nil) {
			tables = append(tables, t)
		}
	}
	if len(tables) == 0 {
		return nil
	}
	missing := c.missingTables() // the start that follows the copy would rebuild them
	return append(slices.DeleteFunc(tables, func(t metadataTable) bool { return hasTable(missing, t.name) }), missing...)
}

// opensWith opens a broker on an empty store in memory that has a copy of some files, so that their own parsers judge them. A file
// that cannot be read counts as damaged only if the disk works otherwise.
func (c Config) opensWith(deps Deps, files []string) error {
	s, trial := c.metadataFiles(), c.asReplica().onScratchStore()
	trial.IgnoreUnsupportedState, deps.Logger = true, slog.New(slog.DiscardHandler)
	if _, err := vfs.ReadFile(s.FS, path.Join(s.Root, "checkpoint")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := s.CopyMetadata(trial.Store.FS, files); err != nil {
		return err
	}
	b, err := build(trial, deps)
	if err != nil {
		return err
	}
	return b.Close()
}

// mayEverCopy lets the start of a broker without other members fail at once.
func (m *Member) mayEverCopy(ctx context.Context) error {
	_, err := m.metadataSource(ctx)
	if controlled := m.given.Replication.Controller.Enabled; controlled && errors.Is(err, rejoin.ErrAlone) || !controlled && !m.given.directory().Expected() {
		return err
	}
	return nil
}

func (m *Member) metadataSource(ctx context.Context) (addr string, err error) {
	s := m.given.metadataFiles()
	identity, err := logid.ReadID(s.FS, s.Root)
	if err != nil {
		return "", err
	}
	g, err := m.surveyGroup(ctx, m.given)
	if m.authority == nil {
		g.MinLog = m.given.durableAtCheckpoint()
	}
	addr, why := rejoin.MetadataSource(m.addr, identity, g)
	if m.missing && errors.Is(why, rejoin.ErrNoneHas) {
		why = whyStillWait(m.addr, identity, g)
	}
	if why != nil && err != nil { // the list of members may be incomplete
		return "", err
	}
	return addr, why
}

// awaitMetadata ends the run once another member can provide the unreadable tables. Until then it reports why none can.
func (m *Member) awaitMetadata(ctx context.Context) error {
	m.conditions.Raise(condition.MetadataDamaged, obstacle(errors.New("it is about to be copied from another member"), m.refused.Err))
	for lifecycle.Sleep(ctx, memberInterval) { // the pause comes first, because a copy that failed leads back here
		if m.reopens() {
			return errReplace
		}
		source, err := m.metadataSource(ctx)
		if err == nil {
			m.repair = func(ctx context.Context) error { return m.copyMetadata(ctx, source) }
			return errReplace
		}
		if m.givesUpMissing(err) {
			return errReplace
		}
		if ctx.Err() == nil {
			m.conditions.Raise(condition.MetadataDamaged, obstacle(err, m.refused.Err))
		}
	}
	return nil
}

// copyMetadata replaces the unreadable tables. If the source fails, it leaves a store that the next Open waits with again.
func (m *Member) copyMetadata(ctx context.Context, source string) error {
	files := filesOf(m.unreadable)
	if err := m.given.withLockedStore("remove unreadable metadata", func(s rejoin.Store) error { return s.AwaitMetadata(files) }); err != nil {
		return err
	}
	b, err := build(m.given.asReplica(), m.givenDeps)
	if err != nil {
		return otherDamageError{err}
	}
	if err := b.takeTables(ctx, source, m.unreadable); err != nil {
		b.logger.Warn("cannot copy metadata from another member; retrying", "source", source, "error", err)
		return b.Close()
	}
	// The broker that raised the condition had its event log in memory.
	began := fmt.Sprintf("%s: %s could not be used", condition.MetadataDamaged, strings.Join(files, ", "))
	b.events.Add(event.Event{Kind: event.ConditionBegan, Replica: event.NoReplica, Addr: b.addr, Reason: began})
	what := fmt.Sprintf("%s: copied %s from %s", condition.MetadataDamaged, strings.Join(files, ", "), source)
	b.events.Add(event.Event{Kind: event.ConditionEnded, Replica: event.NoReplica, Addr: b.addr, Reason: what})
	b.logger.Warn("replaced unreadable metadata by another member's; changes that had not reached it are lost", "source", source, "files", files)
	saving, saved := context.WithCancel(ctx)
	saved() // the event log is written when its task ends
	if err := errors.Join(b.events.Run(saving), b.Close()); err != nil {
		return err
	}
	return m.given.metadataFiles().MetadataArrived(files)
}

// takeTables copies some tables from source, and leaves the others as they are: they may be newer than the source's.
func (b *Broker) takeTables(ctx context.Context, source string, tables []metadataTable) error {
	wanted := func(name string) bool { return hasTable(tables, name) }
	kept := keptOffsets{}
	deps := metasync.Deps{
		Invoker: fromAnyMember{b.outgoing}, Master: func() string { return source }, Offsets: kept, Delays: keptDelays{}, Logger: b.component("metasync"),
	}
	for _, t := range b.copiedTables() {
		switch t.Name {
		case "topics":
			t.Table = &topic.Copy{Table: b.topics, Queues: b.store, Progress: kept, Meter: kept}
		case "groups":
			t.Table = &group.Copy{Table: b.groups, Progress: kept, Meter: kept}
		}
		if wanted(t.Name) {
			deps.Tables = append(deps.Tables, t)
		}
	}
	if wanted("consumer offsets") {
		deps.Offsets = b.offsets
	}
	if wanted("delay offsets") {
		deps.Delays = b.delays
	}
	ctx, cancel := context.WithTimeout(ctx, copyMax)
	defer cancel()
	if err := metasync.New(deps).All(ctx); err != nil {
		return err
	}
	if b.authority == nil && wanted("topics") { // a broker under Controllers does this when it is elected
		if err := b.makeMissing(nil); err != nil {
			return err
		}
	}
	return b.offsets.Persist()
}

// keptOffsets ignores the source's offsets, and the deletions in its tables. This broker has applied those before, and what it has under
// their names now is newer.
type keptOffsets struct{}

func (keptOffsets) Adopt([]byte, bool) (leftOut map[string]error, err error) { return leftOut, nil }
func (keptOffsets) RemoveTopic(string)                                       {}
func (keptOffsets) RemoveGroup(string)                                       {}
func (keptOffsets) ForgetTopic(string)                                       {}
func (keptOffsets) ForgetGroup(string)                                       {}

type keptDelays struct{}

func (keptDelays) Adopt([]byte, bool) (changed bool, err error) { return false, nil }

// fromAnyMember drops the field for which a replica refuses to be copied from (guardCopies). The source's store has been checked.
type fromAnyMember struct{ client *remoting.Client }

func (c fromAnyMember) Invoke(ctx context.Context, addr string, cmd *protocol.Command) (*protocol.Command, error) {
	cmd.Ext = slices.DeleteFunc(cmd.Ext, func(f protocol.ExtField) bool { return string(f.Key) == changelog.ExtCopy })
	return c.client.Invoke(ctx, addr, cmd)
}

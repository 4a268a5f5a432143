package broker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/broker/internal/heal/logid"
	"github.com/quorate/quorate/broker/internal/heal/rejoin"
	"github.com/quorate/quorate/internal/storage/filesum"
)

// missingWait is how long a member waits for tables that it may never have had: earlier releases write no file for an empty table.
const missingWait = time.Minute

// durableAtCheckpoint returns the CommitLog offset that was durable at the last checkpoint, or 0 if that is unknown.
func (c Config) durableAtCheckpoint() int64 {
	if saved, err := c.metadataFiles().Checkpoint(); err == nil {
		return saved.Durable
	}
	return 0
}

func (c Config) lacksConfigFile(name string) bool {
	s := c.metadataFiles()
	_, err := s.FS.Stat(path.Join(s.Root, "config", name))
	return errors.Is(err, fs.ErrNotExist)
}

// onceHad reports whether a side file proves that the store had a table.
func (c Config) onceHad(t metadataTable) bool {
	return !c.lacksConfigFile(t.files[0]+filesum.Suffix) || !c.lacksConfigFile(t.files[0]+filesum.CopySuffix)
}

// missingTables returns the tables that a member of a replica group once had, and of which no file is left. New would rebuild them with
// read-only topics and without offsets, and the other members would copy that.
func (c Config) missingTables() (tables []metadataTable) {
	if !c.AutoRepair || !c.ListensForReplicas() || c.durableAtCheckpoint() == 0 {
		return nil
	}
	return slices.DeleteFunc(metadataTables(), func(t metadataTable) bool {
		name, existed := t.files[0], false
		switch name { // removing any other table is a documented way to reset it
		case "topics.json", "consumerOffset.json":
			existed = true
		case "subscriptionGroup.json", "delayOffset.json":
			existed = c.onceHad(t)
		}
		return !existed || !c.lacksConfigFile(name) || !c.lacksConfigFile(name+filesum.BackupSuffix)
	})
}

// openForMissing returns a Member that waits to copy the missing tables, or nil if there are none or nobody could have them.
func openForMissing(ctx context.Context, cfg Config, deps Deps) *Member {
	tables := cfg.missingTables()
	if len(tables) == 0 {
		return nil
	}
	if all := cfg.unreadableTables(deps, nil); all != nil {
		tables = all
	}
	var names []string
	for _, t := range tables {
		names = append(names, "config/"+t.files[0])
	}
	cause, _ := cfg.causeOf(fmt.Errorf("the file and its .bak are missing or unusable for %s; if no member can provide the tables, restore the files "+
		"from a current backup and restart. Without a backup, follow the steps for enableAutoRepair=false in "+
		"docs/reference/lost-metadata.md", strings.Join(names, ", ")))
	m := &Member{given: cfg, givenDeps: deps, refused: &cause, unreadable: tables, missing: true}
	deps.Logger = deps.Logger.With("store", "temporary, in memory")
	var err error
	if m.Broker, err = build(cfg.asReplica().onScratchStore(), deps); err != nil {
		return nil // the real start reports a wrong setting
	}
	if err := m.mayEverCopy(ctx); err != nil {
		m.logger.Warn("cannot copy missing metadata from another member", slog.Any("error", errors.Join(err, m.Close())))
		return nil
	}
	m.logger.Error("metadata is missing; waiting to copy it from another member of the replica group", "error", cause.Err)
	return m
}

// whyStillWait follows a search in which no member that is in sync had the missing tables. It returns rejoin.ErrNoneHas only if no other
// member has them either.
//
// If a member that is out of sync has the tables, only an operator can decide: its offsets may skip messages and its topics may hide queues,
// but a start without any tables may skip more. So the SyncStateSet must give up first, or it would wait because of an outsider's empty tables.
func whyStillWait(addr string, identity logid.ID, g rejoin.Group) error {
	outside := slices.ContainsFunc(g.Members, func(m rejoin.Member) bool { return m.Addr == addr && !m.InSet })
	if outside && slices.ContainsFunc(g.Members, func(m rejoin.Member) bool { return m.InSet && m.LacksMetadata() }) {
		return errors.New("a member of the SyncStateSet has damaged metadata too, and must recover first")
	}
	g.MinLog = 0
	for i := range g.Members {
		g.Members[i].InSet = true
	}
	source, err := rejoin.MetadataSource(addr, identity, g)
	if err != nil {
		return err
	}
	return fmt.Errorf("the tables of %s are not copied, because it is not in sync and they may be out of date", source)
}

// givesUpMissing ends the wait for tables that may never have existed, once missingWait has passed and no member has them or is silent.
// A start without a table that did exist may skip messages, so it needs an operator. why is the error of the last search for a source.
func (m *Member) givesUpMissing(why error) bool {
	if !m.missing || time.Since(m.started) < missingWait || !isAny(why, rejoin.ErrNoneHas, rejoin.ErrAlone) ||
		slices.ContainsFunc(m.unreadable, m.given.onceHad) {
		return false
	}
	m.logger.Error("no member has provided the missing metadata; starting without it", "files", filesOf(m.unreadable))
	m.repair = func(context.Context) error { return nil }
	return true
}

package broker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"time"

	"github.com/quorate/quorate/broker/internal/logid"
	"github.com/quorate/quorate/broker/internal/rejoin"
	"github.com/quorate/quorate/internal/filesum"
	"github.com/quorate/quorate/internal/vfs"
	"github.com/quorate/quorate/store/checkpoint"
)

// missingWait is the least that a member waits for another one that has its missing tables. The wait must end, because an operator
// may have removed the files from every member.
const missingWait = time.Minute

// missingTables returns the tables that a member of a replica group once had, and of which no file is left. New would rebuild them with
// read-only topics and without offsets, and the other members would copy that.
func (c Config) missingTables() (tables []metadataTable) {
	if !c.AutoRepair || !c.ListensForReplicas() {
		return nil
	}
	s := c.metadataFiles()
	content, err := vfs.ReadFile(s.FS, path.Join(s.Root, "checkpoint"))
	if saved, source := checkpoint.Decode(content); err != nil || source != checkpoint.Ours || saved.Durable == 0 {
		return nil
	}
	lacks := func(name string) bool {
		_, err := s.FS.Stat(path.Join(s.Root, "config", name))
		return errors.Is(err, fs.ErrNotExist)
	}
	return slices.DeleteFunc(metadataTables(), func(t metadataTable) bool {
		name, existed := t.files[0], false
		switch name { // removing any other table is a documented way to reset it
		case "topics.json", "consumerOffset.json":
			existed = true
		case "subscriptionGroup.json":
			existed = !lacks(name + filesum.Suffix)
		case "delayOffset.json":
			existed = !lacks(name + ".copy")
		}
		return !existed || !lacks(name) || !lacks(name+".bak")
	})
}

// openForMissing returns a Member that waits to copy the missing tables, or nil if there are none or nobody could have them.
func openForMissing(ctx context.Context, cfg Config, deps Deps) *Member {
	tables := cfg.missingTables()
	if len(tables) == 0 {
		return nil
	}
	cause, _ := cfg.causeOf(fmt.Errorf("config/%s and its backup are missing; to rebuild what is possible without another member, "+
		"start once with enableAutoRepair=false", tables[0].files[0]))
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

// whyStillWait follows a search in which no member of the SyncStateSet had the missing tables. It returns rejoin.ErrNoneHas only if the
// broker at addr may start without them.
//
// If a member outside the set has the tables, only an operator can decide: its offsets may skip messages and its topics may hide queues,
// but a start without any tables may skip more. So the set must give up first, or it would wait because of an outsider's empty tables.
func whyStillWait(addr string, identity logid.ID, g rejoin.Group) error {
	inSet := slices.ContainsFunc(g.Members, func(m rejoin.Member) bool { return m.Addr == addr && m.InSet })
	if !inSet && slices.ContainsFunc(g.Members, func(m rejoin.Member) bool { return m.InSet && m.LacksMetadata() }) {
		return errors.New("a member of the SyncStateSet has damaged metadata too, and must recover first")
	}
	for i := range g.Members {
		g.Members[i].InSet = true
	}
	source, err := rejoin.MetadataSource(addr, identity, g)
	if err != nil {
		return err
	}
	return fmt.Errorf("the tables of %s are not copied, because it is not in the SyncStateSet and they may be out of date; restore the "+
		"missing files in config/ from a current backup and restart this broker, or stop the consumers, rebuild the files, and set lost "+
		"offsets with quorate group reset", source)
}

// givesUpMissing ends the wait for missing tables once missingWait has passed, unless a member has them or is silent. why is the error
// of the last search for a source.
func (m *Member) givesUpMissing(why error) bool {
	if !m.missing || time.Since(m.started) < missingWait || !isAny(why, rejoin.ErrNoneHas, rejoin.ErrAlone) {
		return false
	}
	m.logger.Error("no member has provided the missing metadata; starting without it", "files", filesOf(m.unreadable))
	m.repair = func(context.Context) error { return nil }
	return true
}

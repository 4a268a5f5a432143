package topic

import (
	"cmp"
	"maps"
	"slices"

	"github.com/quorate/quorate/internal/broker/core/changelog"
	"github.com/quorate/quorate/internal/broker/core/paging"
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/store/journal"
)

// edit is a change in preparation. It becomes visible once it is on disk.
type edit struct {
	topics   *journal.Edit[*Config]
	deleted  *journal.Edit[int64]
	purged   *journal.Edit[hiding.Purge]
	version  protocol.DataVersion
	adopted  bool // the change comes from the master
	replayed bool // the change comes from the CommitLog
}

// put stores a topic unless it is unchanged.
func (e *edit) put(c *Config) {
	if have := e.topics.Get(c.Name); have == nil || !equal(have, c) {
		e.topics.Set(c.Name, c)
	}
}

// ensure adds the topics that are missing.
func (e *edit) ensure(cs []Config) {
	for i := range cs {
		if e.topics.Get(cs[i].Name) == nil {
			e.put(normal(cs[i]))
		}
	}
}

func (e *edit) apply(s *Snapshot) *Snapshot {
	s.Version, s.Topics, s.Deleted, s.Purged = e.version, e.topics.Apply(s.Topics), e.deleted.Apply(s.Deleted), e.purged.Apply(s.Purged)
	return s
}

func (s *Snapshot) clone() *Snapshot {
	return &Snapshot{Version: s.Version, Topics: maps.Clone(s.Topics), Deleted: maps.Clone(s.Deleted), Purged: maps.Clone(s.Purged), Change: s.Change}
}

func (s *Snapshot) mentions(name string) bool {
	_, deleted := s.Deleted[name]
	return deleted || s.Topics[name] != nil || s.Purged[name].End > 0
}

// size bounds the length of a topic in a response.
func (s *Snapshot) size(name string) int {
	c, purged := s.Topics[name], 0
	if p, ok := s.Purged[name]; ok {
		purged = paging.Size(name, p)
	}
	if c == nil || c.Mapping != nil {
		return paging.Size(name, c) + purged
	}
	return paging.SizeBound(2*len(name)+len(c.FilterType), c.Attributes) + purged
}

// Snapshot returns the table as it is now. The first call after a change copies the table.
func (t *Table) Snapshot() *Snapshot { return t.view().Snapshot }

func (t *Table) view() *paging.View[Snapshot] {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.snapshot.Load() == nil {
		s := t.state.clone()
		t.snapshot.CompareAndSwap(nil, paging.NewView(s, s.Topics))
	}
	return t.snapshot.Load()
}

// ChangedSince is Snapshot restricted to the topics created, updated or deleted after the given Snapshot.Change.
func (t *Table) ChangedSince(change int64) *Snapshot {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.state.pick(t.log.Since(change))
}

// page returns what a replica with the given cursor lacks.
func (t *Table) page(cursor string) (*Snapshot, *changelog.Span) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	names, span := t.log.Page(cursor, t.state.size)
	return t.state.pick(names), span
}

func (s *Snapshot) pick(names []string) *Snapshot {
	return &Snapshot{
		Version: s.Version, Topics: paging.Pick(s.Topics, names), Deleted: paging.Pick(s.Deleted, names), Purged: paging.Pick(s.Purged, names), Change: s.Change,
	}
}

// change commits what fn edits, or nothing if fn fails.
func (t *Table) change(fn func(e *edit) error) error {
	t.turn <- struct{}{}
	defer func() { <-t.turn }()
	e := t.begin()
	if err := fn(e); err != nil {
		return err
	}
	return t.commit(e)
}

// begin and commit require the turn.
func (t *Table) begin() *edit {
	return &edit{
		topics: journal.NewEdit("topicConfigTable", t.state.Topics), deleted: journal.NewEdit("deletedTopics", t.state.Deleted),
		purged: journal.NewEdit("purgedTopics", t.state.Purged), version: t.state.Version.Next(t.now()),
	}
}

func (t *Table) commit(e *edit) error {
	e.deleted.Trim(deletedMax, cmp.Compare[int64])
	names := slices.Concat(e.topics.Keys(), e.deleted.Keys(), e.purged.Keys())
	if len(names) == 0 {
		return nil
	}
	if err := t.recordRecreations(e); err != nil {
		return err
	}
	if err := t.exportMappings(e); err != nil {
		return err
	}
	err := journal.Commit(t.files, journal.Change{
		Version: e.version, Sections: []journal.Section{e.topics, e.deleted, e.purged},
		Save: func(files journal.Files) error { return save(files, e.apply(t.Snapshot().clone())) },
	})
	if err != nil {
		return err
	}
	t.mappingsStale = false
	if !e.adopted && slices.ContainsFunc(names, t.state.mentions) {
		t.cursor = changelog.Start // the master's next changes would not restore this entry
	}
	t.mu.Lock()
	e.apply(t.state).Change++
	t.log.Add(t.state.Change, names)
	t.snapshot.Store(nil)
	t.noteHiding(names)
	t.mu.Unlock()
	if len(e.deleted.Keys()) > 0 || slices.ContainsFunc(names, t.state.marked) {
		t.publishDeleted()
	}
	t.changes.Advance(t.state.Change)
	return nil
}

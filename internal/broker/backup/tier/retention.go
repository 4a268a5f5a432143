package tier

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/broker/backup/archive"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/objectstore/backupformat"
	"github.com/quorate/quorate/internal/protocol"
)

const (
	// attribute is a topic's retention in hours.
	attribute = "reserve.time"
	// hoursMax is the bound of the keys, and keeps a retention's milliseconds from overflowing.
	hoursMax = 2_000_000

	// changeBytes is about the most that one record holds of topics. It fits in the smallest CommitLog file.
	changeBytes = 2048
	// topicBytes is what a topic takes there, if its name is ordinary.
	topicBytes = 64
)

// configured returns the retention that a topic's attribute asks for, or 0.
func configured(c *topic.Config) int64 {
	if c == nil {
		return 0
	}
	hours, _ := strconv.ParseInt(c.Attributes[attribute], 10, 64) // 0 without the attribute
	return min(max(hours, 0), hoursMax)
}

// recorded returns the catalog's retention of a topic, or 0 if it has none since the topic's last deletion.
func (t *Tier) recorded(c *backupformat.Catalog, name string) int64 {
	if entry := c.Topics[name]; entry.Since >= t.deps.Topics.DeletedAt(name) {
		return entry.Hours
	}
	return 0
}

// retention returns a topic's hours in the archive. The topic table can lengthen what the catalog has but not shorten it, because
// the table may be stale or rebuilt.
func (t *Tier) retention(c *backupformat.Catalog, name string) int64 {
	asked, standard := configured(t.deps.Topics.Get(name)), t.live.Load().ReservedHours
	switch hours := t.recorded(c, name); hours {
	case 0:
		return cmp.Or(asked, standard)
	case backupformat.DefaultHours:
		return max(asked, standard)
	default:
		return max(asked, hours)
	}
}

// floor returns the CommitLog offset up to which a topic's archived messages have expired or were deleted.
func (t *Tier) floor(c *backupformat.Catalog, name string) int64 {
	return max(c.Topics[name].Floor, t.deps.Topics.DeletedAt(name))
}

// TopicsUpdated follows an operator's request with attribute changes, and records the retention of each topic for which it has one.
func (t *Tier) TopicsUpdated(ctx context.Context, requested []topic.Config) error {
	var names []string
	for _, c := range requested {
		_, set := c.Attributes["+"+attribute]
		if _, removed := c.Attributes["-"+attribute]; set || removed {
			names = append(names, c.Name)
		}
	}
	if !t.cfg.On() {
		t.warnOfIgnoredRetentions(slices.DeleteFunc(names, func(name string) bool { return configured(t.deps.Topics.Get(name)) == 0 }))
		return nil
	}
	if len(names) == 0 || !t.writes() || t.catalog.Load().ID == "" || t.deps.Broker.Replica() {
		return nil
	}
	err := t.commit(ctx, func(c *backupformat.Catalog) []backupformat.Change {
		hours := map[string]int64{}
		for _, name := range names {
			asked, have := configured(t.deps.Topics.Get(name)), t.recorded(c, name)
			if asked = cmp.Or(asked, backupformat.DefaultHours); asked != cmp.Or(have, backupformat.DefaultHours) {
				hours[name] = asked
			}
		}
		return hourChanges(hours)
	})
	if err != nil {
		return protocol.Errorf(protocol.SystemError, "the topic is updated, but the archive may keep its previous retention: %v; repeat the update", err)
	}
	return nil
}

// topicsState identifies the inputs of recordTopics.
type topicsState struct {
	catalog        *backupformat.Catalog
	changes, hours int64
}

// recordTopics copies longer retentions, deletions and full purges into the catalog, where the loss of the topic table cannot undo them.
func (m *term) recordTopics(ctx context.Context) error {
	state := topicsState{m.catalog.Load(), m.deps.Topics.Changes().Load(), m.live.Load().ReservedHours}
	if state == m.archiver.recorded {
		return nil
	}
	if len(m.topicChanges(state.catalog)) > 0 {
		return m.commit(ctx, m.topicChanges)
	}
	m.archiver.recorded = state
	return nil
}

func (m *term) topicChanges(c *backupformat.Catalog) []backupformat.Change {
	table, hours, floors := m.deps.Topics.Snapshot(), map[string]int64{}, map[string]int64{}
	for name, at := range table.Deleted {
		if at > m.deps.Store.Dispatched().Load() {
			continue
		}
		if entry := c.Topics[name]; entry.Hours != 0 && entry.Since < at {
			hours[name] = 0
		}
		if len(c.Files) > 0 && at > max(c.Topics[name].Floor, c.Files[0].Begin) {
			floors[name] = at
		}
	}
	for name, p := range table.Purged {
		if len(c.Files) > 0 && p.Offset > max(floors[name], c.Topics[name].Floor, c.Files[0].Begin) && p.Offset <= m.deps.Store.Dispatched().Load() {
			floors[name] = p.Offset
		}
	}
	for name, config := range table.Topics {
		asked := configured(config)
		if asked > 0 && asked != m.recorded(c, name) && asked == m.retention(c, name) && table.Deleted[name] <= m.deps.Store.Dispatched().Load() {
			hours[name] = asked
		}
	}
	return append(floorChanges(floors), hourChanges(hours)...)
}

func floorChanges(floors map[string]int64) []backupformat.Change {
	return split(floors, func(part map[string]int64) backupformat.Change { return backupformat.Change{Floors: part} })
}

func hourChanges(hours map[string]int64) []backupformat.Change {
	return split(hours, func(part map[string]int64) backupformat.Change { return backupformat.Change{Hours: part} })
}

// split divides values by topic among changes of about changeBytes.
func split(values map[string]int64, change func(part map[string]int64) backupformat.Change) (changes []backupformat.Change) {
	var part map[string]int64
	size := changeBytes
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if size >= changeBytes {
			part, size = map[string]int64{}, 0
			changes = append(changes, change(part))
		}
		part[name], size = values[name], size+len(name)+len(`"":9223372036854775807,`)
	}
	return changes
}

// raiseFloors expires the messages that are older than their topic's retention and no longer local.
func (m *term) raiseFloors(c *backupformat.Catalog) []backupformat.Change {
	old := c.Files[:len(c.Files)-len(c.After(m.deps.Store.Begin()))]
	if len(old) == 0 {
		return nil
	}
	names := slices.Collect(maps.Keys(m.deps.Store.Topics()))
	for _, f := range old {
		for _, class := range f.Classes { // their topics may have no queue any more
			names = append(names, class.Witness)
		}
	}
	now, byHours, floors := m.deps.Now().UnixMilli(), map[int64]int64{}, map[string]int64{}
	if !m.deps.Broker.MayExpire() {
		return nil
	}
	for _, name := range names {
		hours := m.retention(c, name)
		floor, known := byHours[hours]
		for i := 0; !known && i < len(old) && old[i].LastTime+hours*time.Hour.Milliseconds() <= now; i++ {
			floor = old[i].End
		}
		if byHours[hours] = floor; floor > m.floor(c, name) && archive.Covers(name) {
			floors[name] = floor
		}
	}
	return floorChanges(floors)
}

// dropsMax bounds the records of one commit.
const dropsMax = 100

// dropExpired removes the classes whose topics have all expired from the catalog. A file whose directory cannot be read stays, and
// holds up no other.
func (m *term) dropExpired(ctx context.Context) (failed error) {
	if err := m.commit(ctx, m.raiseFloors); err != nil {
		return err
	}
	c := m.catalog.Load()
	var changed []backupformat.File
	for _, f := range c.Files {
		if !slices.ContainsFunc(f.Classes, func(class backupformat.Class) bool { return c.Topics[class.Witness].Floor >= f.End }) {
			continue
		}
		classes, err := m.liveClasses(ctx, c, &f)
		if err != nil {
			if failed = err; !backupformat.IsLost(err) {
				break
			}
			continue
		}
		f.Classes = classes
		changed = append(changed, f)
	}
	for files := range slices.Chunk(changed, dropsMax) {
		err := m.commit(ctx, func(now *backupformat.Catalog) (changes []backupformat.Change) {
			for i, f := range files {
				if listed := now.At(f.Begin); listed != nil && listed.Name == f.Name && len(listed.Lost) == len(f.Lost) {
					changes = append(changes, backupformat.Change{File: &files[i]})
				}
			}
			return changes
		})
		if err != nil {
			return err
		}
	}
	return failed
}

// liveClasses returns a file's classes that are still needed, each with the topic that needs it longest.
func (m *term) liveClasses(ctx context.Context, c *backupformat.Catalog, f *backupformat.File) (live []backupformat.Class, err error) {
	dir, err := f.ReadDirectory(ctx, m.bucket)
	if backupformat.IsLost(err) && m.allExpired(c, f) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, class := range f.Classes {
		longest := int64(-1)
		for _, b := range dir.Blocks {
			if name := dir.TopicOf(b); b.Class == class.ID && c.Topics[name].Floor < f.End && m.retention(c, name) > longest {
				class.Witness, longest = name, m.retention(c, name)
			}
		}
		if longest >= 0 {
			live = append(live, class)
		}
	}
	return live, nil
}

// allExpired reports whether no topic can have a live message in a file.
func (m *term) allExpired(c *backupformat.Catalog, f *backupformat.File) bool {
	for name := range m.deps.Store.Topics() {
		if archive.Covers(name) && m.floor(c, name) < f.End {
			return false
		}
	}
	return true
}

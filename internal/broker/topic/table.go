// Package topic holds the broker's topic table, its persistence (config/topics.json) and the requests about topics. What
// the NameServers know of it is the registrar's business, which waits on Table.Changes.
//
// Below it, register registers the broker and its topics with the NameServers, deletion orders the deletions of topics and consumer
// groups in the CommitLog, and statictopic serves the logical queues of static topics.
package topic

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/watermark"
	"github.com/quorate/quorate/internal/broker/core/changelog"
	"github.com/quorate/quorate/internal/broker/core/paging"
	"github.com/quorate/quorate/internal/broker/core/tombstone"
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/protocol/static"
)

// Config is one topic's configuration (RocketMQ TopicConfig); JSON names are the wire's.
type Config struct {
	Name        string            `json:"topicName"`
	ReadQueues  int32             `json:"readQueueNums"`
	WriteQueues int32             `json:"writeQueueNums"`
	Perm        int32             `json:"perm"`
	FilterType  string            `json:"topicFilterType"`
	SysFlag     int32             `json:"topicSysFlag"`
	Order       bool              `json:"order"`
	Attributes  map[string]string `json:"attributes"`

	Mapping *static.Mapping `json:"mappingDetail,omitempty" keys:"quoted"` // nil unless the topic is static
}

// Filter types of a topic (RocketMQ TopicFilterType).
const (
	SingleTag = "SINGLE_TAG"
	MultiTag  = "MULTI_TAG"
)

// QueuesMax bounds the queues of one topic; RocketMQ has no bound, and a mistyped number would fill the disk with files.
const QueuesMax = names.QueuesMax

// Files keeps small files under config/ (store.Store).
type Files interface {
	ReadConfigFile(name string) ([]byte, error)
	WriteConfigFile(name string, content []byte) error
}

// Settings are the configuration keys about topics that need a restart.
type Settings struct {
	DefaultQueues  int32  `conf:"defaultTopicQueueNums" bounds:"1..65536"`
	ClusterTopic   bool   `conf:"clusterTopicEnable"`
	BrokerTopic    bool   `conf:"brokerTopicEnable"`
	TraceTopic     bool   `conf:"traceTopicEnable,important"`
	TraceTopicName string `conf:"msgTraceTopicName,important"`
	ReviveQueues   int32  `conf:"reviveQueueNum" bounds:"1..65536"`
	TimerTopic     bool   `conf:"timerWheelEnable"`
}

// Reloadable are the keys about topics that may change while the broker runs.
type Reloadable struct {
	AutoCreate    bool `conf:"autoCreateTopicEnable,important"`
	GuardSystem   bool `conf:"validateSystemTopicWhenUpdateTopic"`
	MixedType     bool `conf:"enableMixedMessageType"`
	SplitMetadata bool `conf:"enableSplitMetadata"`
	SplitSize     int  `conf:"splitMetadataSize" bounds:"1..1000000"`

	IsolateNamespaces bool `conf:"isolateNamespaces"` // see Namespaces
}

// DefaultSettings are RocketMQ's defaults.
func DefaultSettings() Settings {
	return Settings{
		DefaultQueues: 8, ClusterTopic: true, BrokerTopic: true, TraceTopicName: TraceDefault, ReviveQueues: 8, TimerTopic: true,
	}
}

// DefaultReloadable are RocketMQ's defaults.
func DefaultReloadable() Reloadable {
	return Reloadable{AutoCreate: true, GuardSystem: true, SplitMetadata: true, SplitSize: 2000, IsolateNamespaces: true}
}

// Validate names the first setting out of its bounds.
func (s Settings) Validate() error {
	if s.DefaultQueues < 1 || s.DefaultQueues > QueuesMax {
		return fmt.Errorf("defaultTopicQueueNums=%d: must be from 1 to %d", s.DefaultQueues, QueuesMax)
	}
	if s.ReviveQueues < 1 || s.ReviveQueues > QueuesMax {
		return fmt.Errorf("reviveQueueNum=%d: must be from 1 to %d", s.ReviveQueues, QueuesMax)
	}
	if err := CheckName(s.TraceTopicName); err != nil {
		return fmt.Errorf("msgTraceTopicName=%q: %w", s.TraceTopicName, err)
	}
	return nil
}

// Errors of creations on send.
var (
	ErrAutoCreateOff = errors.New("topic: automatic creation is disabled (autoCreateTopicEnable=false)")
	ErrNoQueues      = errors.New("topic: a topic needs at least one queue")
	ErrNoTemplate    = errors.New("topic: the template topic does not exist or may not be inherited")
)

// Snapshot is the table at one moment. It is immutable. Change counts changes since the start of the process.
type Snapshot struct {
	Version protocol.DataVersion
	Topics  map[string]*Config
	Deleted map[string]int64 // see Table.Delete
	Purged  map[string]hiding.Purge
	Change  int64
}

// Table is safe for concurrent use. A *Config handed out is immutable: changes replace it. Lookups never wait for I/O; changes
// are made one at a time, and each is on disk before it can be seen.
type Table struct {
	lmqs bool // see ServeLMQs

	settings Settings
	live     atomic.Pointer[Reloadable]
	files    Files
	now      func() time.Time
	system   atomic.Pointer[map[string]bool]
	changes  watermark.Watermark
	turn     chan struct{} // held by the one change being made; a channel, since file writes happen under it
	missing  bool
	cursor   string // position in the master's change log; guarded by turn
	behind   atomic.Bool
	hides    atomic.Bool

	mappingsStale bool // RocketMQ's file may differ from the entries, so the next change writes it; guarded by turn

	tombstones  tombstone.Set
	limits      Limits      // nil: none
	recreations Recreations // nil: they are not recorded

	mu       sync.RWMutex // modifying state or log takes turn and mu; reading takes either
	state    *Snapshot
	log      *changelog.Log
	snapshot atomic.Pointer[paging.View[Snapshot]] // copy of state; nil after a change

	creating sync.Map // the names in CreateOnSend
	wantedMu sync.Mutex
	wanted   []Config // of those that wait for their turn; the first to get it makes them all
}

// Open reads config/topics.json. A table that was never written is empty.
func Open(settings Settings, live Reloadable, files Files, now func() time.Time) (*Table, error) {
	t := &Table{settings: settings, files: files, now: now, turn: make(chan struct{}, 1)}
	t.live.Store(&live)
	t.system.Store(&map[string]bool{})
	s, err := load(files)
	if t.missing = errors.Is(err, fs.ErrNotExist); t.missing {
		err = nil
	}
	if err != nil {
		return nil, err
	}
	t.state, t.log, t.cursor = s, changelog.New(s.mentions), changelog.Start
	all := slices.AppendSeq(slices.AppendSeq(slices.Collect(maps.Keys(s.Deleted)), maps.Keys(s.Purged)), maps.Keys(s.Topics))
	t.log.Add(0, all)
	t.noteHiding(all)
	t.publishDeleted()
	if err := t.openMappings(); err != nil {
		return nil, err
	}
	return t, nil
}

// Missing reports whether there was no file when the table was opened.
func (t *Table) Missing() bool { return t.missing }

// Reload replaces the keys that may change at run time.
func (t *Table) Reload(r Reloadable) { t.live.Store(&r) }

// Changes counts the changes made: the registrar waits on it. Snapshot.Change is the same count.
func (t *Table) Changes() *watermark.Watermark { return &t.changes }

// Lookup finds a topic by name bytes without allocating; nil when unknown.
func (t *Table) Lookup(name []byte) *Config {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.state.Topics[string(name)]
}

// Get finds a topic; nil when unknown.
func (t *Table) Get(name string) *Config {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.state.Topics[name]
}

// All returns a snapshot sorted by name.
func (t *Table) All() []*Config {
	v := t.view()
	out := make([]*Config, 0, len(v.Snapshot.Topics))
	for _, name := range v.Names() {
		out = append(out, v.Snapshot.Topics[name])
	}
	return out
}

// Creator is the client whose send creates a topic (access.Creator).
type Creator interface {
	// Check refuses a client that may not create the topic.
	Check(name string) error
	Created(name string, settings any)
}

// beginCreation is true for one of the concurrent sends that create a topic. That one removes the name from creating afterwards.
func (t *Table) beginCreation(name string) bool {
	if _, busy := t.creating.LoadOrStore(name, true); busy {
		return false
	}
	if t.Get(name) != nil {
		t.creating.Delete(name)
		return false
	}
	return true
}

// CreateOnSend makes a topic from its template as a send does, on disk before it returns. A retry topic
// needs no template. With automatic creation off nothing is made from any template, since each that could be inherited
// would be a way around the switch. RocketMQ makes a topic without queues when asked to, which nobody can send to until an
// administrator finds it; here that is ErrNoQueues.
func (t *Table) CreateOnSend(name, template string, queues, sysFlag int32, by Creator) (*Config, error) {
	if c := t.Get(name); c != nil {
		return c, nil
	}
	if err := CheckName(name); err != nil {
		return nil, err
	}
	if strings.HasPrefix(name, RetryPrefix) {
		return t.Ensure(Config{Name: name, ReadQueues: 1, WriteQueues: 1, Perm: PermRead | PermWrite, SysFlag: sysFlag})
	}
	if !t.live.Load().AutoCreate {
		return nil, ErrAutoCreateOff
	}
	from := t.Get(template)
	if from == nil || from.Perm&PermInherit == 0 {
		return nil, ErrNoTemplate
	}
	n := min(queues, from.WriteQueues)
	if n < 1 {
		return nil, ErrNoQueues
	}
	if err := by.Check(name); err != nil {
		return nil, err
	}
	wanted := Config{Name: name, ReadQueues: n, WriteQueues: n, Perm: from.Perm &^ PermInherit, FilterType: from.FilterType, SysFlag: sysFlag}
	first := t.beginCreation(name)
	c, err := t.ensureAdmitted(wanted)
	if first {
		if t.creating.Delete(name); err == nil {
			by.Created(name, c)
		}
	}
	return c, err
}

// Ensure makes an internal topic (retry, dead letter, system) if it is missing, and returns the one that is there.
func (t *Table) Ensure(c Config) (*Config, error) {
	if err := t.EnsureAll([]Config{c}); err != nil {
		return nil, err
	}
	return t.Get(c.Name), nil
}

// EnsureAll makes the missing ones of several topics in one change, together with what others want who wait for their turn:
// many clients that come at once do not wait for a file each.
func (t *Table) EnsureAll(cs []Config) error {
	var missing []Config
	for i := range cs {
		if t.Get(cs[i].Name) == nil {
			missing = append(missing, cs[i])
		}
	}
	if len(missing) == 0 {
		return nil
	}
	t.wantedMu.Lock()
	t.wanted = append(t.wanted, missing...)
	t.wantedMu.Unlock()
	return t.change(func(e *edit) error {
		t.wantedMu.Lock()
		all := append(t.wanted, missing...) // its own again, in case the change that took them failed
		t.wanted = nil
		t.wantedMu.Unlock()
		e.ensure(all)
		return nil
	})
}

// Put creates or replaces; a topic that already is as wanted is no change. It persists before it returns.
func (t *Table) Put(c Config) error { return t.PutAll([]Config{c}) }

// PutAll is Put for several topics in one change.
func (t *Table) PutAll(cs []Config) error {
	return t.change(func(e *edit) error {
		for i := range cs {
			e.put(normal(cs[i]))
		}
		return nil
	})
}

// MarkOrdered marks the named topics as ordered: the NameServer's ORDER_TOPIC_CONFIG as a registration returns it. Others
// keep their mark, since it may have been set at this broker alone.
func (t *Table) MarkOrdered(names []string) error {
	unmarked := func(name string) bool { c := t.Get(name); return c != nil && !c.Order }
	if !slices.ContainsFunc(names, unmarked) {
		return nil
	}
	return t.change(func(e *edit) error {
		for _, name := range names {
			if c := e.topics.Get(name); c != nil {
				next := *c
				next.Order = true
				e.put(&next)
			}
		}
		return nil
	})
}

// Wait blocks until the table has changed more than count times since the start.
func (t *Table) Wait(ctx context.Context, count int64) error { return t.changes.Wait(ctx, count+1) }

// normal fills what a topic must have.
func normal(c Config) *Config {
	if c.FilterType == "" {
		c.FilterType = SingleTag
	}
	if c.Attributes == nil {
		c.Attributes = map[string]string{}
	}
	return &c
}

func equal(a, b *Config) bool {
	return a.Name == b.Name && a.ReadQueues == b.ReadQueues && a.WriteQueues == b.WriteQueues && a.Perm == b.Perm &&
		a.FilterType == b.FilterType && a.SysFlag == b.SysFlag && a.Order == b.Order && maps.Equal(a.Attributes, b.Attributes) &&
		a.Mapping.Equal(b.Mapping)
}

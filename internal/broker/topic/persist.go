package topic

import (
	"fmt"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
)

// fileName and document are RocketMQ's topics.json.
const fileName = "topics.json"

type document struct {
	DataVersion protocol.DataVersion    `json:"dataVersion"`
	Topics      map[string]*Config      `json:"topicConfigTable"`
	Deleted     map[string]int64        `json:"deletedTopics,omitempty"` // ours
	Purged      map[string]hiding.Purge `json:"purgedTopics,omitempty"`  // ours
}

func load(files Files) (*Snapshot, error) {
	s := &Snapshot{Topics: map[string]*Config{}}
	content, err := files.ReadConfigFile(fileName)
	if err != nil {
		return s, fmt.Errorf("read %s: %w", fileName, err)
	}
	var d told
	if err := fastjson.Unmarshal(content, &d); err != nil {
		return nil, fmt.Errorf("read %s: %w", fileName, err)
	}
	s.Version, s.Deleted, s.Purged = d.DataVersion, d.Deleted, d.Purged
	for name, text := range d.Topics {
		if len(text) == 0 || string(text) == "null" {
			continue
		}
		c := queues(name, 16, PermRead|PermWrite) // RocketMQ's defaults for omitted fields
		if err := fastjson.Unmarshal(text, &c); err != nil {
			return nil, fmt.Errorf("read %s: topic %q (line 1 is the start of this entry): %w", fileName, name, err)
		}
		if c.Mapping != nil {
			if err := c.Mapping.Validate(); err != nil {
				return nil, fmt.Errorf("read %s: static topic %q: %w", fileName, name, err)
			}
		}
		c.Name = name
		s.Topics[name] = normal(c)
	}
	return s, nil
}

// Encoded returns the table in the format of its file.
func (t *Table) Encoded() ([]byte, error) { return encode(t.Snapshot()) }

func encode(s *Snapshot) ([]byte, error) {
	return fastjson.MarshalIndent(document{DataVersion: s.Version, Topics: s.Topics, Deleted: s.Deleted, Purged: s.Purged})
}

func save(files Files, s *Snapshot) error {
	content, err := encode(s)
	if err != nil {
		return fmt.Errorf("write %s: %w", fileName, err)
	}
	if err := files.WriteConfigFile(fileName, content); err != nil {
		return fmt.Errorf("write %s: %w", fileName, err)
	}
	return nil
}

// EnsureSystem makes the topics that a broker has from its start and remembers their names as system
// topics. With automatic creation off a template left by an earlier configuration goes, so that no route advertises it.
// restored, nil for none, returns topics that come back in the same change; it is called when System knows the names.
func (t *Table) EnsureSystem(cluster, broker string, restored func() []Config) error {
	systems := t.systemTopics(cluster, broker)
	listed := map[string]bool{}
	for _, n := range names.With(names.Listed) {
		listed[n] = true
	}
	for _, c := range systems {
		listed[c.Name] = true
	}
	t.system.Store(&listed)
	if restored != nil {
		systems = append(systems, restored()...)
	}
	return t.change(func(e *edit) error {
		e.ensure(systems)
		if !t.live.Load().AutoCreate {
			e.topics.Delete(Template)
		}
		return nil
	})
}

func (t *Table) systemTopics(cluster, broker string) []Config {
	perm := func(inherit bool) int32 {
		if inherit {
			return PermInherit | PermRead | PermWrite
		}
		return PermInherit
	}
	const rw = PermRead | PermWrite
	list := []Config{
		queues(SelfTest, 1, rw),
		queues(Benchmark, 1024, rw),
		queues(cluster, 16, perm(t.settings.ClusterTopic)),
		queues(broker, 1, perm(t.settings.BrokerTopic)),
		queues(OffsetMoved, 1, rw),
		queues(Schedule, 18, rw),
		queues(cluster+names.ReplySuffix, 1, rw),
		queues(RevivePrefix+cluster, t.settings.ReviveQueues, rw),
		queues(names.MemberPrefix+broker, 1, PermInherit),
		queues(Half, 1, rw),
		queues(OpHalf, 1, rw),
	}
	if t.live.Load().AutoCreate {
		list = append(list, queues(Template, t.settings.DefaultQueues, PermInherit|rw))
	}
	if t.settings.TraceTopic {
		list = append(list, queues(t.settings.TraceTopicName, 1, rw))
	}
	if t.settings.TimerTopic {
		list = append(list, queues(WheelTimer, 1, rw))
	}
	return list
}

func queues(name string, n, perm int32) Config {
	return Config{Name: name, ReadQueues: n, WriteQueues: n, Perm: perm}
}

// System reports whether a name belongs to the broker itself (RocketMQ TopicValidator.isSystemTopic).
func (t *Table) System(name string) bool {
	return (*t.system.Load())[name] || hasPrefix(name, SystemPrefix)
}

// SystemNames lists the system topics of this broker.
func (t *Table) SystemNames() []string {
	out := make([]string, 0, len(*t.system.Load()))
	for n := range *t.system.Load() {
		out = append(out, n)
	}
	return out
}

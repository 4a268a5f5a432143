package topic

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/protocol/static"
	"github.com/quorate/quorate/internal/store/checkpoint"
)

// mappingFileName is where RocketMQ keeps the mappings of static topics. Here it is a copy of those in the topics' entries.
const mappingFileName = "topicQueueMapping.json"

type mappingDocument[M any] struct {
	DataVersion protocol.DataVersion `json:"dataVersion"`
	Mappings    map[string]M         `json:"topicQueueMappingInfoMap"`
}

// PutStatic creates a static topic with the attributes of a request, or updates one, which keeps its own and its order flag. It waits
// for neither NameServers nor replicas.
func (h *Handlers) PutStatic(ctx context.Context, c Config, attributes string, force bool) error {
	changes, err := parseAttributes(attributes)
	if err != nil {
		return protocol.Errorf(protocol.InvalidParameter, "%v", err)
	}
	if h.Log != nil {
		if err := h.Log.AwaitTopic(ctx, c.Name); err != nil {
			return err
		}
	}
	return h.Table.change(func(e *edit) (err error) {
		if err := h.Table.check(&c); err != nil {
			return protocol.Errorf(protocol.InvalidParameter, "%v", err)
		}
		if have := e.topics.Get(c.Name); have != nil {
			c.Attributes, c.Order = have.Attributes, have.Order
			if c.Mapping, err = static.Merge(have.Mapping, c.Mapping, force); err != nil {
				return protocol.Errorf(protocol.SystemError, "mapping of static topic %s refused: %v; read the current mapping and repeat the change", c.Name, err)
			}
		} else if c.Attributes, err = alterAttributes(true, nil, changes); err != nil {
			return protocol.Errorf(protocol.InvalidParameter, "%v", err)
		}
		if err := c.checkStatic(); err != nil {
			return err
		}
		e.put(normal(c))
		return h.Table.admit(e)
	})
}

func (c *Config) checkStatic() error {
	if c.Mapping == nil {
		return nil
	}
	if kind := c.Attributes[attrMessageType]; kind == "PRIORITY" || kind == "LITE" {
		return protocol.Errorf(protocol.InvalidParameter, "static topic %s cannot have message.type=%s; use an ordinary topic", c.Name, kind)
	}
	if n := c.Mapping.PhysicalQueues(); min(c.ReadQueues, c.WriteQueues) < n {
		return protocol.Errorf(protocol.InvalidParameter, "static topic %s needs at least %d read and write queues in this replica group; "+
			"change its queues with `quorate topic move` or `quorate topic update --queues`", c.Name, n)
	}
	return nil
}

// withoutMapping returns a topic as RocketMQ's TopicConfig has it.
func (c *Config) withoutMapping() *Config {
	plain := *c
	plain.Mapping = nil
	return &plain
}

// withMapping returns a topic with a mapping that was kept apart from it.
func (c *Config) withMapping(m *static.Mapping) *Config {
	mapped, n := *c, m.PhysicalQueues()
	mapped.Mapping, mapped.ReadQueues, mapped.WriteQueues = m, max(c.ReadQueues, n), max(c.WriteQueues, n)
	return &mapped
}

func mappingsOf(topics map[string]*Config) map[string]*static.Mapping {
	mappings := map[string]*static.Mapping{}
	for name, c := range topics {
		if c.Mapping != nil {
			mappings[name] = c.Mapping
		}
	}
	return mappings
}

// completeMapping gives a master's topic its mapping. RocketMQ sends that apart, and an older Quorate release not at all, so only
// the topic's deletion removes one.
func (e *edit) completeMapping(c *Config, apart fastjson.Raw) (*Config, error) {
	if c.Mapping != nil {
		return c, c.Mapping.Validate()
	}
	if len(apart) > 0 && string(apart) != "null" {
		m, err := static.Parse(apart)
		if err != nil {
			return nil, err
		}
		return c.withMapping(m), nil
	}
	if have := e.topics.Get(c.Name); have != nil && have.Mapping != nil {
		return c.withMapping(have.Mapping), nil
	}
	return c, nil
}

// openMappings imports the mappings that only RocketMQ's file has, and then makes that file match the table.
func (t *Table) openMappings() error {
	var d mappingDocument[fastjson.Raw]
	content, err := t.files.ReadConfigFile(mappingFileName)
	if err == nil {
		err = fastjson.Unmarshal(content, &d)
	}
	// An unusable file is an empty one: the survey of the store has refused any other.
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, checkpoint.ErrUnusable) {
		return fmt.Errorf("read %s: %w", mappingFileName, err)
	}
	stored := map[string]*static.Mapping{}
	for name, text := range d.Mappings {
		if stored[name], err = static.Parse(text); err != nil {
			return fmt.Errorf("read %s: static topic %q: %w", mappingFileName, name, err)
		}
	}
	if current := mappingsOf(t.state.Topics); maps.EqualFunc(stored, current, (*static.Mapping).Equal) {
		return nil
	}
	err = t.change(func(e *edit) error {
		for name, m := range stored {
			if c := e.topics.Get(name); c != nil && c.Mapping == nil {
				e.put(c.withMapping(m))
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	t.mappingsStale = t.writeMappings(t.state) != nil // a broker must start on a full disk
	return nil
}

// exportMappings precedes the commit of an edit. In the other order, a crash could leave the mapping of a deleted topic in the file,
// and a later topic of that name would import it.
func (t *Table) exportMappings(e *edit) error {
	mapping := func(c *Config) *static.Mapping {
		if c == nil {
			return nil
		}
		return c.Mapping
	}
	changed := func(name string) bool { return !mapping(e.topics.Get(name)).Equal(mapping(t.state.Topics[name])) }
	if !t.mappingsStale && !slices.ContainsFunc(e.topics.Keys(), changed) {
		return nil
	}
	t.mappingsStale = true // until the edit is committed
	return t.writeMappings(e.apply(t.Snapshot().clone()))
}

func (t *Table) writeMappings(s *Snapshot) error {
	content, err := fastjson.MarshalIndent(mappingDocument[*static.Mapping]{DataVersion: s.Version, Mappings: mappingsOf(s.Topics)})
	if err == nil {
		err = t.files.WriteConfigFile(mappingFileName, content)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", mappingFileName, err)
	}
	return nil
}

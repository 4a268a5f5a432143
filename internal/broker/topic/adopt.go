package topic

import (
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/broker/core/changelog"
	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/protocol"
)

// told is a master's answer to GET_ALL_TOPIC_CONFIG. Each topic is read on its own: one that cannot be keeps no other away.
type told struct {
	DataVersion protocol.DataVersion    `json:"dataVersion"`
	Topics      map[string]fastjson.Raw `json:"topicConfigTable"`
	Deleted     map[string]int64        `json:"deletedTopics"`
	Purged      map[string]hiding.Purge `json:"purgedTopics"`
	Span        *changelog.Span         `json:"quorateSpan"` // nil: the whole table
	Mappings    map[string]fastjson.Raw `json:"topicQueueMappingDetailMap"`
}

// Adopt takes the topics of a master's answer to GET_ALL_TOPIC_CONFIG, and its version. A topic that the answer does not
// mention stays: a peer that knows less has lost something more often than somebody deleted it (I23). One that cannot be taken is
// left out, and returned with the reason.
func (t *Table) Adopt(content []byte) (leftOut map[string]error, err error) {
	var d told
	if err := fastjson.Unmarshal(content, &d); err != nil {
		return nil, fmt.Errorf("parse the master's topics: %w", err)
	}
	t.turn <- struct{}{}
	defer func() { <-t.turn }()
	return t.adopt(&d)
}

// adopt requires the turn.
func (t *Table) adopt(d *told) (leftOut map[string]error, err error) {
	if d.Span == nil && (len(d.Topics) == 0 || d.DataVersion == t.state.Version) {
		return nil, nil
	}
	e := t.begin()
	e.adopted, leftOut = true, map[string]error{}
	for name, text := range d.Topics {
		c, err := existing(name, text)
		if c != nil {
			c, err = e.completeMapping(c, d.Mappings[name])
		}
		switch {
		case err != nil:
			leftOut[name] = err
		case c != nil:
			e.put(c)
		}
	}
	if d.Span == nil || !d.Span.More {
		e.version = VersionTaken(d.DataVersion, leftOut, t.now)(t.state.Version)
	}
	return leftOut, t.commit(e)
}

// VersionTaken gives a table the version of the master whose entries it took, unless some were left out: by a version of its own the
// next answer is looked at again.
func VersionTaken(masters protocol.DataVersion, leftOut map[string]error, now func() time.Time) func(old protocol.DataVersion) protocol.DataVersion {
	return func(old protocol.DataVersion) protocol.DataVersion {
		if len(leftOut) > 0 {
			return old.Next(now())
		}
		return masters
	}
}

// existing reads a topic that another broker has; nil for null.
func existing(name string, text fastjson.Raw) (*Config, error) {
	var c *Config
	if err := fastjson.Unmarshal(text, &c); err != nil || c == nil {
		return nil, err
	}
	if err := CheckExisting(name); err != nil {
		return nil, err
	}
	if max(c.ReadQueues, c.WriteQueues) > QueuesMax || min(c.ReadQueues, c.WriteQueues) < 0 {
		return nil, fmt.Errorf("%d read and %d write queues, 0 to %d are allowed", c.ReadQueues, c.WriteQueues, QueuesMax)
	}
	c.Name = name
	return normal(*c), nil
}

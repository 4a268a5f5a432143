package topic

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/message/names"
)

// Attribute keys of topics (RocketMQ TopicAttributes).
const (
	attrQueueType     = "queue.type"
	attrCleanupPolicy = "cleanup.policy"
	attrMessageType   = "message.type"
	attrReserveTime   = "reserve.time"
)

const (
	attributeBytesMax = 64
	lmqPrefix         = names.LMQPrefix
)

type attribute struct {
	immutable bool
	text      bool              // any value is allowed
	values    []string          // allowed values; empty: a whole number
	min, max  int64             // the bounds of the number, unless max is 0
	unserved  map[string]string // by value, the unsupported feature that it needs
}

var attributes = map[string]attribute{
	attrQueueType:     {immutable: true, values: []string{"SimpleCQ", "BatchCQ"}}, // both are stored as SimpleCQ
	attrCleanupPolicy: {immutable: true, values: []string{"DELETE"}, unserved: map[string]string{"COMPACTION": "compacted topics"}},
	attrMessageType:   {values: []string{"UNSPECIFIED", "NORMAL", "FIFO", "DELAY", "TRANSACTION", "PRIORITY", "LITE", "MIXED"}},
	attrReserveTime:   {},
	attrNamespace:     {text: true},
	names.LiteExpiry:  {min: -1, max: liteExpiryMax},

	hiding.MaxAgeAttribute: {min: hiding.MaxAgeMin.Milliseconds(), max: hiding.MaxAgeMax.Milliseconds()},
}

// Prioritized reports whether the topic's queues are priority levels.
func (c *Config) Prioritized() bool { return c.Attributes[attrMessageType] == "PRIORITY" }

// parseAttributes reads the list of a request: `+key=value,-key`. The sign stays part of the key.
func parseAttributes(text string) (map[string]string, error) {
	out := map[string]string{}
	for part := range strings.SplitSeq(text, ",") {
		part = strings.TrimSpace(part)
		if part == "" {
			continue
		}
		key, value, hasValue := strings.Cut(part, "=")
		if len(key) < 2 || key[0] != '+' && key[0] != '-' {
			return nil, fmt.Errorf("topic: attribute %q must start with + or -", part)
		}
		if hasValue != (key[0] == '+') {
			return nil, fmt.Errorf("topic: attribute %q must be +key=value or -key", part)
		}
		if _, twice := out[key]; twice {
			return nil, fmt.Errorf("topic: attribute %q is specified twice", key)
		}
		out[key] = value
	}
	return out, nil
}

// alterAttributes applies signed changes to the current attributes of a topic (RocketMQ AttributeUtil). A new topic may only add.
func alterAttributes(create bool, current, changes map[string]string) (map[string]string, error) {
	next := maps.Clone(current)
	if next == nil {
		next = map[string]string{}
	}
	for _, signed := range slices.Sorted(maps.Keys(changes)) {
		key, value := signed[1:], changes[signed]
		rule, known := attributes[key]
		if _, stored := current[key]; !known && (!stored || signed[0] != '-') {
			return nil, fmt.Errorf("topic: unknown attribute %.64q", key)
		}
		if signed[0] == '-' {
			if create {
				return nil, fmt.Errorf("topic: attribute %q cannot be removed from a new topic", key)
			}
			if rule.immutable {
				return nil, fmt.Errorf("topic: attribute %q cannot be changed", key)
			}
			delete(next, key)
			continue
		}
		if err := rule.check(key, value); err != nil {
			return nil, err
		}
		if !create && rule.immutable && current[key] != value {
			return nil, fmt.Errorf("topic: attribute %q cannot be changed", key)
		}
		next[key] = value
	}
	return next, nil
}

func (a attribute) check(key, value string) error {
	switch {
	case len(value) > attributeBytesMax:
		return fmt.Errorf("topic: attribute %s is longer than %d bytes", key, attributeBytesMax)
	case a.unserved[value] != "":
		return fmt.Errorf("topic: attribute %s=%s is refused: %s are not supported", key, value, a.unserved[value])
	case len(a.values) > 0 && !slices.Contains(a.values, value):
		return fmt.Errorf("topic: attribute %s must be one of %s, not %q", key, strings.Join(a.values, ", "), value)
	case len(a.values) == 0 && !a.text:
		n, err := strconv.ParseInt(value, 10, 64)
		if err != nil {
			return fmt.Errorf("topic: attribute %s must be an integer, not %q", key, value)
		}
		if a.max != 0 && (n < a.min || n > a.max) {
			return fmt.Errorf("topic: attribute %s must be from %d to %d, not %d", key, a.min, a.max, n)
		}
	}
	return nil
}

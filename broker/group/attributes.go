package group

import (
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/quorate/quorate/protocol"
)

// attrPriorityFactor is the percentage of pops that follow the priorities of a topic.
const attrPriorityFactor = "priority.factor"

// attributes holds the check of each attribute's value (RocketMQ SubscriptionGroupAttributes).
var attributes = map[string]func(value string) error{
	attrPriorityFactor: between(0, 100),
}

// PriorityPercent returns the share of the group's pops that read a priority topic from its highest level down.
func (c *Config) PriorityPercent() int {
	if n, err := strconv.Atoi(c.Attributes[attrPriorityFactor]); err == nil {
		return n
	}
	return 100
}

func between(low, high int64) func(string) error {
	return func(value string) error {
		if n, err := strconv.ParseInt(value, 10, 64); err != nil || n < low || n > high {
			return fmt.Errorf("must be an integer from %d to %d", low, high)
		}
		return nil
	}
}

// alterAttributes applies the signed changes of a request (RocketMQ AttributeUtil). An unknown attribute may only be removed or repeated.
func alterAttributes(have *Config, changes map[string]string) (map[string]string, error) {
	next := map[string]string{}
	if have != nil {
		maps.Copy(next, have.Attributes)
	}
	for signed, value := range changes {
		key := strings.TrimPrefix(signed, "+")
		switch check := attributes[key]; {
		case strings.HasPrefix(signed, "-"):
			delete(next, signed[1:])
		case check != nil:
			if err := check(value); err != nil {
				return nil, protocol.Errorf(protocol.InvalidParameter, "group: attribute %s %v, not %.64q", key, err, value)
			}
			next[key] = value
		case next[key] != value:
			return nil, unsupportedAttribute(key)
		}
	}
	return next, nil
}

func unsupportedAttribute(key string) error {
	if strings.HasPrefix(key, "lite.") {
		return protocol.Errorf(protocol.InvalidParameter, "group: attribute %.64q is refused: lite topics are not supported", key)
	}
	return protocol.Errorf(protocol.InvalidParameter, "group: unknown attribute %.64q", key)
}

package group

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/names"
	"github.com/quorate/quorate/protocol"
)

// attrPriorityFactor is the percentage of pops that follow the priorities of a topic.
const attrPriorityFactor = "priority.factor"

// attributes holds the check of each attribute's value (RocketMQ SubscriptionGroupAttributes).
var attributes = map[string]func(value string) error{
	attrPriorityFactor: between(0, 100),

	names.LiteBindTopic:             topicName,
	names.LiteModel:                 oneOf(names.LiteShared, names.LiteExclusive),
	names.LiteWildcard:              short,
	names.LiteResetOnEviction:       oneOf("true", "false"),
	names.LiteResetOnUnsubscribe:    oneOf("true", "false"),
	names.LiteClientQuota:           between(-1, math.MaxInt64),
	"lite.sub.client.max.event.cnt": between(10, math.MaxInt64), // without effect: no ready lite topic is ever dropped
}

// PriorityPercent returns the share of the group's pops that read a priority topic from its highest level down.
func (c *Config) PriorityPercent() int {
	if n, err := strconv.Atoi(c.Attributes[attrPriorityFactor]); err == nil {
		return n
	}
	return 100
}

func oneOf(values ...string) func(string) error {
	return func(value string) error {
		if !slices.Contains(values, value) {
			return fmt.Errorf("must be one of %s", strings.Join(values, ", "))
		}
		return nil
	}
}

func topicName(value string) error {
	if CheckName(value) != nil { // the same characters are allowed
		return errors.New("must be the name of a topic")
	}
	return nil
}

func short(value string) error {
	if len(value) > NameBytesMax {
		return fmt.Errorf("must have at most %d bytes", NameBytesMax)
	}
	return nil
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
			return nil, protocol.Errorf(protocol.InvalidParameter, "group: unknown attribute %.64q", key)
		}
	}
	return next, nil
}

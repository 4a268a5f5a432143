package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

func SortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

// JoinPairs writes a map as `k=v,k=v`, sorted.
func JoinPairs(m map[string]string) string {
	var all []string
	for _, k := range SortedKeys(m) {
		all = append(all, k+"="+m[k])
	}
	return strings.Join(all, ",")
}

func Only(yes bool, text string) string {
	if yes {
		return text
	}
	return ""
}

func BrokerCount(n int) string {
	if n == 1 {
		return "1 broker"
	}
	return fmt.Sprintf("%d brokers", n)
}

// QueueRange names the messages of a queue from first to last, inclusive.
func QueueRange(topic string, queueID int32, first, last int64) string {
	if first == last {
		return fmt.Sprintf("topic %s, queue %d, offset %d", topic, queueID, first)
	}
	return fmt.Sprintf("topic %s, queue %d, offsets %d to %d", topic, queueID, first, last)
}

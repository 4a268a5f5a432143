package broker

import (
	"github.com/quorate/quorate/broker/event"
	"github.com/quorate/quorate/internal/condition"
)

// conditionChanged records the beginning or the end of a condition in the event log.
func (b *Broker) conditionChanged(c condition.Condition, active bool) {
	kind := event.ConditionEnded
	if active {
		kind = event.ConditionBegan
		b.logger.Warn("broker is unhealthy", "condition", string(c.Kind), "problem", c.String(), "remedy", c.Kind.Traits().Remedy)
	}
	b.events.Add(event.Event{Kind: kind, Replica: event.NoReplica, Addr: b.addr, Reason: string(c.Kind) + ": " + c.String()})
}

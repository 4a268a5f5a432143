package broker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"

	"github.com/quorate/quorate/internal/broker/messaging/pop"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/remoting"
)

func (b *Broker) openPop(host netip.AddrPort) {
	b.popping = pop.New(b.cfg.Live.Pop, pop.Deps{
		Cluster: b.cfg.Identity.Cluster, Broker: b.cfg.Identity.Name, Host: host, InvisibleMax: b.cfg.Timer.DelayMax,
		Store: b.store, Archive: b.messages, Writer: b.pipeline, Role: b.role, Topics: b.topics, Groups: b.groups, Offsets: b.offsets, Clients: b.clients,
		Modes: b.modes, Meter: b.meter, Parked: b.parked, Wheel: b.timers, Quotas: b.quotas, FirstStarts: b.firstStarts, Light: b.light, Logger: b.component("pop"),
		Refusal: b.mirror.Refusal, Aged: b.reportAged,
	})
}

func (b *Broker) popRoutes() []remoting.Route {
	assigner := &pop.Assigner{
		Engine: b.popping, Modes: b.modes, Replicate: tables{b}.tellOffsets, NameServers: b.nameServers, Invoker: b.outgoing,
	}
	return append(b.popping.Routes(), assigner.Routes()...)
}

// lag is the consumer offsets as reports and metrics show them.
func (b *Broker) lag() pop.Lag { return pop.Lag{Table: b.offsets, Engine: b.popping} }

// reportedLag is lag for metrics and commands. No decision of the broker depends on the subscription of the moment.
func (b *Broker) reportedLag() pop.Lag {
	return pop.Lag{Table: b.offsets, Engine: b.popping, Filtered: b.filtered}
}

// offsetFiles flushes the CommitLog before consumer offsets are persisted. After a power cut, a POP group's offset without
// the checkpoints below it would skip unacknowledged messages.
type offsetFiles struct{ *Broker }

func (b offsetFiles) ReadConfigFile(name string) ([]byte, error) { return b.store.ReadConfigFile(name) }

func (b offsetFiles) WriteConfigFile(name string, content []byte) error {
	if b.popping != nil && b.popping.Unflushed() {
		if err := b.store.Flush(context.Background()); err != nil {
			return fmt.Errorf("flush POP checkpoints: %w", err)
		}
	}
	return b.store.WriteConfigFile(name, content)
}

// popCleanup deletes the POP state, retry topics and request modes of a deleted topic or group.
type popCleanup struct{ *Broker }

// DeleteTopic implements topic.Dependents. Retry topics go first, so that repeating an interrupted deletion finds them.
func (b popCleanup) DeleteTopic(name string, remove func(string) error) error {
	groups := b.offsets.Groups(name)
	removeRetries := func() (err error) {
		for _, group := range groups {
			err = errors.Join(err, b.removeAll(b.popping.OwnRetryTopics(group, name), remove))
		}
		return err
	}
	if err := removeRetries(); err != nil {
		return err
	}
	if err := b.removeAll([]string{name}, remove); err != nil {
		return err
	}
	return errors.Join(removeRetries(), b.modes.Forget(name, "")) // a message may have expired meanwhile
}

// DeleteGroup implements group.Dependents. Like consumer offsets, unacknowledged messages stay unless the offsets are deleted.
func (b popCleanup) DeleteGroup(ctx context.Context, name string, offsets bool) error {
	if err := b.modes.Forget("", name); err != nil || !offsets {
		return err
	}
	var retries []string
	for _, consumed := range b.offsets.Topics(name) {
		retries = append(retries, b.popping.OwnRetryTopics(name, consumed)...)
	}
	if len(retries) > 0 && !b.role.Replica() {
		topics := topic.Handlers{Table: b.topics, Queues: topicQueues{b.statistics(), b.Broker}, Progress: b.offsets, Meter: b.meter}
		if err := b.removeAll(retries, topics.Delete); err != nil {
			return err
		}
	}
	return b.popping.ForgetGroup(ctx, name, math.MaxInt64)
}

func (b popCleanup) removeAll(names []string, remove func(string) error) error {
	for _, name := range names {
		if err := remove(name); err != nil {
			return err
		}
		b.popping.ForgetTopic(name)
	}
	return nil
}

// ForgetTopic applies the master's deletion of a topic to a replica's statistics and request modes.
func (b popCleanup) ForgetTopic(name string) {
	b.meter.ForgetTopic(name)
	b.messages.ForgetTopic(name)
	b.forgetModes(name, "")
}

// ForgetGroup is ForgetTopic for a consumer group.
func (b popCleanup) ForgetGroup(name string) {
	b.meter.ForgetGroup(name)
	b.forgetModes("", name)
}

func (b popCleanup) forgetModes(topic, group string) {
	if err := b.modes.Forget(topic, group); err != nil {
		b.logger.Warn("cannot delete consume modes; they apply again if the name is reused", "topic", topic, "consumer_group", group, "error", err)
	}
}

// popNeeded is the CommitLog offset of the oldest POP message in flight.
func (b *Broker) popNeeded() int64 {
	needed, err := b.popping.Needed(context.Background())
	if err != nil {
		b.logger.Warn("cannot locate unacknowledged POP messages; assuming that the whole CommitLog is needed", "error", err)
	}
	return needed
}

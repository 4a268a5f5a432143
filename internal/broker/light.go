package broker

import (
	"context"
	"net/netip"

	"github.com/quorate/quorate/internal/broker/consumer/offset"
	"github.com/quorate/quorate/internal/broker/messaging/lite"
	"github.com/quorate/quorate/internal/broker/messaging/pop"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/store/lmq"
)

// openLight precedes openPop.
func (b *Broker) openLight(host netip.AddrPort) {
	b.light = lite.New(b.cfg.Light, b.cfg.Live.Light, lite.Deps{
		Host: host, InvisibleMax: b.cfg.Timer.DelayMax, Now: b.cfg.Store.Now, MayExpire: b.mayExpire, Store: b.store, Archive: b.messages, Writer: b.pipeline, Role: b.role,
		Topics: b.topics, Groups: b.groups, Offsets: b.offsets, Meter: b.meter, Quotas: b.quotas, Logger: b.component("lmq"),
		Pops:          func(group, name string, id int32) bool { return b.popping.Pops(group, name, id) },
		PrepareExpiry: b.prepareExpiry, Moved: b.reportMoves, Aged: b.reportAged,
	})
}

// lightState needs no truncate: the store's index follows the log.
func (b *Broker) lightState() derived {
	d := derived{name: "LMQs"}
	if l := b.light; l != nil {
		d.run, d.lead, d.needed, d.reserve = l.Run, l.Lead, l.Needed, l.Reservation
		d.release = func(ctx context.Context, end int64, forced bool) (int64, error) {
			return 0, l.Release(ctx, end, forced)
		}
	}
	return d
}

// readableTopics is the topic table as pulls see it, with LMQs.
type readableTopics struct{ *topic.Table }

func (t readableTopics) Lookup(name []byte) *topic.Config {
	if c := t.Table.Lookup(name); c != nil {
		return c
	}
	return t.Readable(string(name))
}

// pulledOffsets is the consumer offsets as pulls see them. Those of LMQs stay out of the table.
type pulledOffsets struct {
	*offset.Table
	broker *Broker
}

func (p pulledOffsets) Query(group, name string, id int32) int64 {
	if !p.broker.light.Serves(name) {
		return p.Table.Query(group, name, id)
	}
	return p.broker.lightOffset(group, name)
}

func (p pulledOffsets) Commit(group, name string, id int32, committed int64) (movedBack int64) {
	if !p.broker.light.Serves(name) {
		return p.Table.Commit(group, name, id, committed)
	}
	if err := p.broker.light.Commit(group, name, committed); err != nil {
		p.broker.logger.Warn("cannot store the offset that came with a pull of an LMQ", "consumer_group", group, "error", err)
	}
	return 0
}

// Rewind also lowers an LMQ's offset, which a consumer may have committed for an earlier LMQ of that name.
func (p pulledOffsets) Rewind(group, name string, id int32, pulled int64) (next int64, moved bool) {
	next, moved = p.Table.Rewind(group, name, id, pulled)
	if moved && p.broker.light.Serves(name) && p.Query(group, name, id) > next {
		p.Commit(group, name, id, next)
	}
	return next, moved
}

func (p pulledOffsets) CommitPull(group, name string, id int32, next int64) {
	if p.broker.light.Serves(name) {
		p.broker.rewinds.PulledLMQ(group, name, next)
	} else {
		p.Table.CommitPull(group, name, id, next)
	}
}

// lmqInUse reports whether an LMQ has received messages since its last deletion. An LMQ that cannot be read counts as empty,
// so that its consumers repeat messages instead of skipping them.
func (b *Broker) lmqInUse(name string) bool {
	if !lmq.ValidName(name) {
		return false
	}
	end, err := b.store.LightQueues().NextOffset(name)
	if err != nil {
		b.logger.Warn("cannot read a formerly deleted LMQ; its pull consumers restart at offset 0", "lmq", name, "error", err)
	}
	return err == nil && end > 0
}

// lightOffset is for callers that cannot handle an error.
func (b *Broker) lightOffset(group, name string) int64 {
	committed, err := b.light.Committed(group, name)
	if err != nil {
		b.logger.Warn("cannot read a consumer offset of an LMQ", "consumer_group", group, "error", err)
		return -1
	}
	return committed
}

// reportedOffsets is the consumer offsets as mqadmin sees them.
type reportedOffsets struct {
	pop.Lag
	broker *Broker
}

// Query takes hidden messages for consumed, so that they count in no lag.
func (p reportedOffsets) Query(group, name string, id int32) int64 {
	committed := p.committed(group, name, id)
	if hidden := p.broker.messages.HiddenEnd(name, id); hidden > 0 {
		return max(committed, hidden)
	}
	return committed
}

func (p reportedOffsets) committed(group, name string, id int32) int64 {
	if !p.broker.light.Serves(name) || p.Engine.Pops(group, name, id) {
		return p.Lag.Query(group, name, id)
	}
	return p.broker.lightOffset(group, name)
}

// cursors implements offset.Cursors.
type cursors struct{ *Broker }

func (b cursors) Move(ctx context.Context, m offset.Move) error {
	if b.light.Serves(m.Topic) {
		if table, err := b.light.Move(ctx, m); !table || err != nil {
			return err
		}
	}
	return b.popping.Move(ctx, m)
}

// lightBacklogs is inspect.Handlers.LiteLags.
func (b *Broker) lightBacklogs(ctx context.Context) ([]lite.Lag, error) {
	usage, err := b.light.Usage(ctx)
	return usage.Lags, err
}

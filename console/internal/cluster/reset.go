package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/protocol"
)

// ResetQuery says where a group's offsets would move.
type ResetQuery struct {
	GroupRef

	Topic string `query:"topic" required:"true" maxLength:"255"`
	To    string `query:"to" required:"true" enum:"earliest,latest,time"`
	At    int64  `query:"at" minimum:"0" doc:"With to=time: Unix time in milliseconds"`
}

// ResetPreview is the effect of an offset reset. The counts include messages that the group's filter would drop.
type ResetPreview struct {
	Partial

	Skipped  int64      `json:"skipped"`
	Repeated int64      `json:"repeated"`
	Moves    List[Move] `json:"moves"`
}

// QueueOffset is an offset in a queue.
type QueueOffset struct {
	QueueRef

	Offset int64 `json:"offset" minimum:"0"`
}

// Move is the change of one queue's consumer offset.
type Move struct {
	From int64       `json:"from"`
	To   QueueOffset `json:"to"`
}

// Reset is the input of ResetOffsets. It has explicit offsets, so that messages that arrive after the preview are not skipped.
type Reset struct {
	GroupRef

	Body struct {
		Topic   string        `json:"topic" minLength:"1" maxLength:"255"`
		Offsets []QueueOffset `json:"offsets" minItems:"1" maxItems:"16384" doc:"The targets from the preview"`
	}
}

// Subject names the topic in the audit log.
func (r *Reset) Subject() string { return r.Body.Topic }

// PreviewReset counts the messages that a reset would skip or repeat. It bypasses the cache.
func (v *View) PreviewReset(ctx context.Context, in *ResetQuery) (ResetPreview, error) {
	if in.To == "time" && in.At == 0 {
		return ResetPreview{}, invalidf("to=time needs the parameter at")
	}
	r, registryErr := v.registry(ctx)
	route, err := v.admin.Route(ctx, in.Topic)
	if err := cmp.Or(registryErr, err); err != nil {
		return ResetPreview{}, err
	}
	preview, current := ResetPreview{Partial: r.Partial}, map[protocol.MessageQueue]protocol.OffsetWrapper{}
	var reachable []broker
	read := func(b broker) (protocol.ConsumeStats, error) {
		return v.admin.BrokerConsumeStats(ctx, b.addr, in.Group, in.Topic)
	}
	for b, stats := range gather(&preview.Partial, readers(route.BrokerDatas), read) {
		reachable = append(reachable, b)
		maps.Copy(current, stats.OffsetTable)
	}
	set := v.readQueues(ctx, in.Topic, reachable)
	preview.merge(set.Partial)
	target := func(q Queue) (int64, error) {
		switch in.To {
		case "earliest":
			return q.Min, nil
		case "latest":
			return q.Max, nil
		}
		return v.offsetAt(ctx, in.Topic, q, in.At)
	}
	for q, to := range gather(&preview.Partial, set.queues, target) {
		if o, consumed := current[q.of(in.Topic)]; consumed {
			from := min(max(o.ConsumerOffset, q.Min), q.Max) // expired messages are neither skipped nor repeated
			preview.Skipped += max(to-from, 0)
			preview.Repeated += max(from-to, 0)
			preview.Moves = append(preview.Moves, Move{from, QueueOffset{q.QueueRef, to}})
		}
	}
	return preview, nil
}

// ResetOffsets sets a group's offsets. It changes nothing unless every master concerned can do so.
func (v *View) ResetOffsets(ctx context.Context, in *Reset) (Done, error) {
	route, err := v.admin.Route(ctx, in.Body.Topic)
	if err != nil {
		return Done{}, err
	}
	masters := map[string]string{}
	for _, o := range in.Body.Offsets {
		if masters[o.Broker] != "" {
			continue
		}
		if masters[o.Broker], err = masterOf(route.BrokerDatas, o.Broker); err != nil {
			return Done{}, err
		}
		if err := v.requireQueueReset(ctx, masters[o.Broker]); err != nil {
			return Done{}, err
		}
	}
	for i, o := range in.Body.Offsets {
		if _, err := v.admin.ResetQueue(ctx, masters[o.Broker], in.Group, in.Body.Topic, o.Queue, 0, o.Offset); err != nil {
			return Done{}, fmt.Errorf("%w; %d of %d queues were reset", err, i, len(in.Body.Offsets))
		}
	}
	return Done{}, nil
}

// requireQueueReset refuses a RocketMQ broker that would ignore the queue and offset, and rewind the whole topic.
func (v *View) requireQueueReset(ctx context.Context, addr string) error {
	if _, err := v.admin.WhoAmI(ctx, addr); !admin.Is(err, protocol.RequestCodeNotSupported) { // only Quorate knows this request
		return err
	}
	text, err := v.admin.BrokerConfig(ctx, addr)
	if err == nil && admin.ParseConfig(text)["useServerSideResetOffset"] != "true" {
		return invalidf("%s cannot reset to exact offsets; set useServerSideResetOffset=true (RocketMQ 5), or use quorate group reset", addr)
	}
	return err
}

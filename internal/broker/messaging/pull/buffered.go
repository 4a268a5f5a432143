package pull

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/broker/consumer/clients"
	"github.com/quorate/quorate/internal/broker/consumer/rewind"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

const (
	reportTimeout = 5 * time.Second
	// bufferSpan covers a client's default consumeConcurrentlyMaxSpan and one more pull.
	bufferSpan = 2048
	// unknownClient stands for the id of a client whose heartbeat is not at hand.
	unknownClient = "unknown"
)

// includeBuffered moves a rewound client back to the first message in its buffer, because it discards the buffer when it is moved.
// Only the client knows that message if its group is broadcasting or has no offset.
func (o *op) includeBuffered(ctx context.Context) error {
	d := &o.h.deps
	if !o.rewound || o.place.physical || o.ignoresMoves() {
		return nil
	}
	g, members, known := d.Clients.Consumers(o.group.Name)
	// Before its heartbeat, only a long poll suggests a push consumer. Other clients keep what they have received, and may expect no request.
	if push := g.ConsumeType == protocol.ConsumePassively || !known && o.view.SuspendTimeoutMillis > 0; !push {
		return nil
	}
	if g.MessageModel != protocol.Broadcasting {
		if committed, err := o.committed(ctx); err != nil || committed >= 0 {
			o.result.NextBegin = min(o.result.NextBegin, committed)
			return err
		}
	}
	i := slices.IndexFunc(members, func(m clients.Member) bool { return m.Conn.ID() == o.x.Conn.ID() })
	if i < 0 && o.view.SysFlag&flagSubscription == 0 {
		return protocol.Errorf(protocol.SubscriptionNotExist, "this client has sent no heartbeat yet; retry later")
	}
	clientID := unknownClient
	if i >= 0 {
		clientID = members[i].ClientID
	}
	switch err := o.askBuffered(ctx, clientID); {
	case errors.Is(err, fastjson.ErrMemory):
		return protocol.Errorf(protocol.SystemBusy, "too many consumers are being moved; retry later")
	case err != nil:
		d.Logger.Warn("a consumer does not report its buffered messages; moving it back by the default size of its buffer",
			"consumer_group", o.group.Name, "topic", o.topic.Name, "client", clientID, "error", err)
		o.assumeFullBuffer()
	}
	return nil
}

func (o *op) assumeFullBuffer() {
	p, r := &o.place, &o.result
	first := max(r.MinOffset, r.NextBegin-bufferSpan)
	if p.index > 0 && first <= p.item().LogicOffset { // the sizes of the earlier items are not known here
		first = p.queue[0].LogicOffset
	}
	r.NextBegin = min(r.NextBegin, first)
}

// askConsumer requests a consumer's running info. Java ignores the client id.
func askConsumer(ctx context.Context, conn *remoting.Conn, group, clientID string) (*protocol.Command, error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return conn.Invoke(ctx, protocol.NewRequest(&protocol.GetConsumerRunningInfoRequest{ConsumerGroup: group, ClientID: clientID}, nil))
}

func (o *op) askBuffered(ctx context.Context, clientID string) error {
	response, err := askConsumer(ctx, o.x.Conn, o.group.Name, clientID)
	if err != nil {
		return err
	}
	buffers, err := rewind.ReadBuffers(response, o.x.Keep)
	if err != nil {
		return err
	}
	for q, buffer := range buffers {
		if !o.reads(q) {
			continue
		}
		if buffer.CachedMsgCount > 0 {
			o.result.NextBegin = min(o.result.NextBegin, buffer.CachedMsgMinOffset)
		}
		if buffer.TransactionMsgCount > 0 { // an orderly consumer's current batch
			o.result.NextBegin = min(o.result.NextBegin, buffer.TransactionMsgMinOffset)
		}
	}
	return nil
}

// reads reports whether a client's queue is the one of this pull. The queues of a static topic do not name a replica group.
func (o *op) reads(q protocol.MessageQueue) bool {
	if o.place.queue != nil {
		return q.Topic == o.topic.Name && q.QueueID == o.place.id
	}
	return q == protocol.MessageQueue{Topic: o.topic.Name, BrokerName: o.h.deps.BrokerName, QueueID: o.view.QueueID}
}

package broker

import (
	"context"

	"github.com/quorate/quorate/broker/internal/feature"
	"github.com/quorate/quorate/broker/internal/logical"
	"github.com/quorate/quorate/broker/topic"
	"github.com/quorate/quorate/protocol"
)

func (b *Broker) openStatic() {
	b.logical = logical.New(logical.Deps{
		Broker: b.cfg.Identity.Name, Topics: b.topics, Log: b.store, Master: staticMaster{b}, NameServers: b.nameServers, Invoker: b.outgoing,
		Logger: b.component("static"),
	})
}

// staticMaster implements logical.Master.
type staticMaster struct{ *Broker }

func (b staticMaster) Admit(ctx context.Context) error {
	if b.role.Replica() {
		return errChangeAtReplica
	}
	if err := b.pipeline.Prove(ctx); err != nil {
		return protocol.Errorf(protocol.SystemError, "change refused: %v", err)
	}
	return b.groupSupports(feature.Static)
}

func (b staticMaster) Put(ctx context.Context, c topic.Config, attributes string, force bool) error {
	return (&topic.Handlers{Table: b.topics, Log: b.topicDeletions()}).PutStatic(ctx, c, attributes, force)
}

func (b staticMaster) Publish(ctx context.Context) error {
	b.registrar.Await(ctx, b.topics.Changes().Load())
	return tables(b).Tell(ctx)
}

func (b staticMaster) Leads() bool {
	return !b.role.Replica() && (b.authority == nil || b.whole.Load())
}

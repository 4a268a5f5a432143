package topic

import (
	"context"
	"slices"

	"github.com/quorate/quorate/internal/protocol"
)

// Put creates or updates topics as an operator's request does, and waits for the NameServers but not for the replicas. It adds
// attributes and removes none. No quota refuses it.
func (h *Handlers) Put(ctx context.Context, cs []Config) error {
	cs = slices.Clone(cs)
	for i := range cs {
		cs[i].Attributes = signed(cs[i].Attributes)
	}
	if err := h.wish(ctx, cs, false, admitAll); err != nil {
		return err
	}
	h.Announcer.Await(ctx, h.Table.changes.Load())
	return nil
}

// Check returns why Put would refuse a topic, or nil.
func (t *Table) Check(c Config) error {
	c.Attributes = signed(c.Attributes)
	err := t.check(&c)
	if err == nil {
		_, err = alterAttributes(true, nil, c.Attributes)
	}
	if err != nil {
		return protocol.Errorf(protocol.InvalidParameter, "%v", err)
	}
	return nil
}

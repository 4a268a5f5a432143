package tier

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/internal/tiered"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

const (
	// syncPeriod is how often a replica compares its catalog with the master's.
	syncPeriod = 3 * time.Second
	// syncTimeout bounds the request, and then the wait for the log that the response needs.
	syncTimeout = 5 * time.Second
)

// Follow keeps a replica's catalog like the master's, until ctx ends. Records alone do not, if the log lacks old ones or was truncated.
func (t *Tier) Follow(ctx context.Context) error {
	for failing := false; lifecycle.Sleep(ctx, syncPeriod); {
		unused := !t.cfg.On() && t.compared.Load() && t.catalog.Load().Through == 0
		if unused || !t.deps.Broker.Replica() || t.deps.Broker.Master() == "" {
			continue
		}
		err := t.Sync(ctx)
		if err != nil && !failing && ctx.Err() == nil && t.cfg.On() {
			t.deps.Logger.Warn("cannot compare the archive's catalog with the master's; retrying", "error", err)
		}
		failing = err != nil
	}
	return nil
}

// Sync adopts the master's catalog if it differs. RocketMQ and older releases have none.
func (t *Tier) Sync(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	master, own := t.deps.Broker.Master(), t.catalog.Load()
	request := &protocol.SyncTierRequest{Generation: own.Generation, Seq: own.Seq, Through: own.Through}
	if log := t.deps.Store; log.DiskFull() != nil && t.Needed() < log.Begin()+log.FileSize() {
		request.Full = t.deps.Broker.ID()
	}
	if own.Incomplete || !t.compared.Load() { // after a truncation, equal numbers prove nothing
		request.Seq = -1
	}
	body, err := remoting.InvokeTyped(ctx, t.deps.Client, master, request, nil, nil)
	if refused, ok := errors.AsType[*protocol.Error](err); ok && refused.Code == protocol.RequestCodeNotSupported {
		err = nil
	}
	if err == nil && len(body) > 0 {
		err = t.adoptFrom(ctx, master, body)
	}
	if err != nil {
		return fmt.Errorf("sync the archive's catalog: %w", err)
	}
	t.compared.Store(true)
	return nil
}

func (t *Tier) adoptFrom(ctx context.Context, master string, body []byte) error {
	content, err := tiered.Decompress(body)
	if err != nil {
		return err
	}
	c, err := tiered.DecodeCatalog(content)
	if err != nil {
		return err
	}
	if err := t.deps.Store.Appended().Wait(ctx, c.Through); err != nil {
		return fmt.Errorf("wait for the CommitLog to reach offset %d: %w", c.Through, err)
	}
	if t.deps.Broker.Master() != master {
		return errors.New("the master changed")
	}
	if c.Incomplete && t.catalog.Load().ID != "" { // the master's is no better
		return nil
	}
	return t.adopt(c)
}

// snapshot is QUORATE_SYNC_TIER.
func (t *Tier) snapshot(_ context.Context, call remoting.Call[protocol.SyncTierRequest]) (*remoting.Reply, error) {
	if t.deps.Broker.Replica() {
		return nil, protocol.Errorf(protocol.ServiceNotAvailable, "this broker is not the master")
	}
	c, h := t.catalog.Load(), call.Header
	t.full.note(h.Full)
	if c.ID == "" || h.Generation == c.Generation && h.Seq == c.Seq && h.Through == c.Through {
		return &remoting.Reply{}, nil
	}
	body, err := json.Marshal(c)
	if err == nil {
		body, err = tiered.Compress(body)
	}
	return &remoting.Reply{Body: body}, err
}

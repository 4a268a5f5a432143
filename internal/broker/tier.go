package broker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"sync"

	"github.com/quorate/quorate/internal/broker/backup/archive"
	"github.com/quorate/quorate/internal/broker/backup/tier"
	"github.com/quorate/quorate/internal/broker/config"
	"github.com/quorate/quorate/internal/broker/core/paging"
	"github.com/quorate/quorate/internal/broker/core/sendgate"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/broker/messaging/visible"
	"github.com/quorate/quorate/internal/ha"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/store"
)

// openTier precedes the role, because a store that may not lead must not begin an epoch.
func (b *Broker) openTier(host netip.AddrPort) (err error) {
	static := !b.cfg.Replication.Controller.Enabled
	b.tier, err = tier.Open(b.cfg.Tier, b.cfg.Live.Tier, tier.Deps{
		Name: b.cfg.Identity.Name, Broker: tierBroker{asMaster{b}, new(sync.Map)}, Store: b.store, Limits: b.cfg.Live.Read, Topics: b.topics,
		Client: b.outgoing, Host: host, Static: static, Ignore: b.cfg.IgnoreUnsupportedState, Now: b.cfg.Store.Now, Logger: b.component("tier"),
	})
	if err == nil {
		err = b.deps.clusterLayer.PrepareTier(b.cfg, b.tier)
	}
	if err != nil {
		return err
	}
	b.messages = visible.New(b.tier.Archive, b.topics, b.clock, b.component("hiding"))
	if !static || b.cfg.Replication.Role == config.Slave || !b.cfg.Tier.On() {
		return nil
	}
	b.tier.CheckReplaced()
	if err := b.tier.MayLead(); err != nil || b.store.History().Last() > 0 {
		return err
	}
	return b.store.BeginEpoch(ha.EpochEntry{Epoch: 1}) // a lone master keeps no epochs otherwise, and they order its manifests
}

// statistics is the store for reports, which do not fail with the bucket.
func (b *Broker) statistics() visible.Statistics { return visible.Statistics{Store: b.messages} }

// archivedQueues assumes that the archive has every message, for decisions that precede the tier's start.
type archivedQueues struct{ *store.Store }

func (q archivedQueues) QueueBounds(topic string, queueID int32) (minOffset, maxOffset int64) {
	if minOffset, maxOffset = q.Store.QueueBounds(topic, queueID); archive.Covers(topic) {
		minOffset = 0
	}
	return minOffset, maxOffset
}

func (b *Broker) tierState() derived {
	d := derived{name: "archive"}
	if t := b.tier; t != nil {
		d.run, d.lead, d.truncate, d.promote = t.Run, t.Lead, t.Truncate, t.CatchUp
		d.save, d.reserve, d.needed, d.copier = t.Save, t.Reservation, t.Needed, t.Copier
		d.runReplicated = t.BackUpAtStop
	}
	return d
}

// awaitsArchive keeps a file until the bucket has its archive, also when the disk is full.
func (b *Broker) awaitsArchive(ctx context.Context, end int64) error {
	if err := b.tier.MayDelete(ctx, end); errors.Is(err, tier.ErrLost) || err != nil && !b.masterHasCopies(ctx, end) {
		return err
	}
	return nil
}

// tierStatus does no I/O.
func (b *Broker) tierStatus() protocol.TierStatus {
	s := b.tier.Status()
	s.LocalHours = int64(b.settings.Current().Live.Retention.ReservedHours)
	if s.URL != "" && s.BackupIntervalMillis > 0 && !s.ReadOnly && b.access.KeyGenerated() {
		s.Warnings = append(s.Warnings, "the passwords in the backup are encrypted with a key that only config/aclKeys.json has, so a restore "+
			"locks every user out; set clusterKeyFile or innerClientAuthenticationCredentials, and keep a copy of it elsewhere")
	}
	return s
}

func (b *Broker) tierRoutes() []remoting.Route {
	return append(b.tier.Routes(), remoting.Handle(remoting.Admin, func(ctx context.Context, call remoting.Call[protocol.TierStatusRequest]) (*remoting.Reply, error) {
		s := b.tierStatus()
		if call.Header.Probe && s.URL != "" {
			if err := b.tier.Probe(ctx, call.Header.MayBeEmpty); err != nil {
				s.ProbeError = err.Error()
			}
		}
		return paging.Reply(s, nil)
	}))
}

// tierBroker implements tier.Broker.
type tierBroker struct {
	asMaster

	encoded *sync.Map // encodedFile by name
}

type encodedFile struct {
	version any
	content []byte
}

func (b tierBroker) ID() int64 { return b.role.State().BrokerID }

func (b tierBroker) Replica() bool { return b.role.Replica() }

func (b tierBroker) Master() string { return b.role.TrustedMaster() }

func (b tierBroker) DeletionsApplied() (int64, error) { return b.deleting.Applied() }

func (b tierBroker) MayExpire() bool { return b.mayExpire() }

func (b tierBroker) DeletionForced() bool { return b.deletionForced() }

func (b tierBroker) ReportLoss(outcome string, cause error) { b.parked.Report(1, outcome, cause) }

func (b tierBroker) QuorumNeeds(ids []int64) bool {
	state, others := b.role.State(), 1
	for _, r := range state.Replicas {
		if r.Connected && r.InSet && !slices.Contains(ids, r.ID) {
			others++
		}
	}
	needed := state.Required.Copies
	if p := state.Policy; p.AutoInSync || p.AllInSyncSet {
		needed = p.MinInSync
	}
	return needed > others
}

func (b tierBroker) HoldSends(err error) { b.sendGate.Hold(sendgate.Tier, err) }

func (b tierBroker) Withdraw(err error) {
	b.sendGate.Hold(sendgate.Replaced, err)
	b.registrar.SetReplaced(err != nil)
}

func (b tierBroker) Writer() *write.Pipeline { return b.pipeline }

func (b tierBroker) Metadata() (map[string][]byte, error) {
	files := map[string][]byte{}
	for _, f := range b.backedUpFiles() {
		switch content, err := b.contentOf(f); {
		case err == nil:
			files[f.name] = content
		case !errors.Is(err, fs.ErrNotExist):
			return nil, fmt.Errorf("read config/%s: %w", f.name, err)
		}
	}
	return files, nil
}

// contentOf encodes a large table only after a change, because the backup compares its metadata every few seconds.
func (b tierBroker) contentOf(f backedUpFile) ([]byte, error) {
	switch {
	case f.encode == nil:
		return b.store.ReadConfigFile(f.name)
	case f.version == nil:
		return f.encode()
	}
	version := f.version() // first, so that the content is at least as new
	stored, _ := b.encoded.Load(f.name)
	if last, ok := stored.(encodedFile); ok && last.version == version {
		return last.content, nil
	}
	content, err := f.encode()
	if err == nil {
		b.encoded.Store(f.name, encodedFile{version, content})
	}
	return content, err
}

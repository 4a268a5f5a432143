package broker

import (
	"context"
	"fmt"
	"strings"

	"github.com/quorate/quorate/broker/internal/heal/rejoin"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/internal/observe/condition"
)

// formerStore is what is left to do after a store was set aside.
type formerStore struct {
	rejoin.Store
	plan    rejoin.Plan
	joining bool     // the broker is not in sync yet, or its old id is not forgotten
	dirs    []string // that hold the former store
}

// finishRejoin reports a rejoin until the broker is in sync and its old id is forgotten, and deletes the former store when its
// space is needed.
func (m *Member) finishRejoin(ctx context.Context) error {
	var former *formerStore
	for ok := true; ok; ok = lifecycle.Poll(ctx, memberInterval) {
		var err error
		if former == nil {
			former, err = m.findFormerStore()
		}
		if err == nil {
			err = m.makeRoom(ctx, former)
		}
		if err != nil && ctx.Err() == nil {
			m.logger.Warn("cannot clean up the store that was set aside", "error", err)
		}
		if former == nil {
			continue
		}
		if err := m.endRejoin(ctx, former); err != nil && ctx.Err() == nil {
			m.logger.Info("the rejoin is not finished yet", "error", err)
		}
		if !former.joining && len(former.dirs) == 0 {
			break
		}
	}
	<-ctx.Done()
	return nil
}

func (m *Member) findFormerStore() (_ *formerStore, err error) {
	f := &formerStore{}
	if f.Store, err = m.given.storeFiles(); err != nil {
		return nil, err
	}
	if f.plan, f.joining, err = f.Joining(); err != nil {
		return nil, err
	}
	if f.dirs, err = f.Aside(); err != nil {
		return nil, err
	}
	if f.joining {
		m.conditions.Raise(condition.StoreSetAside, f.plan.Reason)
	}
	return f, nil
}

func (b *Broker) endRejoin(ctx context.Context, f *formerStore) error {
	if !f.joining || !b.caughtUp() {
		return nil
	}
	if err := b.groupPeers().ForgetFormer(ctx, f.plan, b.authority.ID()); err != nil {
		return err
	}
	if err := f.Joined(); err != nil {
		return err
	}
	f.joining = false
	b.conditions.Clear(condition.StoreSetAside)
	b.logger.Info("rejoined the replica group", "broker_id", int64(b.authority.ID()), "former_store", strings.Join(f.dirs, ","))
	return nil
}

// caughtUp reports whether the broker counts as a copy. A learner never enters the SyncStateSet.
func (b *Broker) caughtUp() bool {
	if !b.cfg.Replication.Controller.Keeper.AsyncLearner {
		return b.authority.InSyncStateSet()
	}
	s := b.role.State()
	return s.Follows != nil && s.Follows.Connected && s.Follows.MasterEnd-s.Appended <= s.Policy.MaxGapNotInSync
}

// setAside begins a rejoin that a write quorum has just allowed. On a full disk it deletes the former store at once, because retention
// would otherwise delete the first files of the new copy.
func (b *Broker) setAside(s rejoin.Store, plan rejoin.Plan) error {
	if err := s.SetAside(plan); err != nil {
		return err
	}
	dirs, err := s.Aside()
	f, full := &formerStore{Store: s, dirs: dirs}, ""
	if err == nil {
		full, err = b.spaceNeeded(f)
	}
	if full != "" {
		err = b.deleteFormerStore(f, full)
	}
	if err != nil { // finishRejoin tries again
		b.logger.Warn("cannot clean up the store that was set aside", "error", err)
	}
	return nil
}

// spaceNeeded says which disk of the former store is too full to keep it, or returns "".
func (b *Broker) spaceNeeded(f *formerStore) (reason string, err error) {
	r := b.Config().Live.Retention
	for _, dir := range f.dirs {
		use, err := f.FS.Usage(dir)
		if err != nil { // an operator may have deleted it
			f.dirs, err = f.Aside()
			return "", err
		}
		if 100*use.UsedRatio() > float64(min(r.DiskMaxUsedRatio, r.ForceRatio, r.WarnRatio)) {
			return fmt.Sprintf("%.0f %% of the disk of %s is used", 100*use.UsedRatio(), dir), nil
		}
	}
	return "", nil
}

// makeRoom deletes the former store before it makes retention delete unexpired messages or stop writes. While the new copy is incomplete,
// the former one goes only if a write quorum still has everything.
func (b *Broker) makeRoom(ctx context.Context, f *formerStore) error {
	full, err := b.spaceNeeded(f)
	if full == "" {
		return err
	}
	if b.conditions.Has(condition.NoGoodCopy) {
		return fmt.Errorf("%s, but it is kept: it may have the only good copy of damaged messages", full)
	}
	if f.joining && !b.caughtUp() {
		g, err := b.groupPeers().QueryMembers(ctx, rejoin.Heard)
		if err == nil {
			err = rejoin.Covered(b.addr, rejoin.Holdings{Identity: b.logGuard.State().ID}, g)
		}
		if err != nil {
			return fmt.Errorf("%s, but it is kept: %w", full, err)
		}
	}
	return b.deleteFormerStore(f, full)
}

func (b *Broker) deleteFormerStore(f *formerStore, reason string) error {
	b.logger.Warn("deleting the store that was set aside, because its space is needed", "reason", reason)
	if err := f.DeleteAside(); err != nil {
		return err
	}
	f.dirs = nil
	return nil
}

// formerStoreRuntime adds to GET_BROKER_RUNTIME_INFO where a store that was set aside is, while damaged messages lack a good copy.
func (b *Broker) formerStoreRuntime(table map[string]string) {
	if !b.conditions.Has(condition.NoGoodCopy) {
		return
	}
	files, err := b.cfg.storeFiles()
	var dirs []string
	if err == nil {
		dirs, err = files.Aside()
	}
	if err != nil {
		b.logger.Warn("cannot look for a store that was set aside", "error", err)
	} else if len(dirs) > 0 {
		table["setAsideDirs"] = strings.Join(dirs, ",")
	}
}

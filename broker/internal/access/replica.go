package access

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

const (
	// syncPeriod is how often a replica compares its users with the master's.
	syncPeriod = 3 * time.Second
	// masterTimeout bounds one request to the master.
	masterTimeout = 15 * time.Second
	// masterPoll is how soon a sync notices that its master was replaced.
	masterPoll = 10 * time.Millisecond
)

// Follow calls Sync while the broker is a replica, until ctx ends.
func (c *Control) Follow(ctx context.Context) error {
	for failing := false; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(syncPeriod):
		}
		if !c.deps.Replica() || c.deps.Master() == "" {
			continue
		}
		err := c.Sync(ctx)
		if errors.Is(err, errMasterChanged) {
			continue
		}
		if err != nil && !failing && ctx.Err() == nil && c.cfg.Authentication {
			c.deps.Logger.Warn("cannot compare users with the master; keeping the local copy", "error", err)
		}
		failing = err != nil
	}
}

// Sync fetches the users whose records are not in this replica's CommitLog. RocketMQ and older releases have none to give.
func (c *Control) Sync(ctx context.Context) error {
	master := c.deps.Master()
	ctx, stop := c.whileMaster(ctx, master)
	defer stop()
	err := c.Users.Sync(ctx, func(digest int64) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, masterTimeout)
		defer cancel()
		return remoting.InvokeTyped(ctx, c.deps.Client, master, &protocol.SyncUsersRequest{Digest: digest}, nil, nil)
	})
	if wire, ok := errors.AsType[*protocol.Error](err); err == nil || ok && wire.Code == protocol.RequestCodeNotSupported {
		return nil
	}
	return fmt.Errorf("sync users: %w", err)
}

var errMasterChanged = errors.New("the master changed")

// whileMaster ends ctx once master is replaced. Syncs run one at a time and a replica needs one to join the SyncStateSet, so
// a sync that waits for an unreachable former master would stall the failover.
func (c *Control) whileMaster(ctx context.Context, master string) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for c.deps.Master() == master {
			if !lifecycle.Sleep(ctx, masterPoll) {
				return
			}
		}
		cancel(errMasterChanged)
	})
	return ctx, func() {
		cancel(nil)
		watcher.Wait()
	}
}

func (c *Control) snapshot(_ context.Context, call remoting.Call[protocol.SyncUsersRequest]) (*remoting.Reply, error) {
	if c.deps.Replica() {
		return nil, protocol.Errorf(protocol.ServiceNotAvailable, "this broker is not the master")
	}
	body, err := c.Users.Snapshot(call.Header.Digest)
	return &remoting.Reply{Body: body}, err
}

// Forward has the master decide a change that this replica received, with the rights of the user who signed it.
func (c *Control) Forward(ctx context.Context, x *remoting.Exchange) (*remoting.Reply, error) {
	master, cmd := c.deps.Master(), x.Command
	if master == "" || forwarded(&cmd) {
		return nil, protocol.Errorf(protocol.ServiceNotAvailable, "this broker is a replica and cannot forward the change; repeat it on the master")
	}
	cmd.Flag &^= protocol.FlagOneway
	if who, _ := c.identify(x.Conn, &cmd); who.member {
		return nil, protocol.Errorf(protocol.ServiceNotAvailable, "this broker is a replica; send changes made with the cluster key to the master at %s", master)
	}
	cmd.Ext = slices.Clip(cmd.Ext).Add(protocol.FieldPassedOn, "true").Add(protocol.FieldBornHost, x.Conn.RemoteAddr().String())
	ctx, cancel := context.WithTimeout(ctx, masterTimeout)
	defer cancel()
	response, err := c.deps.Client.Invoke(ctx, master, &cmd)
	if err != nil {
		return nil, protocol.Errorf(protocol.SystemError, "forwarded to the master at %s, but no response arrived: %v; repeat the change", master, err)
	}
	if err := c.Users.CatchUp(); err != nil {
		return nil, err
	}
	return &remoting.Reply{Code: protocol.ResponseCode(response.Code), Remark: string(response.Remark), Ext: response.Ext}, nil
}

// refreshRole keeps failover fast without a cluster key, where Controllers cannot authenticate their notifications.
func (c *Control) refreshRole() {
	if c.deps.RefreshRole != nil && c.refreshing.CompareAndSwap(false, true) {
		time.AfterFunc(refreshDelay, func() {
			c.refreshing.Store(false)
			c.deps.RefreshRole()
		})
	}
}

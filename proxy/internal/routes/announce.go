package routes

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/internal/nameservers"
	"github.com/quorate/quorate/protocol"
)

// announceInterval is a sixth of the time for which a NameServer keeps an announcement.
const announceInterval = 5 * time.Second

// Self is the proxy that a Watcher announces to the NameServers.
type Self struct {
	Addr, Instance string
	Invoker        nameservers.Invoker // with the rights of a cluster member
}

// sendPoll adds the announcement to a poll if that is due. A NameServer that was unreachable may have restarted.
func (w *Watcher) sendPoll(ctx context.Context, v *view, cmd *protocol.Command) (*protocol.Command, error) {
	if w.Self == nil || !v.failing && time.Since(v.announced) < announceInterval {
		return w.invoker.Invoke(ctx, v.addr, cmd)
	}
	text, err := fastjson.Marshal(protocol.Announcement{Role: protocol.RoleProxy, Addr: w.Self.Addr, Instance: w.Self.Instance, NameServers: w.list.Addrs()})
	if err != nil {
		return nil, err
	}
	cmd.Ext, v.announced = cmd.Ext.Add(protocol.FieldAnnouncement, string(text)), time.Now()
	return w.Self.Invoker.Invoke(ctx, v.addr, cmd)
}

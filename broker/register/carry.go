package register

import (
	"context"
	"slices"

	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/protocol"
)

// invokeAnnouncing is invoke with this broker's list of NameServers, from which commands learn about all of them.
func (r *Registrar) invokeAnnouncing(ctx context.Context, t *target, cmd *protocol.Command) (*protocol.Command, error) {
	a := protocol.Announcement{Role: protocol.RoleBroker, Addr: r.self.Addr, NameServers: r.list.Addrs()}
	for _, other := range r.served() {
		if other != t && other.failing.Load() {
			a.Unreachable = append(a.Unreachable, other.addr)
		}
	}
	slices.Sort(a.Unreachable)
	text, err := fastjson.Marshal(a)
	if err != nil {
		return nil, err
	}
	cmd.Ext = cmd.Ext.Add(protocol.FieldAnnouncement, string(text))
	return r.invoke(ctx, t, cmd)
}

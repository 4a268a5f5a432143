package broker

import (
	"context"
	"strings"

	"github.com/quorate/quorate/broker/authority"
	"github.com/quorate/quorate/internal/cluster/addresses"
	"github.com/quorate/quorate/internal/cluster/nameservers"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// NameServerList is for the servers in this broker's process that follow its namesrvAddr.
func (b *Broker) NameServerList() *nameservers.List { return b.nameServers }

func (b *Broker) setAddresses(_ context.Context, c remoting.Call[protocol.SetAddressesRequest]) (*remoting.Reply, error) {
	s := b.settings
	s.mu.Lock()
	defer s.mu.Unlock()
	controllers := b.authority.Remote()
	lists := func() map[string]string {
		all := map[string]string{addresses.NameServers: strings.Join(s.cfg.Register.NameServers, ";")}
		if controllers != nil {
			all[addresses.Controllers] = s.cfg.Replication.Controller.Keeper.Controllers
		}
		return all
	}
	changes, err := addresses.Changes(c.Header, lists(), s.cfg.ConfigBlackList)
	if err != nil {
		return nil, err
	}
	if changes[addresses.NameServers] != "" && b.nameServers.Discovered() {
		return nil, protocol.Errorf(protocol.InvalidParameter, "%v", nameservers.ErrDiscovered)
	}
	if len(changes) > 0 && b.deps.SaveConfig != nil {
		if err := b.deps.SaveConfig(changes); err != nil {
			return nil, addresses.NotSaved(err)
		}
	}
	for key, list := range changes {
		if key == addresses.NameServers {
			s.cfg.Register.NameServers = addresses.Split(list)
			b.nameServers.Replace(s.cfg.Register.NameServers)
		} else {
			s.cfg.Replication.Controller.Keeper.Controllers = list
			controllers.SetAddrs(authority.SplitAddrs(list))
		}
		s.version = s.version.Next(s.cfg.Store.Now())
		b.logger.Info("address list changed by request", "key", key, "value", list, "remote", c.Conn.RemoteAddr())
	}
	return addresses.Source{Saved: b.deps.SaveConfig != nil, Origins: b.deps.Origins}.Reply(lists(), "")
}

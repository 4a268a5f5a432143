package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/protocol"
)

const listRemedy = "finish quorate cluster replace, or correct its configuration file and restart it"

// controllerListProblems reports brokers that send no heartbeats to a voter. They cannot write while it leads.
func (t *Topology) controllerListProblems() (all []Problem) {
	t.eachControllerList(func(where string, set *ControllerSet, listed []string) {
		// An address that is none of the set's is another name for one of them.
		if set.State == nil || slices.ContainsFunc(listed, func(addr string) bool { return !slices.Contains(set.addrs(), addr) }) {
			return
		}
		for _, n := range set.Nodes {
			voter := slices.ContainsFunc(set.State.Committed, func(m protocol.ControllerMember) bool { return m.ID == n.ID && m.Voter })
			if voter && n.Err == nil && !slices.Contains(listed, n.Addr) {
				all = append(all, Problem{where, fmt.Sprintf("controllerAddr lacks Controller %s %s, so the broker cannot be master while that one leads", n.ID, n.Addr), listRemedy, false})
			}
		}
	})
	return all
}

func (t *Topology) eachControllerList(fn func(where string, set *ControllerSet, listed []string)) {
	for _, g := range t.Groups {
		for _, m := range g.Members {
			listed := SplitAddresses(m.Config["controllerAddr"])
			for i, set := range t.Controllers {
				if m.controlled() && slices.ContainsFunc(set.addrs(), func(addr string) bool { return slices.Contains(listed, addr) }) {
					fn(g.Name+" "+m.Addr, &t.Controllers[i], listed)
				}
			}
		}
	}
}

// Notices reports what could not be checked, outdated address lists, placements that depend on one zone, and certificates that
// expire soon. Nothing fails because of them yet.
func (inv *Inventory) Notices() (all []Problem) {
	all = inv.DenialNotices()
	for _, s := range inv.Controllers {
		all = append(all, s.peerListNotices()...)
	}
	inv.eachControllerList(func(where string, set *ControllerSet, listed []string) {
		for _, n := range set.Nodes {
			if set.removed(n) && slices.Contains(listed, n.Addr) {
				all = append(all, Problem{where, "controllerAddr names " + n.Addr + ", which is not one of the Controllers", listRemedy, false})
			}
		}
	})
	for _, e := range inv.nameServers {
		if !e.reachable() && !inv.isDown(e) {
			all = append(all, Problem{e.addr, "NameServer was not checked, because it does not respond to this host: " + e.err.Error(), "check the host and the firewall", false})
		}
	}
	_, expiring := inv.certificateProblems(time.Now())
	return slices.Concat(all, inv.ProxyNotices(), inv.nameServerListNotices(), inv.zoneNotices(), expiring)
}

// ProxyNotices is the part of Notices that reports the proxies that are down.
func (inv *Inventory) ProxyNotices() (all []Problem) {
	for _, s := range slices.Concat(inv.Of(RoleProxy), inv.LostProxies) {
		if s.Err != nil {
			all = append(all, Problem{
				s.String(), "proxy is unreachable: " + s.Err.Error(),
				"start it; if it will not return, remove it from the context and the clients' address lists, and run quorate cluster forget --proxy " + s.Addr, false,
			})
		}
	}
	return all
}

func (s *ControllerSet) peerListNotices() (all []Problem) {
	if s.State == nil || len(s.State.Committed) == 0 {
		return nil
	}
	var members []string
	for _, m := range s.State.Committed {
		members = append(members, m.ID)
	}
	slices.Sort(members)
	for _, n := range s.Nodes {
		var listed []string
		for _, peer := range n.peers() {
			listed = append(listed, peer.ID)
		}
		slices.Sort(listed)
		switch where := "Controller " + strings.TrimSpace(n.ID+" "+n.Addr); {
		case n.Err != nil:
		case s.removed(n):
			all = append(all, Problem{where, "Controller is running but is not a member", "add it with quorate cluster replace, or stop it", false})
		case !slices.Equal(listed, members):
			all = append(all, Problem{where, fmt.Sprintf("controllerDLegerPeers lists %v, but the members are %v", listed, members), listRemedy, false})
		}
	}
	return all
}

// nameServerListNotices reports proxies that use fewer NameServers than the brokers do. For brokers, the NameServers' routes show it.
func (inv *Inventory) nameServerListNotices() (all []Problem) {
	for _, p := range inv.proxies {
		if p.state.Role != protocol.RoleProxy {
			continue
		}
		listed, known := seenFrom(p.addr, p.state.NameServers), 0
		var lacking []string
		for _, e := range inv.nameServers {
			if slices.Contains(listed, e.addr) {
				known++
			} else if len(e.announced(protocol.RoleBroker)) > 0 {
				lacking = append(lacking, e.addr)
			}
		}
		if known > 0 && len(lacking) > 0 { // with none in common it has other names for them
			all = append(all, Problem{"proxy " + p.addr, "namesrvAddr lacks " + strings.Join(lacking, ", "), listRemedy, false})
		}
	}
	return all
}

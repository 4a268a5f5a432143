package clients

import (
	"context"
	"slices"

	"github.com/quorate/quorate/internal/broker/core/share"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// listedClientsMax keeps the response within one frame.
const listedClientsMax = 20_000

// ListRoute serves QUORATE_LIST_CLIENTS.
func (r *Registry) ListRoute() remoting.Route { return remoting.Handle(remoting.Admin, r.listClients) }

func (r *Registry) listClients(_ context.Context, call remoting.Call[protocol.ListClientsRequest]) (*remoting.Reply, error) {
	var list protocol.ClientList
	own, _ := share.Of(call.Caller())
	add := func(group string, consumer bool, members []Member) {
		list.Total += len(members)
		for _, m := range members[:min(len(members), listedClientsMax-len(list.Clients))] {
			entry := protocol.ClientEntry{
				ID: m.ClientID, Addr: m.Conn.RemoteAddr().String(), Group: group, Consumer: consumer,
				Language: m.Language.String(), Version: m.Version, Proxied: m.proxied, GRPC: m.grpc, TLS: m.proxiedTLS, User: m.user,
			}
			if conn, ok := m.Conn.(*remoting.Conn); ok && !m.proxied {
				entry.TLS = new(conn.Encrypted())
			}
			list.Clients = append(list.Clients, entry)
		}
	}
	for _, group := range r.ConsumerGroups() {
		if _, members, _ := r.Consumers(group); own.Group(group) {
			add(group, true, members)
		}
	}
	for _, group := range r.ProducerGroups() {
		add(group, false, slices.DeleteFunc(r.Producers(group), func(m Member) bool { return !own.User(m.user) }))
	}
	return jsonReply(list)
}

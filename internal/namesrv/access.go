package namesrv

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/cluster/clustergate"
	"github.com/quorate/quorate/internal/cluster/inventory"
	"github.com/quorate/quorate/internal/cluster/nameservers"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// verifyTimeout ends the check of a user's signature before a client's 3 s do.
const verifyTimeout = 2 * time.Second

// accessRules says who may use each route.
func accessRules() clustergate.Rules {
	return clustergate.Rules{
		protocol.CodeGetRouteInfoByTopic:  clustergate.Lookup,
		protocol.CodeGetBrokerClusterInfo: clustergate.Lookup,
		protocol.CodeGetBrokerMemberGroup: clustergate.Lookup,
		protocol.CodeQuorateServerState:   clustergate.Lookup,

		protocol.CodeGetAllTopicListFromNameServer:    clustergate.Topics,
		protocol.CodeGetTopicsByCluster:               clustergate.Topics,
		protocol.CodeGetSystemTopicListFromNameServer: clustergate.List,
		protocol.CodeGetUnitTopicList:                 clustergate.Topics,
		protocol.CodeGetHasUnitSubTopicList:           clustergate.Topics,
		protocol.CodeGetHasUnitSubUnunitTopicList:     clustergate.Topics,
		protocol.CodeGetKVConfig:                      clustergate.List,
		protocol.CodeGetKVListByNamespace:             clustergate.List,

		protocol.CodeGetNameServerConfig:  clustergate.Inspect,
		protocol.CodeQuorateListOpenPorts: clustergate.Inspect,

		protocol.CodePutKVConfig:             clustergate.Change,
		protocol.CodeDeleteKVConfig:          clustergate.Change,
		protocol.CodeDeleteTopicInNameServer: clustergate.Change,
		protocol.CodeWipeWritePermOfBroker:   clustergate.Change,
		protocol.CodeAddWritePermOfBroker:    clustergate.Change,
		protocol.CodeUpdateNameServerConfig:  clustergate.Change,
		protocol.CodeQuorateGetDiagnostics:   clustergate.Change, // for the audit entry

		protocol.CodeQuorateListKVEntries:      clustergate.Internal,
		protocol.CodeQuorateMergeKVEntries:     clustergate.Internal,
		protocol.CodeRegisterBroker:            clustergate.Internal,
		protocol.CodeUnregisterBroker:          clustergate.Internal,
		protocol.CodeRegisterTopicInNameServer: clustergate.Internal,
		protocol.CodeQueryDataVersion:          clustergate.Internal,
		protocol.CodeQuorateClusterKeys:        clustergate.Internal,
		protocol.CodeBrokerHeartbeat:           clustergate.Internal,
	}
}

func (s *Server) newGate(logger *slog.Logger) (remoting.Gate, error) {
	cfg := s.settings.fixed
	return clustergate.New(clustergate.Config{
		Rules: accessRules(), Cluster: cfg.TLS.Cluster(), AdminFile: cfg.AdminFile, Hosts: s.hosts, Public: readsInventory, Identify: s.identify,
		RestrictTopics: cfg.RestrictTopicLists,
	}, logger)
}

// readsInventory reports whether cmd asks for the names of the replica groups. Routes show them too, and commands need them to
// report stopped brokers, when nobody can verify a user.
func readsInventory(cmd *protocol.Command) bool {
	namespace := cmd.Ext.Get("namespace")
	return protocol.RequestCode(cmd.Code) == protocol.CodeGetKVListByNamespace &&
		(namespace == inventory.Namespace || namespace == inventory.ControlledNamespace)
}

// identify repeats the request as QUORATE_WHO_AM_I to the first broker that responds. A signature does not cover the request code.
func (s *Server) identify(ctx context.Context, x *remoting.Exchange) (id protocol.Identity) {
	if _, bearer := x.Command.Ext.Lookup(protocol.FieldGRPCDateTime); bearer {
		return id
	}
	query := x.Command
	query.Code, query.Flag = int32(protocol.CodeQuorateWhoAmI), 0
	query.Ext = slices.Clip(query.Ext).Add(protocol.FieldPassedOn, "true").Add(protocol.FieldVoucher, protocol.VoucherUnverified)
	var addrs []string
	s.mu.RLock()
	for _, m := range s.table.Members() {
		addrs = append(addrs, m.Addr)
	}
	s.mu.RUnlock()
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	resp, err := nameservers.Lookup(ctx, addrs, nameservers.UntilSuccess, func(ctx context.Context, addr string) (*protocol.Command, error) {
		return s.client.Invoke(ctx, addr, &query)
	})
	if err != nil || resp.Code != int32(protocol.Success) || fastjson.Unmarshal(resp.Body, &id) != nil {
		return protocol.Identity{}
	}
	return id
}

func (s *Server) openPorts(ctx context.Context, c remoting.Call[protocol.ListOpenPortsRequest]) (*remoting.Reply, error) {
	return s.settings.fixed.OpenPorts.Reply(ctx, c)
}

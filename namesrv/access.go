package namesrv

import (
	"context"

	"github.com/quorate/quorate/internal/handlers/clustergate"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// accessRules says who may use each route when cluster credentials are required.
func accessRules() clustergate.Rules {
	return clustergate.Rules{
		protocol.CodeGetRouteInfoByTopic:              clustergate.Lookup,
		protocol.CodeGetBrokerClusterInfo:             clustergate.Lookup,
		protocol.CodeGetBrokerMemberGroup:             clustergate.Lookup,
		protocol.CodeGetAllTopicListFromNameServer:    clustergate.Lookup,
		protocol.CodeGetTopicsByCluster:               clustergate.Lookup,
		protocol.CodeGetSystemTopicListFromNameServer: clustergate.Lookup,
		protocol.CodeGetUnitTopicList:                 clustergate.Lookup,
		protocol.CodeGetHasUnitSubTopicList:           clustergate.Lookup,
		protocol.CodeGetHasUnitSubUnunitTopicList:     clustergate.Lookup,
		protocol.CodeGetKVConfig:                      clustergate.Lookup,
		protocol.CodeGetKVListByNamespace:             clustergate.Lookup,
		protocol.CodeQuorateServerState:               clustergate.Lookup,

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

func (s *Server) openPorts(ctx context.Context, c remoting.Call[protocol.ListOpenPortsRequest]) (*remoting.Reply, error) {
	return s.settings.fixed.OpenPorts.Reply(ctx, c)
}

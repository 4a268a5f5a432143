package namesrv

import (
	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/namesrv/route"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// clusterInfoWithEpochs lets a proxy choose between NameServers that name different masters.
func (s *Server) clusterInfoWithEpochs() (*remoting.Reply, error) {
	epochs := map[string]int64{}
	s.mu.RLock()
	info := s.table.ClusterInfo()
	for name, g := range info.BrokerAddrTable {
		if version, ok := s.table.Version(g.Cluster, g.BrokerAddrs[route.MasterID]); ok {
			epochs[name] = version.StateVersion
		}
	}
	s.mu.RUnlock()
	text, err := fastjson.Marshal(epochs)
	if err != nil {
		return nil, err
	}
	reply, err := body(info)
	if err != nil {
		return nil, err
	}
	reply.Ext = reply.Ext.Add(protocol.FieldMasterEpochs, string(text))
	return reply, nil
}

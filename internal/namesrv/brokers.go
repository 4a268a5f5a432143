package namesrv

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/cluster/nameservers"
	"github.com/quorate/quorate/internal/namesrv/route"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

func (s *Server) registerBroker(_ context.Context, c remoting.Call[protocol.RegisterBrokerRequest]) (*remoting.Reply, error) {
	h := c.Header
	if h.BodyCRC32 != nil && *h.BodyCRC32 != 0 && *h.BodyCRC32 != protocol.RegisterBodyCRC(c.Body) {
		return nil, protocol.Errorf(protocol.SystemError, "crc32 not match")
	}
	b := &protocol.RegisterBrokerBody{}
	if len(c.Body) > 0 {
		var err error
		if b, err = protocol.DecodeRegisterBroker(c.Body, h.Compressed, c.Command.Version, c.Keep); err != nil {
			return nil, remoting.BodyError("registration", protocol.InvalidParameter, err)
		}
	}
	r := route.Registration{
		Cluster: h.ClusterName, Name: h.BrokerName, Addr: h.BrokerAddr, HAAddr: h.HAServerAddr, ID: h.BrokerID, Conn: c.Conn.ID(),
		ActingMaster: h.EnableActingMaster, Zone: c.Command.Ext.Get("__ZONE_NAME"), Filters: b.FilterServerList,
		Version: b.TopicConfigSerializeWrapper.DataVersion, Topics: b.TopicConfigSerializeWrapper.TopicConfigTable,
		Mappings: b.TopicConfigSerializeWrapper.TopicQueueMappingInfoMap,
	}
	if part := c.Command.Ext.Get(protocol.ExtRegisterPart); part != "" {
		r.Partial = true
		if _, err := fmt.Sscanf(part, "%d/%d", &r.Part, &r.Parts); err != nil {
			return nil, protocol.Errorf(protocol.InvalidParameter, "%s must have the form i/n", protocol.ExtRegisterPart)
		}
	}
	if h.HeartbeatTimeoutMillis != nil && *h.HeartbeatTimeoutMillis > 0 {
		r.Timeout = time.Duration(min(*h.HeartbeatTimeoutMillis, time.Hour.Milliseconds())) * time.Millisecond
	}
	s.mu.Lock()
	repeated := s.registeredAs(&r)
	if _, quorate := c.Command.Ext.Lookup(protocol.FieldAnnouncement); quorate && !repeated && r.ID == route.MasterID && r.Version.StateVersion > 0 {
		// A failover can lose a topic that was created just before. RocketMQ's brokers do not mark a split registration as partial.
		s.table.DoubtGroup(r.Name)
	}
	out, err := s.table.Register(time.Now(), r)
	if deleted := c.Command.Ext.Get(protocol.ExtRegisterDeleted); err == nil && !out.Stale && r.ID == route.MasterID && deleted != "" {
		s.table.Withdraw(r.Name, strings.Split(deleted, ","))
	}
	if err == nil && !out.Stale && !repeated {
		s.brokersChanged()
	}
	s.mu.Unlock()
	who := s.logger.With("cluster", clip(r.Cluster), "broker", clip(r.Name), "broker_id", r.ID, "addr", clip(r.Addr))
	switch {
	case err != nil:
		who.Warn("registration refused", "remote", c.Conn.RemoteAddr(), "error", err)
		return nil, err
	case out.Stale:
		who.Info("registration ignored, a newer master has this id", "remote", c.Conn.RemoteAddr())
		return &remoting.Reply{Header: &protocol.RegisterBrokerResponse{}}, nil
	case out.New:
		who.Info("broker registered", "topics", len(r.Topics))
	}
	if out.LeftOut > 0 {
		who.Warn("topics omitted from a registration: invalid name, oversized mapping, or namesrvTopicsMax reached", "topics", out.LeftOut)
	}
	if r.ID == 0 {
		s.noteGroup(groupRecord{name: r.Name, cluster: r.Cluster, controlled: r.Version.StateVersion > 0})
	}
	s.notify(out.Notices)
	reply := &remoting.Reply{Header: &protocol.RegisterBrokerResponse{HAServerAddr: out.MasterHA, MasterAddr: out.MasterAddr}}
	s.withKVVersion(c.Conn, c.Command, reply)
	if reply.Body, err = s.orderTopics(&r); err != nil {
		who.Warn("ordered topics omitted from the registration response; delete unused ORDER_TOPIC_CONFIG entries", "error", err)
	}
	return reply, nil
}

// orderTopics is the body of a registration's response. A partial registration gets the entries of its own topics only, but
// a periodic one, which has no topics, gets all.
func (s *Server) orderTopics(r *route.Registration) ([]byte, error) {
	table, found := s.kv.namespace(OrderTopicNamespace)
	if !found || !s.settings.live.Load().ReturnOrderTopics {
		return nil, nil
	}
	if r.Partial && len(r.Topics) > 0 {
		own := map[string]string{}
		for topic := range r.Topics {
			if value, ok := table[topic]; ok {
				own[topic] = value
			}
		}
		table = own
	}
	return fastjson.MarshalWithin(protocol.KVTable{Table: table}, bodyBytesMax)
}

func (s *Server) unregisterBroker(_ context.Context, c remoting.Call[protocol.UnRegisterBrokerRequest]) (*remoting.Reply, error) {
	s.remove("unregistered", func(t *route.Table) route.Removed {
		return t.Unregister(c.Header.ClusterName, c.Header.BrokerName, c.Header.BrokerAddr, c.Conn.ID())
	})
	return &remoting.Reply{}, nil
}

// queryDataVersion is also a sign of life: brokers send it every second to NameServers of whose kind they are unsure.
func (s *Server) queryDataVersion(_ context.Context, c remoting.Call[protocol.QueryDataVersionRequest]) (*remoting.Reply, error) {
	var theirs protocol.DataVersion
	if err := c.JSON("data version", protocol.InvalidParameter, &theirs); err != nil {
		return nil, err
	}
	s.mu.Lock()
	s.table.Heard(time.Now(), c.Header.ClusterName, c.Header.BrokerAddr)
	ours, known := s.table.Version(c.Header.ClusterName, c.Header.BrokerAddr)
	doubts := s.table.Doubts(c.Header.ClusterName, c.Header.BrokerAddr)
	complete := s.table.Complete(c.Header.ClusterName, c.Header.BrokerAddr)
	s.mu.Unlock()
	reply := &remoting.Reply{Header: &protocol.QueryDataVersionResponse{Changed: !known || ours != theirs || doubts}}
	if complete {
		reply.Ext = reply.Ext.Add(nameservers.FieldTopicsComplete, "true")
	}
	if !s.settings.live.Load().DeleteTopicsWithRegistration {
		reply.Ext = reply.Ext.Add(nameservers.FieldKeepsAbsentTopics, "true")
	}
	s.withKVVersion(c.Conn, c.Command, reply)
	if known {
		var err error
		if reply.Body, err = fastjson.Marshal(ours); err != nil {
			return nil, err
		}
	}
	return reply, nil
}

func (s *Server) brokerHeartbeat(_ context.Context, c remoting.Call[protocol.BrokerHeartbeatRequest]) (*remoting.Reply, error) {
	s.mu.Lock()
	s.table.Heard(time.Now(), c.Header.ClusterName, c.Header.BrokerAddr)
	s.mu.Unlock()
	return &remoting.Reply{}, nil
}

func (s *Server) getBrokerMemberGroup(_ context.Context, c remoting.Call[protocol.GetBrokerMemberGroupRequest]) (*remoting.Reply, error) {
	s.mu.RLock()
	group := s.table.Group(c.Header.ClusterName, c.Header.BrokerName)
	s.mu.RUnlock()
	return body(protocol.GetBrokerMemberGroupResponseBody{BrokerMemberGroup: &group})
}

func (s *Server) registerTopic(_ context.Context, c remoting.Call[protocol.RegisterTopicRequest]) (*remoting.Reply, error) {
	var data protocol.TopicRouteData
	if err := c.JSON("topic route", protocol.InvalidParameter, &data); err != nil {
		return nil, err
	}
	s.mu.Lock()
	err := s.table.RegisterTopic(c.Header.Topic, data.QueueDatas)
	s.mu.Unlock()
	if err != nil {
		return nil, protocol.Errorf(protocol.SystemError, "%v", err)
	}
	return &remoting.Reply{}, nil
}

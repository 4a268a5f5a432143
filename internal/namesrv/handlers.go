package namesrv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/cluster/clustersettings"
	"github.com/quorate/quorate/internal/cluster/diagnostics"
	"github.com/quorate/quorate/internal/cluster/inventory"
	"github.com/quorate/quorate/internal/cluster/keyroute"
	"github.com/quorate/quorate/internal/conf"
	"github.com/quorate/quorate/internal/namesrv/route"
	"github.com/quorate/quorate/internal/observe/exporter"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/audit"
)

// Routes are all requests of a NameServer.
func (s *Server) Routes() []remoting.Route {
	return []remoting.Route{
		ordered(s.registerBroker),
		ordered(s.unregisterBroker),
		ordered(s.queryDataVersion),
		ordered(s.brokerHeartbeat),
		remoting.Handle(remoting.Query, s.getBrokerMemberGroup),
		remoting.Handle(remoting.Query, s.registerTopic),

		lookup(s, remoting.Query, s.getRouteInfo),
		lookup(s, remoting.Query, s.getClusterInfo),

		lookup(s, remoting.Admin, s.getAllTopics),
		lookup(s, remoting.Admin, s.getTopicsByCluster),
		lookup(s, remoting.Admin, s.getSystemTopics),
		lookup(s, remoting.Admin, s.getUnitTopics),
		lookup(s, remoting.Admin, s.getUnitSubTopics),
		lookup(s, remoting.Admin, s.getUnitSubUnunitTopics),
		lookup(s, remoting.Admin, s.deleteTopic),
		lookup(s, remoting.Admin, s.wipeWritePerm),
		lookup(s, remoting.Admin, s.addWritePerm),

		remoting.Handle(remoting.Admin, s.serverState),
		remoting.Handle(remoting.Admin, s.putKV),
		remoting.Handle(remoting.Admin, s.getKV),
		remoting.Handle(remoting.Admin, s.deleteKV),
		remoting.Handle(remoting.Admin, s.getKVList),
		remoting.Handle(remoting.Admin, s.listKVEntries),
		remoting.Handle(remoting.Admin, s.mergeKVEntries),
		remoting.Handle(remoting.Admin, s.updateConfig),
		remoting.Handle(remoting.Admin, s.getConfig),
		remoting.Handle(remoting.Admin, s.openPorts),
		diagnostics.Route(func() (*exporter.Server, error) { return s.Exporter(s.settings.fixed.Metrics) }),
		keyroute.Route(func() *remoting.TLSMode { return s.settings.fixed.TLS }),
	}
}

// ordered makes a route whose requests are served in the order in which a connection sent them: of two registrations the
// later one must win, and a goodbye must not overtake one. Its handler does not block; it gets a borrowed body.
// These routes have an admission class to themselves, so that a flood of route queries cannot make brokers expire.
func ordered[H any, P interface {
	*H
	protocol.Request
}](fn func(context.Context, remoting.Call[H]) (*remoting.Reply, error)) remoting.Route {
	return remoting.Inline(P(new(H)).Code(), remoting.Data, func(x *remoting.Exchange) {
		h := new(H)
		err := protocol.DecodeHeader(x.Command.Ext, h)
		var reply *remoting.Reply
		if err == nil {
			reply, err = fn(x.Conn.Context(), remoting.Call[H]{
				Header: h, Body: x.Command.Body, Conn: x.Conn, Command: &x.Command, Received: x.Received,
			})
		}
		if err != nil {
			x.RespondError(err)
			return
		}
		x.Respond(reply)
	})
}

// bodyBytesMax leaves room for the header in a frame.
const bodyBytesMax = protocol.FrameBytesMax - 16<<10

// clip shortens an unvalidated name for a log line or a remark.
func clip(name string) string { return fmt.Sprintf("%.255s", name) }

// body answers with a value as standard JSON, which Java and Go clients of every version read.
func body(v any) (*remoting.Reply, error) {
	text, err := fastjson.MarshalWithin(v, bodyBytesMax)
	if errors.Is(err, fastjson.ErrTooLong) {
		return nil, protocol.Errorf(protocol.SystemError, "the response exceeds the 16 MiB frame limit; request one cluster, topic or key at a time")
	}
	if err != nil {
		return nil, err
	}
	return &remoting.Reply{Body: text}, nil
}

// getRouteInfo answers clients before 4.9.4 with the dialect, as the product does.
func (s *Server) getRouteInfo(ctx context.Context, c remoting.Call[protocol.GetRouteInfoRequest]) (*remoting.Reply, error) {
	live := s.settings.live.Load()
	data, found := s.completeRoute(ctx, c)
	if s.tooEarly() {
		return nil, protocol.Errorf(protocol.SystemError, "name server not ready")
	}
	if !found {
		return nil, protocol.Errorf(protocol.TopicNotExist, "No topic route info in name server for the topic: %s", clip(c.Header.Topic))
	}
	if live.OrderMessageEnable {
		data.OrderTopicConf, _ = s.kv.get(OrderTopicNamespace, c.Header.Topic)
	}
	if zone := c.Command.Ext.Get("__ZONE_NAME"); zone != "" && c.Command.Ext.Get("__ZONE_MODE") == "true" {
		keepZone(data, zone)
	}
	if standard := c.Header.AcceptStandardJSONOnly; c.Command.Version < protocol.Version4_9_4 && (standard == nil || !*standard) {
		text, err := fastjson.MarshalDialect(data)
		return &remoting.Reply{Body: text}, err
	}
	return body(data)
}

// keepZone leaves the brokers of one zone, and those without a master, whose replicas serve every zone (ZoneRouteRPCHook).
func keepZone(data *protocol.TopicRouteData, zone string) {
	kept := map[string]bool{}
	data.BrokerDatas = slices.DeleteFunc(data.BrokerDatas, func(b protocol.BrokerData) bool {
		_, hasMaster := b.BrokerAddrs[route.MasterID]
		if hasMaster && !strings.EqualFold(b.ZoneName, zone) {
			for _, addr := range b.BrokerAddrs {
				delete(data.FilterServerTable, addr)
			}
			return true
		}
		kept[b.BrokerName] = true
		return false
	})
	data.QueueDatas = slices.DeleteFunc(data.QueueDatas, func(q protocol.QueueData) bool { return !kept[q.BrokerName] })
}

func (s *Server) getClusterInfo(ctx context.Context, c remoting.Call[protocol.GetBrokerClusterInfoRequest]) (*remoting.Reply, error) {
	s.noteAnnouncement(c.Conn, c.Command)
	if _, wanted := c.Command.Ext.Lookup(protocol.FieldMasterEpochs); wanted {
		s.awaitChange(ctx, c)
		return s.clusterInfoWithEpochs()
	}
	s.mu.RLock()
	info := s.table.ClusterInfo()
	s.mu.RUnlock()
	return body(info)
}

func (s *Server) topicList(topics func(*route.Table) []string) (*remoting.Reply, error) {
	s.mu.RLock()
	list := topics(s.table)
	s.mu.RUnlock()
	return body(protocol.TopicList{TopicList: list})
}

func (s *Server) getAllTopics(context.Context, remoting.Call[protocol.GetAllTopicListFromNameServerRequest]) (*remoting.Reply, error) {
	if !s.settings.live.Load().EnableAllTopicList {
		return nil, protocol.Errorf(protocol.SystemError, "disable")
	}
	return s.topicList((*route.Table).Topics)
}

func (s *Server) getTopicsByCluster(_ context.Context, c remoting.Call[protocol.GetTopicsByClusterRequest]) (*remoting.Reply, error) {
	if !s.settings.live.Load().EnableTopicList {
		return nil, protocol.Errorf(protocol.SystemError, "disable")
	}
	return s.topicList(func(t *route.Table) []string { return t.TopicsOfCluster(c.Header.Cluster) })
}

func (s *Server) getSystemTopics(context.Context, remoting.Call[protocol.GetSystemTopicListFromNameServerRequest]) (*remoting.Reply, error) {
	s.mu.RLock()
	topics, addr := s.table.SystemTopics()
	s.mu.RUnlock()
	return body(protocol.TopicList{TopicList: append([]string{}, topics...), BrokerAddr: addr})
}

func (s *Server) byFlag(want func(int32) bool) (*remoting.Reply, error) {
	if !s.settings.live.Load().EnableTopicList {
		return nil, protocol.Errorf(protocol.SystemError, "disable")
	}
	return s.topicList(func(t *route.Table) []string { return t.TopicsByFlag(want) })
}

func (s *Server) getUnitTopics(context.Context, remoting.Call[protocol.GetUnitTopicListRequest]) (*remoting.Reply, error) {
	return s.byFlag(func(f int32) bool { return f&protocol.TopicUnit != 0 })
}

func (s *Server) getUnitSubTopics(context.Context, remoting.Call[protocol.GetHasUnitSubTopicListRequest]) (*remoting.Reply, error) {
	return s.byFlag(func(f int32) bool { return f&protocol.TopicUnitSub != 0 })
}

func (s *Server) getUnitSubUnunitTopics(context.Context, remoting.Call[protocol.GetHasUnitSubUnunitTopicListRequest]) (*remoting.Reply, error) {
	return s.byFlag(func(f int32) bool { return f&protocol.TopicUnit == 0 && f&protocol.TopicUnitSub != 0 })
}

func (s *Server) deleteTopic(ctx context.Context, c remoting.Call[protocol.DeleteTopicFromNamesrvRequest]) (*remoting.Reply, error) {
	s.mu.Lock()
	s.table.DeleteTopic(c.Header.Topic, c.Header.ClusterName)
	s.mu.Unlock()
	if route.ValidName(c.Header.Topic) {
		if err := s.kv.set(ctx, protocol.KVEntry{Namespace: topicDeletions, Key: c.Header.Topic, Deleted: true}); err != nil {
			s.logger.Warn("cannot persist a topic deletion; after a restart it is not forwarded to other NameServers", "topic", c.Header.Topic, "error", err)
		}
	}
	s.logger.Info("topic removed by request", "topic", clip(c.Header.Topic), "cluster", clip(c.Header.ClusterName), "remote", c.Conn.RemoteAddr())
	return &remoting.Reply{}, nil
}

func (s *Server) wipeWritePerm(_ context.Context, c remoting.Call[protocol.WipeWritePermOfBrokerRequest]) (*remoting.Reply, error) {
	s.mu.Lock()
	n := s.table.WipeWrite(c.Header.BrokerName)
	s.mu.Unlock()
	s.logger.Info("write permission revoked by request", "broker", clip(c.Header.BrokerName), "topics", n, "remote", c.Conn.RemoteAddr())
	return &remoting.Reply{Header: &protocol.WipeWritePermOfBrokerResponse{WipeTopicCount: int32(n)}}, nil
}

func (s *Server) addWritePerm(_ context.Context, c remoting.Call[protocol.AddWritePermOfBrokerRequest]) (*remoting.Reply, error) {
	s.mu.Lock()
	n := s.table.AddWrite(c.Header.BrokerName)
	s.mu.Unlock()
	s.logger.Info("write permission granted by request", "broker", clip(c.Header.BrokerName), "topics", n, "remote", c.Conn.RemoteAddr())
	return &remoting.Reply{Header: &protocol.AddWritePermOfBrokerResponse{AddTopicCount: int32(n)}}, nil
}

func (s *Server) putKV(ctx context.Context, c remoting.Call[protocol.PutKVConfigRequest]) (*remoting.Reply, error) {
	defer s.auditSettings(c.Caller(), c.Header.Namespace, c.Header.Key)()
	if err := s.kv.put(ctx, c.Header.Namespace, c.Header.Key, c.Header.Value); err != nil {
		return nil, err
	}
	return &remoting.Reply{}, nil
}

// auditSettings returns a function that reports how an entry has changed, if it has cluster settings. Other values may be secret.
func (s *Server) auditSettings(caller any, namespace, cluster string) (report func()) {
	if namespace != clustersettings.Namespace {
		return func() {}
	}
	read := func() clustersettings.Values {
		text, _ := s.kv.get(namespace, cluster)
		document, _ := clustersettings.Parse(text) // brokers ignore an invalid one
		return document.Values.With(nil)
	}
	before := read()
	return func() { audit.Changed(caller, "Cluster:"+cluster, before, read()) }
}

func (s *Server) getKV(_ context.Context, c remoting.Call[protocol.GetKVConfigRequest]) (*remoting.Reply, error) {
	value, found := s.kv.get(c.Header.Namespace, c.Header.Key)
	if !found {
		return nil, protocol.Errorf(protocol.QueryNotFound, "No config item, Namespace: %s Key: %s", clip(c.Header.Namespace), clip(c.Header.Key))
	}
	return &remoting.Reply{Header: &protocol.GetKVConfigResponse{Value: value}}, nil
}

func (s *Server) deleteKV(ctx context.Context, c remoting.Call[protocol.DeleteKVConfigRequest]) (*remoting.Reply, error) {
	defer s.auditSettings(c.Caller(), c.Header.Namespace, c.Header.Key)()
	if err := s.kv.remove(ctx, c.Header.Namespace, c.Header.Key); err != nil {
		return nil, err
	}
	if c.Header.Namespace == inventory.ProxyNamespace { // a forgotten proxy leaves at once, even if it has only just died
		s.announced.dropProxy(c.Header.Key)
	}
	return &remoting.Reply{}, nil
}

func (s *Server) getKVList(_ context.Context, c remoting.Call[protocol.GetKVListByNamespaceRequest]) (*remoting.Reply, error) {
	table, found := s.kv.namespace(c.Header.Namespace)
	if !found {
		return nil, protocol.Errorf(protocol.QueryNotFound, "No config item, Namespace: %s", clip(c.Header.Namespace))
	}
	return body(protocol.KVTable{Table: table})
}

func (s *Server) updateConfig(ctx context.Context, c remoting.Call[protocol.UpdateNameServerConfigRequest]) (*remoting.Reply, error) {
	defer audit.WatchConfig(c.Caller(), "NameServer", s.settings.live.Text)()
	live, err := s.settings.live.Update(ctx, s.fs, c.Body)
	if err != nil {
		s.logger.Warn("configuration update refused", "remote", c.Conn.RemoteAddr(), "error", err)
		if change, refused := errors.AsType[*conf.ChangeError](err); refused {
			return nil, protocol.ConfigRefused(change.Fixed, change.Text)
		}
		return nil, err
	}
	s.mu.Lock()
	s.table.Reconfigure(tableConfig(s.settings.fixed, live))
	s.mu.Unlock()
	s.rescan.Raise()
	s.logger.Info("configuration changed by request", "remote", c.Conn.RemoteAddr(), "keys", bytes.Count(c.Body, []byte("=")))
	return &remoting.Reply{}, nil
}

func (s *Server) getConfig(context.Context, remoting.Call[protocol.GetNameServerConfigRequest]) (*remoting.Reply, error) {
	text, err := s.settings.live.Text()
	if err != nil {
		return nil, err
	}
	return &remoting.Reply{Body: text}, nil
}

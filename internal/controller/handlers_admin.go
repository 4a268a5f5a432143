package controller

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/buildinfo"
	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/conf"
	"github.com/quorate/quorate/internal/controller/lead"
	"github.com/quorate/quorate/internal/controller/replicas"
	"github.com/quorate/quorate/internal/ha"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/audit"
)

// metadata answers on every Controller: brokers find the leader by it.
func (s *Server) metadata(context.Context, remoting.Call[protocol.ControllerGetMetadataInfoRequest]) (*remoting.Reply, error) {
	cfg := s.settings.fixed
	leader, self, _ := s.node.Leader()
	answer := &protocol.GetMetaDataResponse{
		Group: cfg.Group, ControllerLeaderID: leader, IsLeader: self, Peers: peersText(s.serving()), Version: buildinfo.Version(), Zone: cfg.Zone,
	}
	for _, p := range s.serving() {
		if p.ID == leader {
			answer.ControllerLeaderAddress = p.Address
		}
	}
	return &remoting.Reply{Header: answer}, nil
}

// electMaster goes on with an election, or begins one; an operator's waits for its decision.
func (s *Server) electMaster(ctx context.Context, c remoting.Call[protocol.ElectMasterRequest]) (*remoting.Reply, error) {
	if _, err := s.leading(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, handlerTimeout)
	defer cancel()
	h := c.Header
	if g, ok := s.machine.group(h.BrokerName); ok && g.Fenced() && g.Ballot.Epoch != 0 && !h.DesignateElect {
		// The leader decides it as soon as it can (lead.Leadership.Election): were it counted for whoever asks, whom an operator
		// wants would lose to who is heard first.
		s.poke()
		return outcome(replicas.Result{
			Code: protocol.ControllerElectMasterFailed, Remark: replicas.WaitingFor(&g, ha.ElectMaster(g.BallotOf(s.reports(&g)))),
		}, nil, nil)
	}
	r, err := s.ask(ctx, h)
	if err != nil {
		return nil, err
	}
	s.announce(r)
	s.poke()
	if h.DesignateElect && r.Group.Ballot.Epoch != 0 {
		r = s.decided(ctx, r, ha.BrokerID(h.BrokerID))
	}
	if r.Code != protocol.Success && r.Code != protocol.ControllerMasterStillExist {
		return outcome(r, nil, nil)
	}
	return s.elected(r)
}

// ask proposes the election that a broker or an operator asks for. An operator's is read, proposed and applied while the leader
// proposes none of its own.
func (s *Server) ask(ctx context.Context, h *protocol.ElectMasterRequest) (replicas.Result, error) {
	command := &replicas.Elect{
		At: time.Now().UnixMilli(), Name: h.BrokerName, Requester: ha.BrokerID(h.BrokerID), Designate: h.DesignateElect, Reason: "requested by a broker",
	}
	_, known := s.machine.group(h.BrokerName)
	if h.DesignateElect {
		command.Reason = "requested by an operator"
	}
	if h.DesignateElect && known { // of others nothing is kept
		release, err := s.hold(ctx, h.BrokerName)
		if err != nil {
			return replicas.Result{}, err
		}
		defer release()
	}
	if g, ok := s.machine.group(h.BrokerName); ok {
		lives := g.Master != 0 && s.lives(&g)
		s.listen(func(h *lead.Heard, now time.Duration) {
			command.Live, command.Confirmed = h.Live(&g, now, lives), h.Confirmed(&g)
		})
		if !h.DesignateElect || g.QuorumSize == 0 || !g.Fenced() {
			command.Reports = s.reports(&g)
		} // else the command says whom an operator wants, and the leader counts: with what was heard so far another could win
		command.Unclean = s.settings.live.Load().EnableElectUncleanMaster && !g.Fenced() // of a fenced group only after a while
	}
	return s.propose(ctx, command)
}

// decided waits for the election that an operator asked for; where that takes too long it says whom the election waits for by now.
func (s *Server) decided(ctx context.Context, r replicas.Result, wanted ha.BrokerID) replicas.Result {
	ctx, cancel := context.WithTimeout(ctx, decidedMax)
	defer cancel()
	for ctx.Err() == nil {
		g, ok := s.machine.group(r.Group.Name)
		switch {
		case !ok:
			return r
		case g.Master == wanted:
			return replicas.Result{Group: g}
		case g.Ballot.Epoch == 0 && g.Master != 0:
			return replicas.Result{
				Code: protocol.ControllerElectMasterFailed, Group: g,
				Remark: fmt.Sprintf("broker %d was elected: broker %d has a shorter log, is not ready, or did not report in time", g.Master, wanted),
			}
		}
		if !lifecycle.Sleep(ctx, decidedEvery) {
			r.Remark = replicas.WaitingFor(&g, ha.ElectMaster(g.BallotOf(s.reports(&g))))
		}
	}
	return r
}

// Bounds of an operator's patience: whoever asks waits 5 s for an answer, as RocketMQ's tools do.
const (
	decidedMax   = 4 * time.Second
	decidedEvery = 20 * time.Millisecond
)

func (s *Server) elected(r replicas.Result) (*remoting.Reply, error) {
	g := &r.Group
	header := &protocol.ElectMasterResponse{
		MasterBrokerID: new(int64(g.Master)), MasterAddress: g.Address(g.Master), MasterEpoch: new(int32(g.Epoch)), SyncStateSetEpoch: new(int32(g.SetEpoch)),
	}
	body := protocol.ElectMasterResponseBody{SyncStateSet: wireIDs(g.Set), BrokerMemberGroup: members(g)}
	text, err := fastjson.Marshal(body) // ids as quoted keys: the tools of 5.5.0 cannot skip others
	if err != nil {
		return nil, err
	}
	return &remoting.Reply{Code: r.Code, Remark: r.Remark, Header: header, Body: text}, nil
}

func members(g *replicas.Group) *protocol.BrokerMemberGroup {
	m := &protocol.BrokerMemberGroup{Cluster: g.Cluster, BrokerName: g.Name, BrokerAddrs: map[int64]string{}}
	for _, b := range g.Brokers {
		m.BrokerAddrs[int64(b.ID)] = b.Address
	}
	return m
}

func (s *Server) memberGroup(ctx context.Context, c remoting.Call[protocol.GetBrokerMemberGroupRequest]) (*remoting.Reply, error) {
	if _, err := s.verified(ctx); err != nil {
		return nil, err
	}
	m := &protocol.BrokerMemberGroup{Cluster: c.Header.ClusterName, BrokerName: c.Header.BrokerName, BrokerAddrs: map[int64]string{}}
	if g, ok := s.machine.group(c.Header.BrokerName); ok {
		m = members(&g)
	}
	return remoting.JSONReply(protocol.GetBrokerMemberGroupResponseBody{BrokerMemberGroup: m})
}

// namesMax bounds the groups of one question.
const namesMax = 10_000

func (s *Server) syncStateData(ctx context.Context, c remoting.Call[protocol.ControllerGetSyncStateDataRequest]) (*remoting.Reply, error) {
	if _, err := s.verified(ctx); err != nil {
		return nil, err
	}
	var names []string
	if err := c.JSON("broker names", protocol.ControllerInvalidRequest, &names); err != nil {
		return nil, err
	}
	if len(names) > namesMax {
		return nil, protocol.Errorf(protocol.ControllerInvalidRequest, "%d broker names exceed the limit of %d", len(names), namesMax)
	}
	info := protocol.BrokerReplicasInfo{ReplicasInfoTable: map[string]protocol.ReplicasInfo{}}
	for _, name := range names {
		if g, ok := s.machine.group(name); ok {
			info.ReplicasInfoTable[name] = s.replicasInfo(&g)
		}
	}
	return remoting.JSONReply(info)
}

func (s *Server) replicasInfo(g *replicas.Group) protocol.ReplicasInfo {
	info := protocol.ReplicasInfo{
		MasterEpoch: new(int32(g.Epoch)), SyncStateSetEpoch: new(int32(g.SetEpoch)),
		InSyncReplicas: []protocol.ReplicaIdentity{}, NotInSyncReplicas: []protocol.ReplicaIdentity{},
	}
	if g.Master != 0 {
		info.MasterBrokerID, info.MasterAddress = new(int64(g.Master)), g.Address(g.Master)
	}
	alive := s.alive(g)
	for _, b := range g.Brokers {
		id := protocol.ReplicaIdentity{BrokerName: g.Name, BrokerID: int64(b.ID), BrokerAddress: b.Address, Alive: new(slices.Contains(alive, b.ID))}
		in := false
		for _, member := range g.Set {
			in = in || member == b.ID
		}
		if in {
			info.InSyncReplicas = append(info.InSyncReplicas, id)
		} else {
			info.NotInSyncReplicas = append(info.NotInSyncReplicas, id)
		}
	}
	return info
}

func (s *Server) cleanBrokerData(ctx context.Context, c remoting.Call[protocol.CleanControllerBrokerDataRequest]) (*remoting.Reply, error) {
	if _, err := s.leading(); err != nil {
		return nil, err
	}
	h := c.Header
	ids, err := idList(h.BrokerControllerIDsToClean)
	if err != nil {
		return nil, protocol.Errorf(protocol.ControllerInvalidCleanBrokerMetadata,
			"Please set the option <brokerControllerIdsToClean> according to the format, exception: %v", err)
	}
	command := &replicas.Clean{Name: h.BrokerName, IDs: ids, Living: h.IsCleanLivingBroker}
	if g, ok := s.machine.group(h.BrokerName); ok {
		command.Alive = s.alive(&g)
		// The state machine takes a group with a master or a pending election for alive, which a stopped group has for ever.
		command.Living = command.Living || len(ids) == 0 && len(command.Alive) == 0 && s.now() > lead.HeartbeatTimeout && (g.Master == 0 || !s.lives(&g))
	}
	r, err := s.propose(ctx, command)
	if err != nil {
		return nil, err
	}
	s.logger.Info("broker data cleaned by request", "group", h.BrokerName, "ids", h.BrokerControllerIDsToClean, "code", int(r.Code), "remote", c.Conn.RemoteAddr())
	return outcome(r, nil, nil)
}

func (s *Server) updateConfig(ctx context.Context, c remoting.Call[protocol.UpdateControllerConfigRequest]) (*remoting.Reply, error) {
	defer audit.WatchConfig(c.Caller(), "Controller", s.settings.live.Text)()
	if _, err := s.settings.live.Update(ctx, s.settings.fixed.FS, c.Body); err != nil {
		if change, refused := errors.AsType[*conf.ChangeError](err); refused {
			s.logger.Warn("configuration update rejected", "remote", c.Conn.RemoteAddr(), "error", err)
			return nil, protocol.ConfigRefused(change.Fixed, change.Text)
		}
		return nil, err
	}
	s.logger.Info("configuration changed by request", "remote", c.Conn.RemoteAddr(), "keys", bytes.Count(c.Body, []byte("=")))
	return &remoting.Reply{}, nil
}

func (s *Server) getConfig(context.Context, remoting.Call[protocol.GetControllerConfigRequest]) (*remoting.Reply, error) {
	text, err := s.settings.live.Text()
	if err != nil {
		return nil, err
	}
	return &remoting.Reply{Body: s.withPeers(text)}, nil
}

// closed ends the liveness of RocketMQ's brokers behind a connection.
func (s *Server) closed(c *remoting.Conn) {
	s.listen(func(h *lead.Heard, _ time.Duration) {
		if h.Closed(c.ID()) {
			s.poke()
		}
	})
}

package authority

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/ha"
	"github.com/quorate/quorate/internal/ha/group"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/protocol/request"
	"github.com/quorate/quorate/internal/remoting"
)

// passOnMax is longer than clients have a master hold a pull, or wait for its replicas: its answer is the answer.
const passOnMax = time.Minute

// PassOn makes routes whose requests go to the group's master while this broker is drained, and for Config.PassOn after it was
// master or started. RocketMQ's clients ask who is master every 30 s (pollNameServerInterval), and until then send to the last one.
// describe returns the fields that tell the master what only this broker knows of a request's client.
func (k *Keeper) PassOn(routes []remoting.Route, describe func(*remoting.Exchange) protocol.ExtFields) []remoting.Route {
	out := slices.Clone(routes)
	for i, r := range out {
		if request.RuleOf(r.Code).Forwarded {
			out[i] = r.Unless(k.passesOn, func(ctx context.Context, x *remoting.Exchange) (*remoting.Reply, error) {
				return k.passOn(ctx, x, describe(x))
			})
		}
	}
	return out
}

func (k *Keeper) passesOn() bool {
	if k.away.Load() {
		return true
	}
	until := k.mistaken.Load()
	return until > 0 && k.deps.Clock() < time.Duration(until)
}

// mayBeMistaken begins the time in which clients look for the master here.
func (k *Keeper) mayBeMistaken() {
	if k.cfg.PassOn > 0 {
		k.mistaken.Store(int64(k.deps.Clock() + k.cfg.PassOn))
	}
}

// passOn asks the master and gives its answer, label and all. A refusal of one that is master to be is no answer yet: of a
// send from before the append, or of a pull, after which RocketMQ's consumers would pause for seconds.
func (k *Keeper) passOn(ctx context.Context, x *remoting.Exchange, client protocol.ExtFields) (*remoting.Reply, error) {
	if _, again := x.Command.Ext.Lookup(protocol.FieldPassedOn); again {
		return notPassedOn("this broker is no longer master"), nil
	}
	if isLockCopy(&x.Command) { // it is unsigned, so a master with ACL would log a denial
		return &remoting.Reply{Body: []byte(`{"lockOKMQSet":[]}`)}, nil
	}
	if !x.Yield() {
		return nil, protocol.Errorf(protocol.SystemBusy, "too many requests are waiting to be forwarded to the master")
	}
	cmd := x.Command
	cmd.Ext = slices.Concat(cmd.Ext, client).Add(protocol.FieldPassedOn, "true").Add(protocol.FieldBornHost, x.Conn.RemoteAddr().String())
	cmd.Flag &^= protocol.FlagOneway // only a response shows that the new master was not ready
	if request.Unanswered(&cmd) {
		return remoting.NoReply, nil
	}
	reply, err := k.askSuccessor(ctx, &cmd)
	if x.Command.Oneway() && (err != nil || notReady(&cmd, reply)) {
		k.deps.Logger.Info("cannot forward a one-way request to the master", "code", cmd.Code, "error", failure(reply, err))
	}
	return reply, err
}

func failure(reply *remoting.Reply, err error) string {
	if err != nil {
		return err.Error()
	}
	return reply.Remark
}

// askSuccessor repeats cmd until a master has accepted or finally refused it, for up to successorMax.
func (k *Keeper) askSuccessor(ctx context.Context, cmd *protocol.Command) (*remoting.Reply, error) {
	within, cancel := context.WithTimeout(ctx, successorMax)
	defer cancel()
	for {
		master, why := k.successor(within)
		if master == "" {
			return notPassedOn(why), nil
		}
		k.passed.Add(1)
		reply, err := k.askMaster(ctx, master, cmd)
		if err != nil || !notReady(cmd, reply) || throttled(cmd, reply) {
			return reply, err
		}
		if !lifecycle.Sleep(within, handOverLook) {
			return reply, nil
		}
	}
}

// notReady reports whether a refusal may come from a broker that is still becoming master, so that cmd is worth repeating.
// No release labels its refusal of a commit, a pop or an ack, and those are safe to repeat.
func notReady(cmd *protocol.Command, reply *remoting.Reply) bool {
	if reply.Ext.Get(protocol.FieldPassedOn) == protocol.PassedOnUnstored {
		return true
	}
	code, lacksReplicas := protocol.RequestCode(cmd.Code), strings.Contains(reply.Remark, ha.ErrInSyncNotEnough.Error())
	if code == protocol.CodeEndTransaction {
		return lacksReplicas || reply.Code == protocol.SlaveNotAvailable || reply.Code == protocol.ServiceNotAvailable
	}
	kind := request.RuleOf(code).Kind
	return lacksReplicas && (kind == request.Pull || kind == request.Idempotent)
}

// isLockCopy recognizes the master's copy of a lock request, which this broker reads from the CommitLog instead.
func isLockCopy(cmd *protocol.Command) bool {
	var body struct {
		Logged bool `json:"quorateLogged"`
	}
	return request.RuleOf(protocol.RequestCode(cmd.Code)).Kind == request.Lock && json.Unmarshal(cmd.Body, &body) == nil && body.Logged
}

// throttled reports whether a working master wants fewer sends. Repeating the send here would add to its load.
func throttled(cmd *protocol.Command, reply *remoting.Reply) bool {
	return reply.Code == protocol.SystemBusy && request.RuleOf(protocol.RequestCode(cmd.Code)).Kind == request.Send
}

func notPassedOn(why string) *remoting.Reply {
	return &remoting.Reply{Code: protocol.ServiceNotAvailable, Remark: string(write.Authority) + ": " + why, Ext: protocol.ExtFields{}.Add(protocol.FieldPassedOn, protocol.PassedOnUnstored)}
}

// successor waits until another broker is master, and returns its address, or why there is none.
func (k *Keeper) successor(ctx context.Context) (addr, why string) {
	found := await(ctx, successorMax, func() bool {
		if !k.passesOn() {
			why = "this broker has stopped forwarding requests to the master; retry"
			return true
		}
		v := k.View()
		if v.Master != group.NoMaster && v.Master != k.ID() {
			addr = v.MasterAddr
		}
		return addr != ""
	})
	if !found {
		why = "this broker is no longer master, and no new master is elected yet"
	}
	return addr, why
}

func (k *Keeper) askMaster(ctx context.Context, master string, cmd *protocol.Command) (*remoting.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, passOnMax)
	defer cancel()
	answer, err := k.deps.Invoker.Invoke(ctx, master, cmd)
	if err != nil { // it may have arrived
		return nil, protocol.Errorf(protocol.SystemError, "forwarded to the master at %s, but no response arrived: %v", master, err)
	}
	return &remoting.Reply{Code: protocol.ResponseCode(answer.Code), Remark: string(answer.Remark), Ext: answer.Ext, Body: answer.Body}, nil
}

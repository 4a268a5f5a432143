// Package scaling holds a replica group's state of draining, retirement and paused topics, and decides when a retirement and a
// pause may end. See docs/development/adr/0031-scaling.md.
//
// The master runs one goroutine, and during a pause one more for each other master.
package scaling

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/fastjson"
	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/broker/consumer/clients"
	"github.com/quorate/quorate/internal/broker/consumer/group"
	"github.com/quorate/quorate/internal/broker/consumer/offset"
	"github.com/quorate/quorate/internal/broker/consumer/rewind"
	"github.com/quorate/quorate/internal/broker/core/replicagroup"
	"github.com/quorate/quorate/internal/broker/core/sendgate"
	"github.com/quorate/quorate/internal/broker/deferred/delay"
	"github.com/quorate/quorate/internal/broker/deferred/timer"
	"github.com/quorate/quorate/internal/broker/deferred/transaction"
	"github.com/quorate/quorate/internal/broker/messaging/lite"
	"github.com/quorate/quorate/internal/broker/messaging/pop"
	"github.com/quorate/quorate/internal/broker/messaging/visible"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/broker/topic/register"
	"github.com/quorate/quorate/internal/cluster/nameservers"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

const fileName = "scaling.json"

// Master is what the Keeper needs of the broker's role.
type Master interface {
	replicagroup.Master
	// PutTopics creates or updates topics as an operator's request does.
	PutTopics(ctx context.Context, topics []topic.Config) error
}

// Deps are the parts of the broker that a Keeper reads and controls.
type Deps struct {
	Broker       string
	Master       Master
	Store        *visible.Store
	Topics       *topic.Table
	Groups       *group.Table
	Offsets      *offset.Table
	Clients      *clients.Registry
	Rewinds      *rewind.Guard
	Delays       *delay.Schedule
	Timers       *timer.Timers
	Transactions *transaction.Transactions
	Pop          *pop.Engine
	Light        *lite.Engine
	Registrar    *register.Registrar
	NameServers  *nameservers.List
	Peers        *remoting.Client
	Logger       *slog.Logger
}

// Keeper is safe for concurrent use.
type Keeper struct {
	Deps

	gate       *sendgate.Gate
	turn       lifecycle.ContextMutex                // held while the state changes and its file is written
	state      atomic.Pointer[protocol.ScalingState] // immutable
	replicated atomic.Pointer[protocol.ScalingState] // the last state that the replicas confirmed in this term
	leading    atomic.Bool                           // Lead runs
	wake       lifecycle.Signal                      // the state has changed
	clocks     map[string]*clock                     // of the pauses, by topic; guarded by turn
	tenure     tenure
	peerWaits  atomic.Pointer[[]protocol.ScalingWait]
}

// Open reads config/scaling.json, which exists from the first change on, and applies it to gate and the registrar.
func Open(deps Deps, gate *sendgate.Gate) (*Keeper, error) {
	k := &Keeper{Deps: deps, gate: gate, turn: lifecycle.NewContextMutex(), wake: lifecycle.NewSignal(), clocks: map[string]*clock{}}
	var s protocol.ScalingState
	content, err := deps.Store.ReadConfigFile(fileName)
	if err == nil {
		err = fastjson.Unmarshal(content, &s)
	}
	if err == nil {
		err = validate(&s)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("load config/%s: %w; copy the file from another broker of the replica group, "+
			"or delete it and its .bak file to accept sends again", fileName, err)
	}
	k.publish(&s)
	return k, nil
}

// Adopt replaces a replica's state with the one in its master's response to QUORATE_GET_SCALING.
func (k *Keeper) Adopt(content []byte) (leftOut map[string]error, err error) {
	var status protocol.ScalingStatus
	if err := fastjson.Unmarshal(content, &status); err != nil {
		return nil, fmt.Errorf("parse the master's scaling state: %w", err)
	}
	k.turn <- struct{}{}
	defer k.turn.Unlock()
	return nil, k.commit(&status.State)
}

// Runtime adds the state to the response to GET_BROKER_RUNTIME_INFO, unless it is empty.
func (k *Keeper) Runtime(table map[string]string) {
	s := k.state.Load()
	if len(s.Operations) > 0 {
		table["unfinishedOperations"] = strconv.Itoa(len(s.Operations))
	}
	for key, value := range map[string]string{
		"scalingMode":   s.Mode,
		"pausedTopics":  strings.Join(slices.Sorted(maps.Keys(s.Pauses)), ","),
		"retiredGroups": strings.Join(slices.Sorted(maps.Keys(s.Retired)), ","),
	} {
		if value != "" {
			table[key] = value
		}
	}
}

// commit persists a state before it takes effect. It requires the turn, and keeps next.
func (k *Keeper) commit(next *protocol.ScalingState) error {
	old := k.state.Load()
	if tidy(next); reflect.DeepEqual(old, next) {
		return nil
	}
	if err := validate(next); err != nil {
		return protocol.Errorf(protocol.InvalidParameter, "%v", err)
	}
	content, err := fastjson.MarshalIndent(next)
	if err == nil {
		err = k.Store.WriteConfigFile(fileName, content)
	}
	if err != nil {
		// A client gets the first error. A replica needs the second to recognize a full disk.
		return errors.Join(protocol.Errorf(protocol.SystemError, "cannot write config/%s: %v; check the broker's disk", fileName, err), err)
	}
	k.publish(next)
	if old.Mode != next.Mode {
		k.Logger.Info("replica group mode changed", "from", modeName(old.Mode), "to", modeName(next.Mode))
	}
	if !slices.Equal(slices.Sorted(maps.Keys(old.Pauses)), slices.Sorted(maps.Keys(next.Pauses))) {
		k.Logger.Info("paused topics changed", "topics", slices.Sorted(maps.Keys(next.Pauses)))
	}
	return nil
}

func (k *Keeper) publish(s *protocol.ScalingState) {
	k.state.Store(s)
	k.gate.Set(k.Broker, s)
	k.Registrar.Restrict(s.Mode != protocol.ScalingOpen, s.Mode == protocol.ScalingRetired)
	k.wake.Raise()
}

// replicate requires the turn.
func (k *Keeper) replicate(ctx context.Context) error {
	if err := k.Master.Replicate(ctx, true); err != nil {
		return err
	}
	if err := k.Master.Prove(ctx); err != nil {
		return err
	}
	k.replicated.Store(k.state.Load())
	return nil
}

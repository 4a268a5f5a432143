// Package refill finds out whether another member of the replica group has unexpired messages that precede this broker's CommitLog,
// and fetches them. Until it knows that none has, the store keeps consumers from being moved past them.
package refill

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/broker/internal/peerlog"
	"github.com/quorate/quorate/ha"
	"github.com/quorate/quorate/internal/condition"
	"github.com/quorate/quorate/internal/lifecycle"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/store"
)

const (
	// pollPeriod is how often the start of the log is checked, which costs no I/O.
	pollPeriod = time.Second
	// surveyPeriod is how often members that have all responded are asked again, while unexpired messages are missing.
	surveyPeriod = 5 * time.Second
	// retryMax bounds the pause after a failed fetch. It doubles from pollPeriod, because each attempt may transfer a whole file.
	retryMax = 5 * time.Minute
)

// Peers are the other members of the replica group (peerlog.Client).
type Peers interface {
	Census(ctx context.Context) ([]string, error)
	Read(ctx context.Context, addr string, from int64, bytesMax int) (peerlog.Range, error)
}

// Topics knows when topics were deleted (topic.Table).
type Topics interface{ DeletedAt(topic string) int64 }

// Deps are the parts of the broker that a Keeper uses.
type Deps struct {
	Store      *store.Store
	Peers      Peers
	Topics     Topics
	Conditions *condition.Set
	Static     bool // the roles are configured, so a census costs no request and a broker may be alone
	Fetch      bool // enableAutoRepair
	Logger     *slog.Logger
}

// Keeper watches the start of one broker's CommitLog.
type Keeper struct {
	deps    Deps
	members members

	surveyed   int64 // the start of the log at the last survey
	nextSurvey time.Time
	nextFetch  time.Time
	backoff    time.Duration
	obstacle   error // why the last fetch failed

	awaited atomic.Pointer[string]
}

// New restores what the broker knew before it stopped, so that it moves no consumer before Run has asked the other members.
func New(deps Deps) *Keeper {
	k := &Keeper{deps: deps}
	if err := k.members.load(deps.Store); err != nil {
		deps.Logger.Warn("cannot read which members have messages that this broker lacks; asking them again", "error", err)
	}
	if !deps.Static || len(k.members.holders(math.MaxInt64)) > 0 {
		deps.Store.AwaitRefill(0)
	}
	k.report()
	return k
}

// Awaited names the silent members that consumers behind the start of the log wait for, or is empty. It is safe for concurrent use.
func (k *Keeper) Awaited() string { return *k.awaited.Load() }

// Run detects and fetches missing files until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	for failing := false; ctx.Err() == nil; lifecycle.Poll(ctx, pollPeriod) {
		k.survey(ctx)
		k.report()
		k.fetch(ctx)
		if ctx.Err() != nil {
			break
		}
		err := errors.Join(k.deps.Store.FinishRefill(), k.members.save(k.deps.Store))
		if err != nil && !failing {
			k.deps.Logger.Warn("cannot save the state of the CommitLog's refill; retrying", "error", err)
		}
		failing = err != nil
		k.report()
	}
	return nil //nolint:nilerr // a stop is no failure
}

// survey decides whether messages before the start of the log are still awaited, also for files that retention deletes before the
// next call.
func (k *Keeper) survey(ctx context.Context) {
	log := k.deps.Store
	begin, lacks := log.LacksUnexpired()
	if lacks && begin == k.surveyed && time.Now().Before(k.nextSurvey) {
		return
	}
	if !lacks {
		k.members.forget()
		k.surveyed, k.obstacle = 0, nil
		if !k.deps.Static {
			log.AwaitRefill(0)
			return
		}
	}
	addrs, err := k.deps.Peers.Census(ctx)
	if err != nil { // a member that is down may be missing from the list
		addrs = append(addrs, k.members.holders(math.MaxInt64)...)
	}
	switch {
	case len(addrs) == 0 && err == nil && k.deps.Static:
		log.AwaitRefill(math.MaxInt64)
		return
	case !lacks:
		log.AwaitRefill(0)
		return
	case begin != k.surveyed:
		log.AwaitRefill(0)
	}
	awaitsResponse := k.members.survey(ctx, k.deps.Peers, addrs, err != nil, begin)
	if k.surveyed = begin; !awaitsResponse {
		k.nextSurvey = time.Now().Add(surveyPeriod)
	}
	if awaitsResponse || len(k.members.holders(begin)) > 0 {
		log.AwaitRefill(0)
	} else {
		log.AwaitRefill(begin)
	}
}

// report raises the condition while a member is known to have what this broker lacks.
func (k *Keeper) report() {
	awaits := k.deps.Store.AwaitsRefill()
	begin, lacks := k.deps.Store.LacksUnexpired()
	holders := k.members.holders(begin)
	k.awaited.Store(new(k.members.awaited()))
	switch {
	case awaits && !lacks:
		k.deps.Conditions.Raise(condition.LogIncomplete, "the files are fetched, and the LMQ index is rebuilt by the master's next retention run at the latest")
		return
	case !lacks || len(holders) == 0:
		k.deps.Conditions.Clear(condition.LogIncomplete)
		return
	}
	detail := fmt.Sprintf("it starts at offset %d, and earlier files are on %s", begin, strings.Join(holders, ", "))
	if k.obstacle != nil {
		detail += "; " + strings.ReplaceAll(k.obstacle.Error(), "\n", "; ")
	}
	k.deps.Conditions.Raise(condition.LogIncomplete, detail)
}

// fetch takes files from the members that have them, newest first, until the log is whole or an attempt fails.
func (k *Keeper) fetch(ctx context.Context) {
	for k.deps.Fetch && ctx.Err() == nil && !time.Now().Before(k.nextFetch) {
		begin, lacks := k.deps.Store.LacksUnexpired()
		holders := slices.DeleteFunc(k.members.holders(begin), k.members.silent)
		if !lacks || len(holders) == 0 {
			return
		}
		err := k.deps.Store.Refill(ctx, &source{Topics: k.deps.Topics, peers: k.deps.Peers, addrs: holders})
		if err != nil && ctx.Err() == nil && (k.obstacle == nil || !errors.Is(err, store.ErrNoRoom)) {
			k.deps.Logger.Warn("cannot fetch a CommitLog file that this broker lacks; retrying", "error", err)
		}
		switch k.obstacle = err; {
		case err == nil:
			k.backoff = 0
			k.report()
		case errors.Is(err, store.ErrNoRoom):
			return
		default:
			k.backoff = min(max(2*k.backoff, pollPeriod), retryMax)
			k.nextFetch = time.Now().Add(k.backoff)
		}
	}
}

// source is store.RefillSource. It stays with one member until that fails.
type source struct {
	Topics
	peers   Peers
	addrs   []string
	current int
}

func (s *source) ReadLog(ctx context.Context, from int64) (_ []byte, _ ha.History, failed error) {
	for range s.addrs {
		r, err := s.peers.Read(ctx, s.addrs[s.current], from, protocol.ReadLogBytesMax)
		if err == nil {
			return r.Bytes, r.History, nil
		}
		failed, s.current = errors.Join(failed, err), (s.current+1)%len(s.addrs)
	}
	return nil, ha.History{}, failed
}

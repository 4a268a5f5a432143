// Package transaction decides half messages: END_TRANSACTION commits or rolls one back, and the check asks a producer of
// its group about one that stays undecided. A half message is a record of RMQ_SYS_TRANS_HALF_TOPIC; that it is decided says
// an op record in RMQ_SYS_TRANS_OP_HALF_TOPIC, which names its queue offset. Making a half message of a send belongs to
// package produce.
//
// Each check appends the half message again, so that its place in the half queue changes; what stays is its first queue
// offset, kept in TRAN_PREPARED_QUEUE_OFFSET. A decision is about that first offset: whichever place an END_TRANSACTION
// names, only the first decisive one has an effect.
//
// One goroutine checks undecided messages on a timer, and one writes the op records of decisions.
package transaction

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/base/watermark"
	"github.com/quorate/quorate/internal/broker/consumer/clients"
	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/meter"
	"github.com/quorate/quorate/internal/broker/core/parked"
	"github.com/quorate/quorate/internal/broker/core/tombstone"
	"github.com/quorate/quorate/internal/broker/core/wallclock"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/broker/deferred/delay"
	"github.com/quorate/quorate/internal/broker/deferred/timer"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message"
)

// group holds the progress of the check on both topics (MixAll.CID_SYS_RMQ_TRANS).
const group = "CID_RMQ_SYS_TRANS"

// Log is what decisions and checks read (store.Store).
type Log interface {
	logread.Log
	Begin() int64
	HoldRecord(ctx context.Context, offset int64) (record []byte, release func(), err error)
	VisitKey(ctx context.Context, topic, uniqueKey string, end int64, maxNum int, visit func(*message.Record)) error
}

// Durability tells how far the log is safe on disk (store.Store).
type Durability interface {
	Appended() *watermark.Watermark
	Durable() *watermark.Watermark
	Confirmed() *watermark.Watermark // what RecordAt reads
	RequestFlush()
}

// Files keeps small files under config/ (store.Store).
type Files interface {
	ReadConfigFile(name string) ([]byte, error)
	WriteConfigFile(name string, content []byte) error
}

// Writer puts a message into the log (write.Pipeline).
type Writer interface {
	Write(ctx context.Context, r write.Request) write.Result
}

// Progress keeps consumer offsets (offset.Table).
type Progress interface {
	Query(group, topic string, queueID int32) int64
	Commit(group, topic string, queueID int32, offset int64) (movedBack int64)
}

// Producers knows who is connected (clients.Registry).
type Producers interface {
	Producers(group string) []clients.Member
}

// Topics creates the topic of abandoned messages, and knows the deletions (topic.Table).
type Topics interface {
	Ensure(c topic.Config) (*topic.Config, error)
	DroppedBefore(name string, p message.Properties) int64
}

// Reloadable are the settings that operators change while a broker runs. A message is judged by those in force when a
// round comes to it.
type Reloadable struct {
	CheckInterval time.Duration `conf:"transactionCheckInterval,ms,important" bounds:"1..2147483647"`
	Timeout       time.Duration `conf:"transactionTimeOut,ms,important" bounds:"0..2147483647"`
	CheckMax      int32         `conf:"transactionCheckMax,important" bounds:"1..2147483647" unset:"-1"` // or NoCheckMax
}

// DefaultReloadable has RocketMQ's defaults, without its limit of checks.
func DefaultReloadable() Reloadable {
	return Reloadable{CheckInterval: 30 * time.Second, Timeout: 6 * time.Second, CheckMax: NoCheckMax}
}

// Config of transactions.
type Config struct {
	// Reloadable is what they begin with; Reload changes it. Whoever configures a broker binds the keys elsewhere.
	Reloadable `conf:"-"`
	OpBytesMax int `conf:"transactionOpMsgMaxSize" bounds:"32..1048576"`
	// Reserved is the age at which an undecided message is given up, until Retain changes it; the
	// key is the store's.
	Reserved time.Duration `conf:"-"`
}

// DefaultConfig has RocketMQ's defaults.
func DefaultConfig() Config {
	return Config{Reloadable: DefaultReloadable(), OpBytesMax: 4096, Reserved: 72 * time.Hour}
}

// Deps are what transactions work with.
type Deps struct {
	Log        Log
	Durability Durability
	Files      Files
	Writer     Writer
	Progress   Progress
	Producers  Producers
	Topics     Topics
	Meter      *meter.Table
	Levels     delay.Levels
	Host       netip.AddrPort // of records the broker itself makes
	Replica    func() bool    // this broker follows a master, whose log it cannot write
	Parked     *parked.Lot    // for records that can never be written
	Logger     *slog.Logger

	// Confirmed is the end of the CommitLog that no failover truncates. Progress never depends on a write beyond it. It is nil
	// outside Controller mode.
	Confirmed *watermark.Watermark

	// CommitGuard returns a guard that finds m if the transaction with this first half offset has already stored it. The result
	// may be nil.
	CommitGuard func(m *message.Message, first int64) write.Guard

	// Prove is write.Pipeline.Prove.
	Prove func(ctx context.Context) error

	Timers *timer.Timers
	Clock  *wallclock.Clock // suspends checks while the wall clock is in doubt

	Tombstones *tombstone.Set // the deleted topics
}

// decision about a half message.
type decision int32

const (
	undecided decision = 0
	commit    decision = decision(message.TransactionCommit)
	rollback  decision = decision(message.TransactionRollback)
	givenUp   decision = -1 // or decided by an earlier run, whose op record does not say how
	elsewhere decision = -2 // it lies at a later place
)

func (d decision) String() string {
	switch d {
	case commit:
		return "committed"
	case rollback:
		return "rolled back"
	case givenUp, elsewhere:
		return "ended or abandoned"
	default:
		return "undecided"
	}
}

// place is where a half message lies at present.
type place struct{ queueOffset, physical int64 }

// Transactions serves END_TRANSACTION at any time and checks while Run runs. Safe for concurrent use.
type Transactions struct {
	cfg      Config
	deps     Deps
	reserved atomic.Int64 // nanoseconds
	live     atomic.Pointer[Reloadable]
	changed  lifecycle.Signal // live has changed, and Run does not know yet

	mu sync.Mutex
	// halfNext is the first half offset that may be undecided: all below are decided or have a later place.
	halfNext int64
	// opNext is the next op record to read; resolved has the offsets at or above halfNext that need no check any more.
	opNext   int64
	resolved map[int64]decision
	// moved maps the first offset of a half message that was appended again to its present place; firstOf is its inverse.
	moved   map[int64]place
	firstOf map[int64]int64
	// opsRead are the op records at or above the stored op offset, with the highest half offset each names.
	opsRead []opRead
	// questions are the checks of the round under way; Run's goroutine alone uses them.
	questions     []question
	questionBytes int
	// checkDelta corrects the check count stored at a half offset: minus checks that could not be sent, plus checks of a record that
	// cannot be appended again. Run's goroutine alone uses it.
	checkDelta map[int64]int
	loadedAt   time.Time
	// inherited is the end of the CommitLog at Load. A half message before it may be committed without an op record.
	inherited int64
	// wanted is the half offset below which retention, here or at a replica, has last asked for open transactions.
	wanted int64
	// busy has the first offsets about which a decision is being carried out.
	busy map[int64]decision
	// rejoined is keyed by first offset.
	rejoined map[int64]rejoined

	ops         chan int64
	loaded      atomic.Pointer[chan struct{}] // closed once Load has read the log
	quarantined atomic.Int64
	standing    atomic.Pointer[standing]         // nil while this broker does not stand in for its master
	waiting     atomic.Pointer[map[string]int64] // undecided messages by topic, as the last round counted them
	metrics     metrics
}

// opRead is an op record and the highest half offset it names.
type opRead struct{ offset, highest int64 }

// opsWaitingMax bounds the decisions whose op record is not written yet; further ones wait.
const opsWaitingMax = 8192

// New starts nothing. Decisions wait until Load has read what the log knows.
func New(cfg Config, deps Deps) *Transactions {
	deps.Parked.Register(topic.Half, restart)
	t := &Transactions{cfg: cfg, deps: deps, ops: make(chan int64, opsWaitingMax), changed: lifecycle.NewSignal()}
	t.Reset()
	t.Reload(cfg.Reloadable)
	t.Retain(cfg.Reserved)
	return t
}

// Reset forgets what Load has read and what was decided since: this broker is master no more, and whoever is goes on from
// the log. Decisions wait for the next Load. Run must not be running.
func (t *Transactions) Reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.loaded.Load() == nil || !t.loadedAt.IsZero() { // after a failed Load, decisions still wait on the old channel
		again := make(chan struct{})
		t.loaded.Store(&again)
	}
	t.loadedAt, t.checkDelta, t.questionBytes = time.Time{}, map[int64]int{}, 0
	t.halfNext, t.opNext, t.opsRead, t.questions = 0, 0, nil, nil
	t.resolved, t.moved, t.firstOf, t.busy = map[int64]decision{}, map[int64]place{}, map[int64]int64{}, map[int64]decision{}
	t.rejoined, t.wanted = map[int64]rejoined{}, 0
	for len(t.ops) > 0 {
		<-t.ops // of decisions that the log does not show: the next master asks about them
	}
}

// Retain says from which age on the log does not keep messages.
func (t *Transactions) Retain(d time.Duration) { t.reserved.Store(int64(d)) }

// Reload puts settings in force. The next round comes within their CheckInterval.
func (t *Transactions) Reload(r Reloadable) {
	if now := t.live.Load(); now != nil && *now == r {
		return // a change of other keys does not put a round off
	}
	t.live.Store(&r)
	t.changed.Raise()
}

// Run writes op records and checks undecided messages until ctx ends. Load comes first.
func (t *Transactions) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	wg.Go(func() { t.writeOps(ctx) })
	defer wg.Wait()
	tick := time.NewTicker(t.live.Load().CheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			wg.Wait()
			if c := t.deps.Confirmed; c != nil && c.Load() < t.deps.Durability.Appended().Load() {
				return nil // the term is over and confirms no more; the next master reads the op records that survive
			}
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastFlushTimeout)
			defer cancel()
			return t.save(last)
		case <-t.changed:
			tick.Reset(t.live.Load().CheckInterval)
		case <-tick.C:
			t.expireRejoined()
			t.round(ctx)
		}
	}
}

// lastFlushTimeout bounds the wait for the log's flush at the stop.
const lastFlushTimeout = 5 * time.Second

// Quarantined counts half messages that could not be read and are not checked.
func (t *Transactions) Quarantined() int64 { return t.quarantined.Load() }

// claim reserves a half message for one decision. prior is what was decided before, undecided if the caller now holds it.
// The place is where the message lies now.
func (t *Transactions) claim(first int64, at place, want decision) (prior decision, now place, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.overrideRollback(first, want) {
		return undecided, at, nil
	}
	if d, ok := t.busy[first]; ok {
		return d, at, nil
	}
	if to, ok := t.moved[first]; ok {
		if d, done := t.resolved[to.queueOffset]; done {
			return d, to, nil
		}
		at = to
	} else if d, done := t.resolved[at.queueOffset]; done {
		return d, at, nil
	} else if at.queueOffset < t.halfNext {
		return undecided, at, errLongDecided
	}
	t.busy[first] = want
	return undecided, at, nil
}

var errLongDecided = errors.New("transaction: already ended")

// settle ends a claim: with d the message is decided, with undecided it is as before. It returns the places that an op
// record must name: the claimed one, and the one to which a check moved the message meanwhile.
func (t *Transactions) settle(first int64, at place, d decision) (decided []int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.busy, first)
	if d == undecided {
		return nil
	}
	if at.queueOffset >= t.halfNext {
		t.resolved[at.queueOffset] = d
	}
	decided = []int64{at.queueOffset}
	if to, ok := t.moved[first]; ok && to != at {
		t.resolved[to.queueOffset] = d
		decided = append(decided, to.queueOffset)
	}
	return decided
}

// writeOps writes op records for decisions, as many in one as have come while the last was written. RocketMQ waits up to
// transactionOpBatchInterval for more; a crash in that time made a committed message be asked about, and committed, again.
func (t *Transactions) writeOps(ctx context.Context) {
	for {
		select {
		case offset := <-t.ops:
			t.writeOp(ctx, t.collect(offset))
		case <-ctx.Done():
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastFlushTimeout)
			defer cancel()
			for len(t.ops) > 0 {
				t.writeOp(last, t.collect(<-t.ops))
			}
			return
		}
	}
}

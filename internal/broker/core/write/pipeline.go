// Package write is the one path by which a message enters the log and becomes acknowledged. Every writer of the broker,
// internal ones included, goes through a Pipeline.
package write

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker/core/tombstone"
	"github.com/quorate/quorate/internal/ha"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/replication"
	"github.com/quorate/quorate/internal/store"
)

// Stage names where a write was refused.
type Stage string

// Stages in order.
const (
	Admission Stage = "admission"
	Authority Stage = "authority"
	Append    Stage = "append"
	Flush     Stage = "flush"
	Replicate Stage = "replicate"
)

// Error is a refused or unproved write.
type Error struct {
	Stage Stage
	Err   error
}

// Error names stage and cause.
func (e *Error) Error() string { return string(e.Stage) + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// ErrUnproved is the cause when the write ended without an error and without an acknowledgement that covers it: a success
// nobody decided is never answered (D5).
var ErrUnproved = errors.New("write: record was not acknowledged")

// ErrNoReplica ends a write that should have waited for replicas when there was none to wait for (Config.NoReplica).
var ErrNoReplica = errors.New("write: no replica is available")

// Result is how a write ended. Appended is set from the append on, also with an error; Outcome.Proved then says what holds.
type Result struct {
	Appended store.Appended
	Outcome  replication.Outcome
	Err      *Error // nil: acknowledged
	Copies   int    // how many copies were asked for; 0 and 1: the master's alone

	term *replication.Term // under whose lease it is acknowledged; nil: for ever
	pass replication.Pass
}

// Claim is what an answer that tells of an acknowledgement is given with: under a lease it holds for a while only.
func (r *Result) Claim() remoting.Claim {
	if r.term == nil || r.Err != nil {
		return remoting.Claim{}
	}
	return remoting.Claim{Holder: r.term, Checked: r.Outcome.Checked, Pass: r.pass.Number()}
}

// Stored reports whether the record is in the log, acknowledged or not.
func (r *Result) Stored() bool { return r.Appended.End > 0 }

// Request is one write: one message, or a batch of one (topic, queue).
type Request struct {
	Message  *message.Message
	Batch    []message.Message
	Received time.Time // deadlines count from here; zero: now
	NoWait   bool      // waitStoreMsgOK=false
	Staged   bool      // the caller calls Kick once it has no more to submit at hand; not for batches
	Guard    Guard     // optional
	Run      *Run      // optional: a closed Run to open; only with Staged, and without NoWait and Guard

	// Destination is the topic for which Message waits in a system topic. The write is refused like one to that topic if it is
	// deleted, so the record cannot follow the deletion in the CommitLog and pass for a message of a later topic of that name.
	Destination string

	// Background marks a NoWait write whose result no client sees. It waits for no replica, even under early election, so its
	// writer must not publish progress that depends on it before the CommitLog is confirmed.
	Background bool
	// Own says that the Guard finds a record which was appended after the client's request arrived. Its acknowledgement is
	// the proof of leadership.
	Own bool
}

// Done is told how a write ended, exactly once. It must not block, and r is its own only until it returns. g is nil when
// the write was decided in the goroutine of Submit.
type Done interface {
	Written(r *Result, g *replication.Group)
}

// Log appends to the store.
type Log interface {
	Append(m *message.Message, allowed func() error) (store.Appended, error)
	AppendBatch(ms []message.Message, allowed func() error) (store.Appended, error)
	Stage(m *message.Message, allowed func() error) (store.Appended, error)
	Kick(inline bool)
	WriteOut()
	WriteFailed() error
}

// Masterships tells under which term this broker may write now, or why it may not.
type Masterships interface {
	Current() (*replication.Term, error)
}

// Config has the deadlines of a write.
type Config struct {
	SyncFlushTimeout time.Duration `conf:"syncFlushTimeout,ms" bounds:"1..2147483647"` // default 5 s
	// NoReplica reports that no replica is within reach. Where it is given a write that needs one ends with ErrNoReplica once
	// the master has it, as in RocketMQ 4, instead of waiting in vain; nil waits.
	NoReplica func() bool
	// StillLeads blocks for a bounded time until it is proved that no successor existed when it was called, and reports whether it
	// was. It is nil outside Controller mode.
	StillLeads func(ctx context.Context) bool
	// RestoreTopic precedes the write of a rewritten message, whose topic a failover may have lost. It may block unless the topic
	// is internal, and is nil outside Controller mode.
	RestoreTopic func(topic string, queueID int32)
}

// Reloadable are the deadlines that may change while the broker runs.
type Reloadable struct {
	// ReplicaTimeout is 2.7 s by default, not RocketMQ's 3 s: its clients give up after 3 s, and would never see the status
	// of a send that waited so long.
	ReplicaTimeout time.Duration `conf:"slaveTimeout,ms" bounds:"1..2147483647"`
}

// DefaultReloadable has RocketMQ's defaults, but for the one that is explained above.
func DefaultReloadable() Reloadable { return Reloadable{ReplicaTimeout: 2700 * time.Millisecond} }

// DefaultConfig returns RocketMQ's defaults.
func DefaultConfig() Config {
	return Config{SyncFlushTimeout: 5 * time.Second}
}

// Pipeline turns checked messages into acknowledged ones. Safe for concurrent use.
type Pipeline struct {
	cfg  Config
	log  Log
	role Masterships
	ops  sync.Pool

	topics     Topics // nil: every topic and queue accepts writes
	tombstones *tombstone.Set

	replicas atomic.Int64 // Reloadable.ReplicaTimeout
	refused  [refusals]atomic.Int64
	proofs   proofs
}

// New returns a pipeline that appends to log under the terms of role.
func New(cfg Config, log Log, role Masterships) *Pipeline {
	if cfg.SyncFlushTimeout <= 0 {
		cfg.SyncFlushTimeout = DefaultConfig().SyncFlushTimeout
	}
	p := &Pipeline{cfg: cfg, log: log, role: role}
	p.Reload(DefaultReloadable())
	p.ops.New = func() any {
		o := &op{pipeline: p}
		o.allowed = o.valid // bound once: a method value made per write would be an allocation
		return o
	}
	return p
}

// Reload replaces what may change at run time; it holds from the next write on.
func (p *Pipeline) Reload(r Reloadable) { p.replicas.Store(int64(r.ReplicaTimeout)) }

// op is one write on its way, pooled.
type op struct {
	pipeline *Pipeline
	term     *replication.Term
	pass     replication.Pass
	topic    string           // of the record being appended
	copied   *message.Message // that record, if it is made from a stored one
	refused  bool             // the append was refused by valid, not by the store
	alone    bool             // it needs replicas, and there is none
	end      int64            // of the last record that the acknowledgement must cover
	allowed  func() error
	done     Done
	result   Result
}

// valid is called by the store under its append lock, before a byte is taken.
func (o *op) valid() error {
	err := o.term.MayAppend(o.pass)
	if o.refused = err != nil; o.refused {
		return err
	}
	if o.copied != nil {
		if err := o.pipeline.tombstones.CheckRewrite(o.topic, o.copied.Properties); err != nil {
			return err
		}
	}
	return o.pipeline.tombstones.CheckAppend(o.topic)
}

// appendStage is the stage of a failed append.
func (o *op) appendStage() Stage {
	if o.refused {
		return Authority
	}
	return Append
}

// Submit appends in the caller's goroutine and calls done exactly once when the write is decided, here or later. Messages
// of r are copied by the append. It does not allocate in the steady state.
func (p *Pipeline) Submit(r Request, done Done) { p.submit(r, done) }

// submit also returns where the append landed, for a caller that may stop waiting.
func (p *Pipeline) submit(r Request, done Done) store.Appended {
	o := p.ops.Get().(*op)
	o.done, o.topic, o.copied = done, p.route(&r), nil
	if r.Message != nil && r.Message.Rewrite {
		o.copied = r.Message
	}
	term, need, stage, err := p.admit(o, &r)
	if err != nil {
		o.finish(stage, err, nil)
		return store.Appended{}
	}
	var found bool
	o.result.Appended, found, err = p.place(&r, o.allowed)
	if err != nil {
		o.result.Appended = store.Appended{}
		o.finish(o.appendStage(), err, nil)
		return store.Appended{}
	}
	appended := o.result.Appended // o may be done and reused when the term has it
	received := r.Received
	if received.IsZero() {
		received = time.Now()
	}
	w := replication.Wait{
		Pass: o.pass, End: o.result.Appended.End, Need: need,
		Deadline: received.Add(p.cfg.SyncFlushTimeout), Replicas: received.Add(time.Duration(p.replicas.Load())),
	}
	if !r.NoWait {
		w.Flush = term.SyncFlush()
		if o.alone = need.Copies > 1 && p.cfg.NoReplica != nil && p.cfg.NoReplica(); o.alone {
			w.Need = ha.Need{}
		}
	}
	o.result.Copies, o.end = w.Need.Copies, w.End
	if r.Run != nil {
		r.Run.open(o, w)
		return appended
	}
	if found {
		p.submitFound(foundWrite{o, w}, &r)
	} else {
		term.Submit(w, o)
	}
	// A background batch is written out as a whole. Otherwise each of its records would start an fsync.
	if r.NoWait && term.SyncFlush() && (!r.Staged || !r.Background) {
		p.log.WriteOut() // the writer may be inside a sync that hangs; this one does not wait for it, as in RocketMQ
	}
	return appended
}

// admit asks everything that can refuse a write before the append. One that waits for nothing (waitStoreMsgOK=false) does
// not ask for replicas either, as in RocketMQ, except under early election.
func (p *Pipeline) admit(o *op, r *Request) (*replication.Term, ha.Need, Stage, error) {
	if err := p.log.WriteFailed(); err != nil {
		return nil, ha.Need{}, Admission, err
	}
	term, err := p.role.Current()
	if err != nil {
		return nil, ha.Need{}, Authority, err
	}
	o.term = term
	if o.pass, err = term.Admit(); err != nil {
		if errors.Is(err, replication.ErrWaitsFull) {
			return nil, ha.Need{}, Admission, err
		}
		return nil, ha.Need{}, Authority, err
	}
	var need ha.Need
	switch {
	case !r.NoWait:
		need, err = term.Need()
	case !r.Background:
		need, err = term.NeedNoWait()
	}
	if err != nil {
		return nil, need, Admission, err
	}
	return term, need, "", nil
}

// Decided receives the outcome of the wait.
func (o *op) Decided(outcome replication.Outcome, g *replication.Group) {
	o.result.Outcome = outcome
	if o.term.Leased() {
		o.result.term, o.result.pass = o.term, o.pass
	}
	receipt, err := outcome.Receipt(o.result.Appended.Begin, o.end)
	switch {
	case err == nil && receipt.Status() == ha.PutOK && o.alone:
		o.finish(Replicate, ErrNoReplica, g)
	case err == nil && receipt.Status() == ha.PutOK:
		o.finish("", nil, g)
	case outcome.Err == nil:
		o.finish(Flush, errors.Join(ErrUnproved, err), g)
	case errors.Is(outcome.Err, replication.ErrFlushTimeout):
		o.finish(Flush, outcome.Err, g)
	case errors.Is(outcome.Err, replication.ErrReplicaTimeout):
		o.finish(Replicate, outcome.Err, g)
	case errors.Is(outcome.Err, replication.ErrFenced):
		o.finish(Authority, outcome.Err, g)
	default:
		o.finish(Flush, outcome.Err, g)
	}
}

func (o *op) finish(stage Stage, err error, g *replication.Group) {
	if err != nil {
		o.result.Err = &Error{Stage: stage, Err: err}
		if !o.result.Stored() {
			o.pipeline.refused[o.result.Err.refusal()].Add(1)
		}
	}
	o.done.Written(&o.result, g)
	p := o.pipeline
	*o = op{pipeline: p, allowed: o.allowed}
	p.ops.Put(o)
}

// Kick has staged writes written out, by the caller itself where nothing has to be flushed: their answers may come before
// it returns.
func (p *Pipeline) Kick() { p.log.Kick(true) }

// Write is Submit for callers that may block. When ctx ends first, the write itself goes on: the result then says where
// the record is, and an error instead of what became of it. A Staged write returns after its append, as with Stage.
func (p *Pipeline) Write(ctx context.Context, r Request) Result {
	if r.Staged {
		return p.Stage(r)
	}
	done := make(written, 1)
	appended := p.submit(r, done)
	select {
	case result := <-done:
		return result
	case <-ctx.Done():
		return Result{Appended: appended, Err: &Error{Stage: Flush, Err: context.Cause(ctx)}}
	}
}

// Stage appends a Background record without writing it out. The result has either its position or its refusal.
func (p *Pipeline) Stage(r Request) Result {
	var refused refusalOnly
	r.NoWait, r.Background, r.Staged = true, true, true
	at := p.submit(r, &refused)
	return Result{Appended: at, Err: refused.err}
}

// refusalOnly ignores what becomes of a stored record. Only a refusal is always reported before Submit returns.
type refusalOnly struct{ err *Error }

func (o *refusalOnly) Written(r *Result, _ *replication.Group) {
	if !r.Stored() {
		o.err = r.Err
	}
}

type written chan Result

func (w written) Written(r *Result, _ *replication.Group) { w <- *r }

// Writable says whether a write would be admitted now, with the reason if not.
func (p *Pipeline) Writable() *Error {
	o := p.ops.Get().(*op)
	_, _, stage, err := p.admit(o, &Request{})
	*o = op{pipeline: p, allowed: o.allowed}
	p.ops.Put(o)
	if err != nil {
		return &Error{Stage: stage, Err: err}
	}
	return nil
}

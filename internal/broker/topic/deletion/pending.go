package deletion

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/tombstone"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/store"
)

const (
	// applyMax bounds the wait for a confirmed deletion, which removes a directory for each queue.
	applyMax = 30 * time.Second
	// settleMax is below the 3 s after which RocketMQ's clients give up.
	settleMax = 2 * time.Second
	// reopenPause is the time between two reads of a record that waits for its repair.
	reopenPause = 250 * time.Millisecond
)

var errLost = errors.New("its record was removed from the CommitLog")

// pending is a record that is not applied yet. Its topics accept no writes: one after the record would continue a queue that
// is about to be deleted.
type pending struct {
	log        *Log
	closes     []string
	group      string
	purges     string // the topic whose waiting messages it drops; only those are held back
	unread     bool   // it stands for all records from begin on, which wait for a repair
	since      time.Time
	begin, end int64 // guarded by log.mu; until the append, a lower bound and 0
	done       chan struct{}
	err        error // set before done is closed
}

func (*pending) Find() (at store.Appended, found bool, err error) { return at, false, nil }

func (p *pending) Appended(at store.Appended) {
	if at.End == 0 {
		return
	}
	p.log.mu.Lock()
	p.begin, p.end = at.Begin, at.End
	p.log.mu.Unlock()
	p.log.release()
}

func (l *Log) add(closes []string, r *Record, begin, end int64) *pending {
	p := &pending{log: l, closes: closes, group: r.group(), purges: r.drops(), since: time.Now(), begin: begin, end: end, done: make(chan struct{})}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending = append(l.pending, p)
	l.publish()
	return p
}

// publish requires mu.
func (l *Log) publish() {
	closed, purging := map[string]bool{}, map[string]<-chan struct{}{}
	for _, p := range l.pending {
		if p.purges != "" {
			purging[p.purges] = p.done
		}
		for _, name := range p.closes {
			closed[name] = true
		}
	}
	l.deps.Tombstones.SetPending(closed)
	l.deps.Tombstones.SetPurging(purging)
	l.deps.Tombstones.SetUnknown(slices.ContainsFunc(l.pending, isUnread))
}

// remove ends the matching records with an outcome.
func (l *Log) remove(outcome error, match func(*pending) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var ended []*pending
	l.pending = slices.DeleteFunc(l.pending, func(p *pending) bool {
		matches := match(p)
		if matches {
			ended = append(ended, p)
		}
		return matches
	})
	if len(ended) > 0 {
		l.publish()
	}
	for _, p := range ended {
		p.err = outcome
		close(p.done)
	}
}

// release ends the records that are applied, and those that a forced retention has deleted.
func (l *Log) release() {
	applied, begin := l.applied.Load(), l.deps.Store.Begin()
	l.remove(nil, func(p *pending) bool { return p.end > 0 && p.end <= applied })
	l.remove(errLost, func(p *pending) bool { return p.end > 0 && p.end <= begin })
}

// Prepare closes the topics of the unapplied records. It precedes the first write of a master or acting master.
func (l *Log) Prepare() error {
	return l.inTurn(func() error {
		found, err := l.unapplied()
		if err != nil {
			return err
		}
		for _, s := range found {
			closes := s.Topics
			for _, c := range s.Created {
				if l.deps.Tombstones.Check(c.Name) != nil { // its messages must not be dropped meanwhile
					closes = append(closes, c.Name)
				}
			}
			l.add(closes, &s.Record, s.begin, s.end)
		}
		l.remove(nil, isUnread)
		return nil
	})
}

// CloseAll replaces a Prepare that has met a damaged record at a master that must run to get it repaired. No topic accepts writes or
// changes until Lead has prepared.
func (l *Log) CloseAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending = append(l.pending, &pending{log: l, unread: true, since: time.Now(), begin: l.applied.Load(), done: make(chan struct{})})
	l.publish()
}

func isUnread(p *pending) bool { return p.unread }

// reopen ends CloseAll once the records can be read. It polls, because the restarts of a failing task are too far apart for held sends.
func (l *Log) reopen(ctx context.Context) error {
	l.mu.Lock()
	closed := slices.ContainsFunc(l.pending, isUnread)
	l.mu.Unlock()
	if !closed {
		return nil
	}
	for {
		if err := l.Prepare(); !errors.Is(err, logread.ErrAwaitsRepair) {
			return err
		}
		if !lifecycle.Sleep(ctx, reopenPause) {
			return context.Cause(ctx)
		}
	}
}

// Delete appends a deletion and waits until it is applied. The error says whether it may still take effect.
func (l *Log) Delete(ctx context.Context, r Record) error {
	if err := r.check(); err != nil {
		return protocol.Errorf(protocol.InvalidParameter, "deletion refused: %v", err)
	}
	if err := l.deps.Writer.Writable(); err != nil {
		return refused(err)
	}
	p, result, err := l.append(ctx, r, write.Request{})
	if err != nil {
		return refused(err)
	}
	if result.Err != nil {
		return undecided(result.Err)
	}
	ctx, cancel := context.WithTimeout(ctx, applyMax)
	defer cancel()
	select {
	case <-p.done:
		if p.err != nil {
			return undecided(p.err)
		}
		return nil
	case <-ctx.Done():
		return undecided(errors.New("it is not applied yet (see the broker's log)"))
	}
}

func refused(cause error) error {
	return protocol.Errorf(protocol.ServiceNotAvailable, "deletion refused, nothing was changed: %v; retry at the master once it accepts messages", cause)
}

func undecided(cause error) error {
	return protocol.Errorf(protocol.SystemError, "deletion is in the CommitLog and may still take effect: %v; repeat it to make sure", cause)
}

// Recreate records that deleted topics are about to exist again (topic.Recreations). Their messages follow this record, so a
// successor that has one of them does not take the topic for deleted. A replica has no log of its own to keep in order.
func (l *Log) Recreate(topics []topic.Config) error {
	if l.deps.Replica() {
		return nil
	}
	err := tombstone.ErrPending // an interrupted deletion is completed only while the topic does not exist
	if !slices.ContainsFunc(topics, func(c topic.Config) bool { return errors.Is(l.deps.Tombstones.Check(c.Name), err) }) {
		_, _, err = l.append(context.Background(), Record{Created: topics}, write.Request{NoWait: true, Background: true})
	}
	if err != nil {
		return protocol.Errorf(protocol.ServiceNotAvailable, "cannot create the deleted topic %s again: %v; retry at the master", topics[0].Name, err)
	}
	return nil
}

// append returns an error if nothing was appended.
func (l *Log) append(ctx context.Context, r Record, request write.Request) (*pending, write.Result, error) {
	if l.saved.Load() < 0 { // without the file, a restart would take the record for applied
		if err := l.save(); err != nil {
			return nil, write.Result{}, err
		}
	}
	body, err := json.Marshal(r)
	if err != nil {
		return nil, write.Result{}, err
	}
	p := l.add(r.Topics, &r, l.deps.Store.Appended().Load(), 0)
	request.Guard, request.Message = p, &message.Message{
		Topic: Topic, Body: body, BornTimestamp: time.Now().UnixMilli(), BornHost: l.deps.Host, StoreHost: l.deps.Host,
		Rewrite: true, Relocation: true,
	}
	result := l.deps.Writer.Write(ctx, request)
	if !result.Stored() {
		l.remove(result.Err, func(other *pending) bool { return other == p })
		return nil, result, result.Err
	}
	return p, result, nil
}

// AwaitTopic waits for the pending deletions of a topic, which would undo a change made now.
func (l *Log) AwaitTopic(ctx context.Context, name string) error {
	return l.await(ctx, name, func(p *pending) bool { return slices.Contains(p.closes, name) })
}

// AwaitGroup is AwaitTopic for a consumer group.
func (l *Log) AwaitGroup(ctx context.Context, name string) error {
	return l.await(ctx, name, func(p *pending) bool { return p.group == name })
}

func (l *Log) await(ctx context.Context, name string, match func(*pending) bool) error {
	l.mu.Lock()
	waits := slices.DeleteFunc(slices.Clone(l.pending), func(p *pending) bool { return !match(p) && !p.unread })
	l.mu.Unlock()
	if len(waits) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, settleMax)
	defer cancel()
	for _, p := range waits {
		select {
		case <-p.done:
			if p.unread { // the records that it stood for are pending now
				return l.await(ctx, name, match)
			}
		case <-ctx.Done():
			return protocol.Errorf(protocol.ServiceNotAvailable, "a deletion of %s is in progress; retry once the replicas have confirmed it", name)
		}
	}
	return nil
}

// Overdue lists the topics and consumer groups whose deletion has been pending for longer than a request waits.
func (l *Log) Overdue() (overdue []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.pending {
		if time.Since(p.since) < settleMax {
			continue
		}
		overdue = append(append(overdue, p.closes...), p.group, p.purges)
	}
	overdue = slices.DeleteFunc(overdue, func(name string) bool { return name == "" })
	slices.Sort(overdue)
	return slices.Compact(overdue)
}

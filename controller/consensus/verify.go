package consensus

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// acknowledgements remember, of each peer and for the newest term only, when the last message was sent that it answered
// as a follower of this node.
type acknowledgements struct {
	mu   sync.Mutex
	term uint64
	sent map[raft.ServerID]time.Time
}

func (a *acknowledgements) record(id raft.ServerID, term uint64, sent time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case term < a.term:
		return
	case term > a.term || a.sent == nil:
		a.term, a.sent = term, map[raft.ServerID]time.Time{}
	}
	if sent.After(a.sent[id]) {
		a.sent[id] = sent
	}
}

// proves reports whether a majority of voters, self among them, has answered a message of term sent at since or later.
func (a *acknowledgements) proves(self raft.ServerID, voters []raft.ServerID, term uint64, since time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	count := 0
	for _, id := range voters {
		if id == self || a.term == term && !a.sent[id].Before(since) {
			count++
		}
	}
	return len(voters) > 0 && slices.Contains(voters, self) && count > len(voters)/2
}

// verification is one proof of leadership that callers share.
type verification struct {
	done chan struct{}
	term uint64
	err  error
	next *verification // for those who come while this one runs: it may have begun before they did
}

// Verify proves that this node led, under the term it returns, at some instant after the call began. Calls at the same
// time share one proof.
func (n *Node) Verify(ctx context.Context) (term uint64, err error) {
	n.mu.Lock()
	v := n.verify
	switch {
	case v == nil:
		v = &verification{done: make(chan struct{})}
		n.verify = v
		go n.verifyAll(v)
	case v.next == nil:
		v.next = &verification{done: make(chan struct{})}
		v = v.next
	default:
		v = v.next
	}
	n.mu.Unlock()
	select {
	case <-v.done:
		return v.term, v.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// verifyAll makes a proof, and those that were asked for meanwhile.
func (n *Node) verifyAll(v *verification) {
	for v != nil {
		v.term, v.err = n.prove()
		close(v.done)
		n.mu.Lock()
		v = v.next
		n.verify = v
		n.mu.Unlock()
	}
}

// proofAttempts is how often a proof is tried whose answers belonged to earlier messages.
const proofAttempts = 8

var errUnproved = errors.New("timeout waiting for a Raft quorum")

func (n *Node) prove() (uint64, error) {
	r, err := n.running()
	if err != nil {
		return 0, err
	}
	since, term := time.Now(), r.CurrentTerm()
	for range proofAttempts {
		if r.State() != raft.Leader {
			return 0, ErrNotLeader
		}
		if err := r.VerifyLeader().Error(); err != nil {
			return 0, leaderError(err)
		}
		configuration := r.GetConfiguration()
		if err := configuration.Error(); err != nil {
			return 0, leaderError(err)
		}
		var voters []raft.ServerID
		for _, s := range configuration.Configuration().Servers {
			if s.Suffrage == raft.Voter {
				voters = append(voters, s.ID)
			}
		}
		if n.trans.acks.proves(raft.ServerID(n.cfg.ID), voters, term, since) {
			return term, nil
		}
	}
	return 0, errors.Join(ErrNotLeader, errUnproved)
}

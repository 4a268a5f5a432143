package pull

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/store"
)

// Java's push consumer has one pull of 32 messages in flight per queue, so round trips bound how fast it catches up. It splits a response
// among its listeners, and therefore accepts more than it has asked for. It gets more only while it shows that no setting limits its rate.
const (
	defaultBatch = 32
	// A consumer's responses double in size after each pullsPerStep pulls that follow their predecessors without a pause, up to 512 messages.
	pullsPerStep, stepsMax = 4, 4
	// promptGap between a response and the next pull proves that pullInterval is shorter. Most gaps on a busy machine are longer.
	promptGap = 5 * time.Millisecond
	// proofLife is how long that proof holds, for all queues of the consumer, because pullInterval can change at run time.
	proofLife = 3 * time.Second
	// pauseGap is the wait of a consumer that has reached a threshold of its cache. A read that takes as long would delay other requests.
	pauseGap = 50 * time.Millisecond
)

// widths has the pace of each consumer on each queue in which it is behind. Safe for concurrent use.
type widths struct {
	pruned atomic.Pointer[time.Time] // written under mu, at least once per proofLife while any consumer is behind

	mu     sync.Mutex
	paces  map[reader]pace
	proofs map[member]time.Time // the last prompt pull
}

type member struct {
	conn  uint64
	group string
}

type reader struct {
	member
	topic string
	queue int32
}

type pace struct {
	responded  time.Time
	eagerPulls int
}

// next returns how many messages a pull gets that arrives at now, or 0 for as many as it asks for.
func (w *widths) next(r reader, now time.Time) int {
	if pruned := w.pruned.Load(); pruned == nil || now.Sub(*pruned) > 2*proofLife {
		return 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	p, behind := w.paces[r]
	if !behind {
		return 0
	}
	gap := now.Sub(p.responded)
	if gap < promptGap {
		w.proofs[r.member] = now
	}
	if gap >= pauseGap || now.Sub(w.proofs[r.member]) > proofLife {
		p.eagerPulls /= 2
	} else {
		p.eagerPulls = min(p.eagerPulls+1, pullsPerStep*stepsMax)
	}
	w.paces[r] = p
	if p.eagerPulls < pullsPerStep {
		return 0
	}
	return defaultBatch << (p.eagerPulls / pullsPerStep)
}

// responded notes a response to a consumer that is behind, or has just caught up.
func (w *widths) responded(r reader, received time.Time) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if pruned := w.pruned.Load(); pruned == nil || now.Sub(*pruned) > proofLife {
		w.pruned.Store(new(now))
		maps.DeleteFunc(w.paces, func(_ reader, p pace) bool { return now.Sub(p.responded) > proofLife })
		maps.DeleteFunc(w.proofs, func(_ member, at time.Time) bool { return now.Sub(at) > proofLife })
	}
	if w.paces == nil {
		w.paces, w.proofs = map[reader]pace{}, map[member]time.Time{}
	}
	p := w.paces[r]
	if p.responded = now; now.Sub(received) >= pauseGap {
		p.eagerPulls /= 2
	}
	w.paces[r] = p
}

// mayWiden reports whether the pull looks like that of a Java push consumer with the default pullBatchSize.
func (o *op) mayWiden() bool {
	return o.java && o.view.MaxMsgNums == defaultBatch && o.longPoll() && !o.lite && o.view.SysFlag&flagLite == 0
}

func (o *op) reader() reader {
	return reader{member{o.x.Conn.ID(), o.group.Name}, o.topic.Name, o.view.QueueID}
}

func (o *op) widen() {
	if o.mayWiden() {
		o.width = o.h.widths.next(o.reader(), o.x.Received)
	}
}

// noteBacklog runs before the response leaves, so that the gap to the next pull is never underestimated.
func (o *op) noteBacklog() {
	r := &o.result
	behind := r.Status == store.Found && r.NextBegin < r.MaxOffset
	if (behind || o.width > 0) && o.mayWiden() && o.h.deps.Clients.Pushes(o.view.ConsumerGroup, o.x.Conn.ID()) {
		o.h.widths.responded(o.reader(), o.x.Received)
	}
}

package commitlog

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/lifecycle"
)

// An fsync, and the replication that comes with it, costs about the same for one record as for several. At moderate rates nearly
// every record gets its own, so the writer waits GroupCommitWait for more. That only helps if producers send independently of
// their acknowledgements. Producers that all wait for them would be slowed to one send per wait, so the writer checks whether
// its waits pay off, and stops when they do not.
const (
	// A batch of this size shares its cost well enough without a wait. A producer's batch is one append, because it has one request and one response.
	gatherAppendsMax = 16
	gatherBytesMax   = 256 << 10
	// gatherCreditMax is how many useless waits in a row end a long series of useful ones.
	gatherCreditMax = 8
	// gatherRest times the wait passes from the end of a series to the next trial. Useless trials then take about 1% of the time.
	gatherRest = 125
)

// batchSize is an amount of appended data. A replica's raw appends count only as bytes.
type batchSize struct {
	appends uint64
	bytes   int64
}

func (b batchSize) large() bool { return b.appends >= gatherAppendsMax || b.bytes >= gatherBytesMax }

// gatherer decides whether the writer waits before a flush. Only noteAppend may be called by other goroutines.
type gatherer struct {
	origin   time.Time
	credit   int           // the writer waits while it is above 0
	restEnd  time.Duration // no trial starts before it
	appends  atomic.Uint64 // since the log was opened
	lateFrom atomic.Int64  // the middle of the current wait; 0 outside a wait
	late     atomic.Bool   // an append has come since then
}

func (g *gatherer) now() time.Duration { return time.Since(g.origin) }

// noteAppend is called for each append of records.
func (g *gatherer) noteAppend() {
	g.appends.Add(1)
	if from := g.lateFrom.Load(); from != 0 && int64(g.now()) >= from {
		g.late.Store(true)
	}
}

// noteOverlap starts a trial, because records were appended during a flush. A single synchronous producer never causes that.
func (g *gatherer) noteOverlap() {
	if g.credit == 0 && g.now() >= g.restEnd {
		g.credit = 1
	}
}

// gather waits if that is likely to enlarge the batch. A wait was useful if an append came in its second half: producers
// that are blocked on their acknowledgements have all sent by then.
func (g *gatherer) gather(ctx context.Context, wait time.Duration, unflushed func() batchSize) {
	if g.credit == 0 {
		return
	}
	g.late.Store(false)
	if !unflushed().large() {
		g.lateFrom.Store(int64(g.now() + wait/2))
		lifecycle.Sleep(ctx, wait)
		g.lateFrom.Store(0)
	}
	if g.late.Load() && !unflushed().large() {
		g.credit = min(g.credit+1, gatherCreditMax)
	} else if g.credit--; g.credit == 0 {
		g.restEnd = g.now() + gatherRest*wait
	}
}

package load

import (
	"cmp"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// tally counts the calls that end in time, as Run does.
type tally struct {
	stop time.Time

	mu     sync.Mutex
	result Result
	err    error
}

func newTally(d time.Duration) *tally {
	return &tally{result: Result{Duration: d, Latency: hdrhistogram.New(1000, int64(time.Minute), 3)}, stop: time.Now().Add(d)}
}

// add records a call and reports whether the run continues.
func (t *tally) add(began time.Time, acked int64, err error) bool {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err = cmp.Or(t.err, err); t.err != nil || now.After(t.stop) {
		return false
	}
	t.result.Acked += acked
	_ = t.result.Latency.RecordValue(int64(min(now.Sub(began), time.Minute))) // within the bounds
	return true
}

func (t *tally) run(workers int, work func(worker int)) (Result, error) {
	var group sync.WaitGroup
	for i := range workers {
		group.Go(func() { work(i) })
	}
	group.Wait()
	t.result.Rate = float64(t.result.Acked) / t.result.Duration.Seconds()
	return t.result, t.err
}

// Loop has each worker repeat a blocking call for d. A call returns how much it adds to Result.Acked.
func Loop(workers int, d time.Duration, call func(worker int) (int64, error)) (Result, error) {
	t := newTally(d)
	return t.run(workers, func(worker int) {
		for more := true; more; {
			began := time.Now()
			n, err := call(worker)
			more = t.add(began, n, err)
		}
	})
}

// Pipeline keeps shape.Window asynchronous calls in flight per connection for d.
func Pipeline(shape Shape, d time.Duration, start func(connection int, done func(error))) (Result, error) {
	t := newTally(d)
	return t.run(shape.Connections, func(connection int) {
		more := make(chan bool, shape.Window)
		for range shape.Window {
			more <- true
		}
		for open := shape.Window; open > 0; {
			if !<-more {
				open--
				continue
			}
			began := time.Now()
			start(connection, func(err error) { more <- t.add(began, 1, err) })
		}
	})
}

package tiered

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/bucket"
	"github.com/quorate/quorate/internal/lifecycle"
)

const (
	// CallTimeout bounds one request to the bucket. It lets an object of ObjectBytes pass at 140 KB/s.
	CallTimeout = time.Minute
	// attempts and retryPause let a command outlast a short fault.
	attempts   = 4
	retryPause = 500 * time.Millisecond
)

var errStalled = fmt.Errorf("the bucket did not respond within %s", CallTimeout)

// Timed bounds each request, and each silence within a listing, by CallTimeout.
type Timed struct{ Bucket bucket.Bucket }

func timed(ctx context.Context, name string, call func(ctx context.Context, watchdog *time.Timer) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(CallTimeout, func() { cancel(errStalled) })
	defer watchdog.Stop()
	err := call(ctx, watchdog)
	if err != nil && errors.Is(context.Cause(ctx), errStalled) {
		return fmt.Errorf("%s: %w", name, errStalled)
	}
	return err
}

// Put implements bucket.Bucket.
func (t Timed) Put(ctx context.Context, name string, content []byte) error {
	return timed(ctx, name, func(ctx context.Context, _ *time.Timer) error { return t.Bucket.Put(ctx, name, content) })
}

// Get implements bucket.Bucket.
func (t Timed) Get(ctx context.Context, name string, offset int64, into []byte) error {
	return timed(ctx, name, func(ctx context.Context, _ *time.Timer) error { return t.Bucket.Get(ctx, name, offset, into) })
}

// Delete implements bucket.Bucket.
func (t Timed) Delete(ctx context.Context, name string) error {
	return timed(ctx, name, func(ctx context.Context, _ *time.Timer) error { return t.Bucket.Delete(ctx, name) })
}

// List implements bucket.Bucket.
func (t Timed) List(ctx context.Context, dir string, visit func(bucket.Object) error) error {
	return timed(ctx, dir, func(ctx context.Context, watchdog *time.Timer) error {
		return t.Bucket.List(ctx, dir, func(o bucket.Object) error {
			watchdog.Stop()
			defer watchdog.Reset(CallTimeout)
			return visit(o)
		})
	})
}

// patient repeats failed reads, so that a restore of many hours does not end with one of them.
type patient struct{ Timed }

func (p patient) Get(ctx context.Context, name string, offset int64, into []byte) error {
	for attempt := 1; ; attempt++ {
		err := p.Timed.Get(ctx, name, offset, into)
		if err == nil || errors.Is(err, bucket.ErrNotFound) || attempt == attempts || !lifecycle.Sleep(ctx, retryPause<<attempt) {
			return err
		}
	}
}

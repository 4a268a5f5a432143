package parked

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/broker/core/limit"
	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/write"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/store"
)

// ErrNoDestination is an error of a stored record that no retry resolves.
var ErrNoDestination = errors.New("record has no valid REAL_TOPIC and REAL_QID")

// Permanent reports whether the record itself causes err. Every other error, an I/O error included, must be retried.
func Permanent(err error) bool {
	return errors.Is(err, logread.ErrDamaged) || errors.Is(err, ErrNoDestination) ||
		errors.Is(err, store.ErrMessageIllegal) || errors.Is(err, store.ErrPropertiesTooLong)
}

// Rewrite writes a message made from a stored record. The limits for senders do not apply, but a record too large for a frame is
// refused: it would block every consumer of its queue.
func Rewrite(ctx context.Context, w Writer, r write.Request) write.Result {
	r.Message.Rewrite = true
	size, err := message.RecordSize(r.Message)
	if err == nil && size > limit.RecordBytes {
		err = fmt.Errorf("record of %d bytes does not fit into a 16 MiB frame", size)
	}
	if err != nil {
		return write.Result{Err: &write.Error{Stage: write.Admission, Err: fmt.Errorf("%w: %w", store.ErrMessageIllegal, err)}}
	}
	return w.Write(ctx, r)
}

// Append is Rewrite for a background task, which does not wait for a flush: it persists its progress only after the CommitLog.
func Append(ctx context.Context, w Writer, m *message.Message) (store.Appended, error) {
	return appended(Rewrite(ctx, w, write.Request{Message: m, NoWait: true, Background: true}))
}

// Stage is Append for a record of a batch. The caller has the batch written out.
func Stage(ctx context.Context, w Writer, m *message.Message) (store.Appended, error) {
	return appended(Rewrite(ctx, w, write.Request{Message: m, NoWait: true, Background: true, Staged: true}))
}

func appended(r write.Result) (store.Appended, error) {
	if r.Err != nil && !r.Stored() {
		return store.Appended{}, r.Err
	}
	return r.Appended, nil
}

package parked

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/broker/internal/limit"
	"github.com/quorate/quorate/broker/write"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// Errors of stored records that no retry resolves.
var (
	ErrDamaged       = errors.New("record is damaged")
	ErrNoDestination = errors.New("record has no valid REAL_TOPIC and REAL_QID")
)

// Permanent reports whether the record itself causes err. Every other error, an I/O error included, must be retried.
func Permanent(err error) bool {
	return errors.Is(err, ErrDamaged) || errors.Is(err, ErrNoDestination) ||
		errors.Is(err, store.ErrMessageIllegal) || errors.Is(err, store.ErrPropertiesTooLong)
}

// Source is the position of a record in a system queue. It is the same on all replicas.
type Source struct {
	Topic   string `json:"topic"`
	QueueID int32  `json:"queueId"`
	Offset  int64  `json:"offset"`
}

// String is the ID that operators see.
func (s Source) String() string { return fmt.Sprintf("%s:%d:%d", s.Topic, s.QueueID, s.Offset) }

// Read returns the record of e, the queue entry at from. It verifies the checksum, because a rewrite would give a damaged body
// a valid one. The error matches store.ErrRecordExpired or ErrDamaged, or else is an I/O error.
func Read(log Log, from Source, e store.QueueEntry) (r message.Record, release func(), err error) {
	if e.Filler() {
		return r, nil, store.ErrRecordExpired
	}
	view, err := log.RecordAt(e.PhysicalOffset)
	if errors.Is(err, store.ErrRecordNotFound) && !errors.Is(err, store.ErrRecordExpired) || errors.Is(err, store.ErrCorrupt) {
		return r, nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err != nil {
		return r, nil, err
	}
	r, err = message.DecodeRecord(view.Bytes, true)
	if err == nil && (string(r.Topic) != from.Topic || r.QueueID != from.QueueID || r.QueueOffset != from.Offset) {
		err = errors.New("its ConsumeQueue entry points to another record")
	}
	if err != nil {
		view.Release()
		return message.Record{}, nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return r, view.Release, nil
}

// ReadAt is Read for a caller that does not have the queue entry.
func ReadAt(log Log, from Source) (r message.Record, release func(), err error) {
	var e [1]store.QueueEntry
	n, err := log.QueueEntries(from.Topic, from.QueueID, from.Offset, e[:])
	if low, _ := log.QueueBounds(from.Topic, from.QueueID); from.Offset < low {
		return r, nil, store.ErrRecordExpired
	}
	if err != nil {
		return r, nil, err
	}
	if n == 0 {
		return r, nil, fmt.Errorf("%s is not readable yet", from)
	}
	return Read(log, from, e[0])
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
	r := Rewrite(ctx, w, write.Request{Message: m, NoWait: true, Background: true})
	if r.Err != nil && !r.Stored() {
		return store.Appended{}, r.Err
	}
	return r.Appended, nil
}

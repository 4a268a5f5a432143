package transaction

import (
	"errors"
	"math"
	"time"

	"github.com/quorate/quorate/broker/internal/state/logread"
	"github.com/quorate/quorate/broker/topic"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// age is the time since the broker first stored a half message. The born time is never used: it is the producer's clock. If
// the first record is deleted or damaged, the age exceeds every limit.
func (t *Transactions) age(r *message.Record, now time.Time) (time.Duration, error) {
	stored := r.StoreTimestamp
	if first := firstOffset(r); first < r.QueueOffset {
		original, release, err := logread.ReadAt(t.deps.Log, halfAt(first))
		switch {
		case err == nil:
			stored = original.StoreTimestamp
			release()
		case errors.Is(err, store.ErrRecordExpired), errors.Is(err, logread.ErrDamaged):
			return ageExpired, nil
		default:
			return 0, err
		}
	}
	return now.Sub(time.UnixMilli(stored)), nil
}

const ageExpired = time.Duration(math.MaxInt64)

func halfAt(offset int64) logread.Source { return logread.Source{Topic: topic.Half, Offset: offset} }

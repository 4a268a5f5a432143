package broker

import (
	"errors"

	"github.com/quorate/quorate/broker/delay"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/consumequeue"
)

// followedLog is the store as one that follows a master's log, and cuts what that does not have. After an unclean election that may be
// what consumers have read, or what was delivered when it was due: progress is lowered first, on disk, too, or what comes in its place
// would be passed over.
type followedLog struct {
	*store.Store
	broker *Broker
}

func (l followedLog) TruncateTo(at int64) error { return l.broker.timers.Truncate(at, l.truncate) }

func (l followedLog) truncate(at int64) error {
	ends, err := l.QueueEndsAt(at)
	if err != nil {
		return err
	}
	if err := l.broker.lowerProgress(ends); err != nil {
		return err
	}
	if window := l.broker.dedup; window != nil {
		return window.Truncate(at, l.truncateStore)
	}
	return l.truncateStore(at)
}

// lowerProgress takes whatever is beyond the ends of queues back to them.
func (b *Broker) lowerProgress(ends map[consumequeue.Key]int64) (err error) {
	for queue, end := range ends {
		b.offsets.Cut(queue.Topic, queue.ID, end)
		err = errors.Join(err, b.popping.Cut(queue.Topic, queue.ID, end))
		if queue.Topic == delay.Topic {
			err = errors.Join(err, b.delays.Cut(queue.ID, end))
		}
	}
	return errors.Join(err, b.offsets.Persist())
}

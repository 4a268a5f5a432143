package pop

import "context"

// InflightBefore counts the messages that a consumer has received and not acknowledged, and that would not be delivered again without
// the CommitLog below an offset.
func (e *Engine) InflightBefore(ctx context.Context, end int64) (n int64, err error) {
	s := e.current.Load()
	if s == nil {
		if s, _, err = replay(ctx, e.shared); err != nil {
			return 0, err
		}
	}
	open := map[queueKey][]int64{}
	s.mu.Lock()
	for key, q := range s.queues {
		if e.Archive.Has(key.Topic, end) {
			n += q.listedBefore(end)
			continue
		}
		for _, c := range q.checkpoints {
			open[key] = append(open[key], c.offsets()...)
		}
		for _, d := range q.ordered {
			open[key] = append(open[key], d.Offset)
		}
	}
	s.mu.Unlock()
	for key, offsets := range open {
		low, _ := e.Store.QueueBounds(key.Topic, key.ID)
		low = max(low, e.Archive.HiddenEnd(key.Topic, key.ID))
		kept, err := e.Store.QueueFrom(key.Topic, key.ID, end)
		if err != nil {
			return n, err
		}
		for _, offset := range offsets {
			if low <= offset && offset < kept {
				n++
			}
		}
	}
	return n, nil
}

// listedBefore counts the messages in flight whose record is below a CommitLog offset.
func (q *queue) listedBefore(end int64) (n int64) {
	for _, c := range q.checkpoints {
		if c.storedAt < end {
			n += int64(len(c.offsets()))
		}
	}
	if q.cursorAt < end {
		n += int64(len(q.ordered))
	}
	return n
}

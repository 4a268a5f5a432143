package unread

import (
	"errors"

	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/store"
)

// firstVisible returns the offset of the first message in first..end that is not hidden, or end, for a queue with messages of several topics.
func (s *search) firstVisible(name string, id int32, first, end int64) (int64, error) {
	visible := end
	_, err := logread.Range{Topic: name, QueueID: id, From: first, End: end}.Entries(s.Store, func(at logread.Source, e store.QueueEntry) (more bool, err error) {
		r, release, err := logread.Read(s.Store, at, e)
		switch {
		case errors.Is(err, store.ErrRecordExpired), errors.Is(err, logread.ErrLost):
			return true, nil
		case err == nil:
			defer release()
			if s.Archive.Hides(&r) {
				return s.exact, nil
			}
		case !errors.Is(err, logread.ErrDamaged) && !errors.Is(err, logread.ErrAwaitsRepair):
			return false, err
		}
		visible = at.Offset
		return false, nil
	})
	return visible, err
}

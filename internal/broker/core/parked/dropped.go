package parked

import (
	"errors"

	"github.com/quorate/quorate/internal/broker/core/tombstone"
)

// Dropped reports whether err says that the destination of a stored message was deleted or purged, and then counts the message. It is
// not parked: the operator has deleted the topic's other messages too, and there may be millions.
func (l *Lot) Dropped(topic string, err error) bool {
	if !errors.Is(err, tombstone.ErrDeleted) {
		return false
	}
	l.reported.Add(1)
	l.Logger.Warn("dropping a pending message of a deleted or purged topic", "topic", topic)
	return true
}

// Package tombstone holds the names of the topics that accept no writes because of a deletion.
package tombstone

import (
	"errors"
	"fmt"
	"sync/atomic"
)

// Reasons to refuse a write.
var (
	// ErrPending is temporary: the deletion may still be truncated.
	ErrPending = errors.New("the topic is being deleted or created again; retry")
	// ErrDeleted lasts until the topic is created again.
	ErrDeleted = errors.New("the topic was deleted")
)

// Set is read under the append lock, so Check takes no lock. The zero value and nil are empty.
type Set struct {
	pending, deleted atomic.Pointer[map[string]bool] // immutable; nil when empty
	unknown          atomic.Bool
	purging          atomic.Pointer[map[string]<-chan struct{}] // each channel is closed when that purge ends
}

// Check returns why a topic accepts no writes, or nil.
func (s *Set) Check(topic string) error {
	if s == nil {
		return nil
	}
	// A name enters deleted before it leaves pending, so this order cannot miss it.
	if names := s.pending.Load(); names != nil && (*names)[topic] {
		return ErrPending
	}
	if names := s.deleted.Load(); names != nil && (*names)[topic] {
		return ErrDeleted
	}
	return nil
}

// errUnknown is ErrPending for every topic.
var errUnknown = fmt.Errorf("a deletion record is damaged and awaits its repair, so it may be that %w", ErrPending)

// CheckAppend is Check for a record that is about to be appended. While a deletion is unknown, it would be deleted with its topic later.
func (s *Set) CheckAppend(topic string) error {
	if s != nil && s.unknown.Load() {
		return errUnknown
	}
	return s.Check(topic)
}

// SetUnknown says whether the CommitLog has an unapplied deletion whose topics cannot be read.
func (s *Set) SetUnknown(unknown bool) { s.unknown.Store(unknown) }

// SetPending replaces the topics whose deletion is in the CommitLog but not applied. It keeps the map.
func (s *Set) SetPending(names map[string]bool) { replace(&s.pending, names) }

// SetDeleted replaces the topics that are deleted and not created again. It keeps the map.
func (s *Set) SetDeleted(names map[string]bool) { replace(&s.deleted, names) }

func replace[V any](p *atomic.Pointer[map[string]V], names map[string]V) {
	if len(names) == 0 {
		p.Store(nil)
		return
	}
	p.Store(&names)
}

package tombstone

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/hiding"
)

// purgeWait is below the 3 s after which RocketMQ's clients give up.
const purgeWait = 2 * time.Second

// errPurging is an ErrPending that producers never get.
var errPurging error = purgingError{}

type purgingError struct{}

func (purgingError) Error() string { return "the topic is being purged; retry" }

func (purgingError) Unwrap() error { return ErrPending }

// SetPurging replaces the topics whose full purge is in the CommitLog but not applied. It keeps the map.
func (s *Set) SetPurging(topics map[string]<-chan struct{}) { replace(&s.purging, topics) }

// purgeOf returns the end of a pending purge that may drop a message for a topic, or nil.
func (s *Set) purgeOf(topic string, p message.Properties) <-chan struct{} {
	if s == nil {
		return nil
	}
	topics := s.purging.Load()
	if topics == nil {
		return nil
	}
	if done := (*topics)[topic]; done != nil {
		return done
	}
	return (*topics)[hiding.Original(topic, p)]
}

// CheckRewrite refuses a copy of a stored message while a purge of its destination is pending. The copy would follow the purge's record,
// and so outlive it.
func (s *Set) CheckRewrite(topic string, p message.Properties) error {
	if s.purgeOf(topic, p) != nil {
		return errPurging
	}
	return nil
}

// AwaitPurge waits briefly until CheckRewrite would succeed, for a request that its client does not repeat.
func (s *Set) AwaitPurge(ctx context.Context, topic string, p message.Properties) {
	if done := s.purgeOf(topic, p); done != nil {
		select {
		case <-done:
		case <-ctx.Done():
		case <-time.After(purgeWait):
		}
	}
}

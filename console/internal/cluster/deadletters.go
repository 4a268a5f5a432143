package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/admin"
)

// DeadLetterQueue is the dead letters of one consumer group.
type DeadLetterQueue struct {
	Group      string `json:"group"`
	Messages   *int64 `json:"messages" doc:"Null if unknown"`
	LastStored int64  `json:"lastStored"`
}

// DeadLetterResend is the input of ResendDeadLetters.
type DeadLetterResend struct {
	GroupRef

	Body struct {
		Messages []QueueOffset `json:"messages" minItems:"1" maxItems:"200" doc:"Positions in the topic %DLQ%GROUP"`
		ToTopic  bool          `json:"toTopic,omitempty" doc:"Send to the original topic, and so to every subscribed group"`
	}
}

// Resent is the result of ResendDeadLetters.
type Resent struct {
	Count int    `json:"count" doc:"This many messages, from the start of the request, were resent"`
	Error string `json:"error" doc:"Why the next one was not; empty if all were"`
}

// DeadLetterQueues lists the groups that have a dead-letter topic.
func (v *View) DeadLetterQueues(ctx context.Context, in *Paging) (Page[DeadLetterQueue], error) {
	topics, err := v.Topics(ctx, &TopicQuery{Paging: *in, Kind: "dlq"})
	page := Page[DeadLetterQueue]{Partial: topics.Partial, Total: topics.Total}
	for _, t := range topics.Items {
		page.Items = append(page.Items, DeadLetterQueue{Group: strings.TrimPrefix(t.Name, admin.DeadLetterPrefix), Messages: t.Messages, LastStored: t.LastStored})
	}
	return page, err
}

// ResendDeadLetters resends messages in order, and stops at the first failure. They also stay in the dead-letter queue.
func (v *View) ResendDeadLetters(ctx context.Context, in *DeadLetterResend) (r Resent, _ error) {
	for _, at := range in.Body.Messages {
		if err := v.resendDeadLetter(ctx, in, at); err != nil {
			if r.Count == 0 {
				return r, err
			}
			r.Error = err.Error()
			break
		}
		r.Count++
	}
	return r, nil
}

func (v *View) resendDeadLetter(ctx context.Context, in *DeadLetterResend, at QueueOffset) error {
	b, err := v.broker(ctx, at.Broker)
	if err != nil {
		return err
	}
	missing := fmt.Errorf("dead letter %d at %s %w; it may have expired", at.Offset, b.name, admin.ErrNotFound)
	q := admin.DeadLetterQueue{Group: in.Group, Broker: b.name, Addr: b.addr, QueueID: at.Queue, Begin: at.Offset, End: at.Offset + 1}
	err = v.admin.ReadDeadLetters(ctx, q, func(d admin.DeadLetter) error {
		missing = nil
		if in.Body.ToTopic {
			return v.admin.ResendToTopic(ctx, d)
		}
		return v.admin.ResendToGroup(ctx, d)
	})
	if errors.Is(err, admin.ErrOrderedGroup) {
		return fmt.Errorf("%w; stop its consumers first, or resend to the original topic", err)
	}
	return cmp.Or(err, missing)
}

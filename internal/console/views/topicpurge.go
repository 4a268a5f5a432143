package views

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/admin/metachange"
)

// TopicPurge is the input of PurgeTopic and PreviewPurge.
type TopicPurge struct {
	TopicRef

	Before int64 `query:"before" minimum:"1" doc:"Only the messages stored before this time, in Unix milliseconds; all, with the waiting ones, if absent"`
}

// Subject tells the audit log which messages were purged.
func (p *TopicPurge) Subject() string {
	if p.Before == 0 {
		return "(all messages)"
	}
	return "(before " + time.UnixMilli(p.Before).UTC().Format(time.RFC3339) + ")"
}

// PreviewPurge says how many messages a purge would hide, and which consumer groups have not read them.
func (v *View) PreviewPurge(ctx context.Context, in *TopicPurge) (Warnings, error) {
	plan, err := metachange.PlanPurge(ctx, v.admin, metachange.Scope{}, in.Topic, in.Before)
	return warningsOf(plan.Plan), err
}

// PurgeTopic hides a topic's messages for good.
func (v *View) PurgeTopic(ctx context.Context, in *TopicPurge) (Done, error) {
	plan, err := metachange.PlanPurge(ctx, v.admin, metachange.Scope{}, in.Topic, in.Before)
	if err != nil {
		return Done{}, err
	}
	return Done{}, plan.Apply(ctx, nil)
}

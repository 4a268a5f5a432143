package mirror

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/internal/names"
	"github.com/quorate/quorate/protocol"
)

// omission is a topic that is not copied. The name names.LMQPrefix stands for all LMQs that are no lite topics.
type omission struct{ name, text string }

// countLMQs leaves out the lite topics.
func (s *source) countLMQs(ctx context.Context) (int32, error) {
	all, err := s.admin.BrokerLiteInfo(ctx, s.master())
	if absent(err) {
		return 0, nil
	}
	count := all.CurrentLMQNum
	for parent := range all.TopicMeta {
		info, err := s.admin.ParentTopicInfo(ctx, s.master(), parent)
		if err != nil && !admin.Is(err, protocol.TopicNotExist) {
			return 0, err
		}
		count -= info.LiteTopicCount + max(all.CurrentLMQNum-info.LMQNum, 0) // the latter have expired between the requests
	}
	return count, err
}

// unmirrored has a problem for each omission that the operator has not accepted.
func (s *source) unmirrored(c catalog) (problems []string) {
	for _, o := range c.omitted {
		if !slices.Contains(s.excluded, o.name) {
			problems = append(problems, fmt.Sprintf("cannot mirror %s; delete that at the source, or leave it out with --exclude %s", o.text, o.name))
		}
	}
	return problems
}

// leftBehind describes the omissions with the number of their messages.
func (s *source) leftBehind(ctx context.Context) (left []string, _ error) {
	c, err := s.catalog(ctx)
	if err != nil {
		return nil, err
	}
	for _, o := range c.omitted {
		if o.name != names.LMQPrefix {
			stats, err := s.admin.BrokerTopicStats(ctx, s.master(), o.name)
			if err != nil {
				return nil, err
			}
			count := int64(0)
			for _, b := range stats.OffsetTable {
				count += b.MaxOffset - b.MinOffset
			}
			o.text += fmt.Sprintf(" with %d retained messages", count)
		}
		left = append(left, o.text)
	}
	return left, nil
}

// NoOffsetsNote is the warning for --topics without --groups.
const NoOffsetsNote = "no consumer offsets are copied, so consumers start as new groups; name them with --groups"

// Notes says what the mirror leaves out on purpose.
func (s GroupStatus) Notes() []string {
	notes := []string{}
	if s.State == protocol.MirrorNone {
		return notes
	}
	if !s.Scope.Access {
		notes = append(notes, "users, rules and quotas are not copied without --copy-access")
	}
	if len(s.Scope.Excluded) > 0 {
		notes = append(notes, "excluded, and not copied: "+strings.Join(s.Scope.Excluded, ", "))
	}
	if s.Scope.Named {
		notes = append(notes, "only the topics of --topics are copied, without their pending messages")
	}
	if s.Scope.NoOffsets {
		notes = append(notes, NoOffsetsNote)
	}
	return notes
}

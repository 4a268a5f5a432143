package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/cluster/inventory"
	"github.com/quorate/quorate/internal/protocol"
)

// TopicSize is a topic's extent on all replica groups.
type TopicSize struct {
	Brokers, Queues int
	Messages        int64  // retained
	Bytes           *int64 // in the CommitLogs, once per replica group; nil unless every broker reports it
	Deleted         bool   // only its records are left
	Err             error  // why the counts are incomplete
}

// BrokerTopics lists the topics of every replica group with their sizes, in one request to each. counting is as in
// protocol.TopicSizeList. With an error, it returns the part of the replica groups that responded.
func (c *Client) BrokerTopics(ctx context.Context) (sizes map[string]TopicSize, counting bool, err error) {
	groups, err := c.groupsOf(ctx, "")
	if err != nil {
		return nil, false, err
	}
	type response struct {
		protocol.TopicSizeList

		err error
	}
	sizes = map[string]TopicSize{}
	for i, r := range gather(groups, func(b protocol.BrokerData) (r response) {
		r.TopicSizeList, r.err = c.topicSizesAt(ctx, inventory.ReadAddr(b))
		return r
	}) {
		if counting = counting || r.Counting; r.err != nil {
			err = errors.Join(err, fmt.Errorf("replica group %s: %w", groups[i].BrokerName, r.err))
			continue
		}
		for _, t := range r.Topics {
			size, known := sizes[t.Name]
			if !known {
				size = TopicSize{Bytes: new(int64), Deleted: true}
			}
			if *size.Bytes += t.Bytes; !t.Deleted {
				size.Brokers, size.Queues, size.Messages, size.Deleted = size.Brokers+1, size.Queues+int(t.Queues), size.Messages+t.Messages, false
			}
			sizes[t.Name] = size
		}
	}
	return sizes, counting, err
}

func (c *Client) topicSizesAt(ctx context.Context, addr string) (all protocol.TopicSizeList, _ error) {
	if addr == "" {
		return all, errNoMaster
	}
	for request := (protocol.ListTopicSizesRequest{}); ; request.After = all.Topics[len(all.Topics)-1].Name {
		var page protocol.TopicSizeList
		err := c.call(ctx, addr, &request, nil, nil, &page)
		all.Topics, all.Counting = append(all.Topics, page.Topics...), all.Counting || page.Counting
		if err != nil || !page.More || len(page.Topics) == 0 {
			return all, err
		}
	}
}

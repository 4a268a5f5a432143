package topic

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker/core/logread"
	"github.com/quorate/quorate/internal/broker/core/paging"
	"github.com/quorate/quorate/internal/broker/core/share"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/protocol/topicsize"
	"github.com/quorate/quorate/internal/remoting"
)

const (
	// sizesPageMax keeps a page below half a frame at the longest names.
	sizesPageMax = 20_000
	// searchTimeMax bounds how long a page searches queues for their first visible message. The next request uses the results.
	searchTimeMax = 300 * time.Millisecond
)

// statsWithSize responds with a topic's statistics and its stored bytes.
func (h *Handlers) statsWithSize(name string, stats protocol.TopicStatsTable) (*remoting.Reply, error) {
	size := topicsize.Size{Estimated: !h.Bytes.Complete(), Bytes: h.Bytes.Of(name).Stored()}
	return paging.Reply(topicsize.Response{TopicStatsTable: stats, Size: &size}, nil)
}

// sizes is QUORATE_LIST_TOPIC_SIZES.
func (h *Handlers) sizes(_ context.Context, call remoting.Call[protocol.ListTopicSizesRequest]) (_ *remoting.Reply, err error) {
	list := protocol.TopicSizeList{Counting: !h.Bytes.Complete()}
	own, _ := share.Of(call.Caller())
	view, stored := h.Table.view(), h.Bytes.All()
	all := slices.Clone(view.Names())
	for name := range stored {
		if view.Snapshot.Topics[name] == nil {
			all = append(all, name)
		}
	}
	slices.Sort(all)
	var searched time.Duration
	for _, name := range all {
		if name <= call.Header.After || !own.UsesTopic(name) {
			continue
		}
		if list.More = len(list.Topics) == sizesPageMax; list.More {
			break
		}
		c := view.Snapshot.Topics[name]
		size := protocol.TopicSize{Name: name, Bytes: stored[name].Stored(), Deleted: c == nil && !names.Is(name, names.System)}
		for id := int32(0); c != nil && id < c.queues(); id++ {
			low, high, current := h.Queues.KnownQueueBounds(name, id)
			if !current && searched < searchTimeMax {
				begun := time.Now()
				if low, high, err = logread.QueueBounds(h.Queues, name, id); err != nil {
					return nil, err
				}
				searched += time.Since(begun)
			} else if !current {
				list.Counting = true
			}
			size.Queues, size.Messages = c.ReadQueues, size.Messages+high-low
		}
		list.Topics = append(list.Topics, size)
	}
	return paging.Reply(list, nil)
}

package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/client"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol"
)

const (
	// toolsConsumer exists on every broker. Its offset on a dead-letter queue records how far that queue has been resent.
	toolsConsumer = "TOOLS_CONSUMER"
	pullBatch     = 32
	// pullWithSubscription is the pull flag for a request that carries its own filter.
	pullWithSubscription = 1 << 2
)

// DeadLetterQueue is one queue of a consumer group's dead-letter topic.
type DeadLetterQueue struct {
	Group, Broker, Addr string
	QueueID             int32
	Begin, End          int64 // the offsets to read; End is exclusive
	Resent              int64 // MarkResent has recorded the offsets below this one
	LastStoredMillis    int64

	marks *protocol.ResentList // nil if the broker records only Resent
}

// DeadLetter is a message that a consumer group failed to consume.
type DeadLetter struct {
	*client.Received
	Source DeadLetterQueue

	storedBody []byte // compressed if the producer compressed it
}

// OriginalTopic is the topic that the producer sent to. It is empty for a message sent directly to the dead-letter topic.
func (d DeadLetter) OriginalTopic() string { return OriginalTopic(d.Received) }

// HasID reports whether id is the message's unique key, its offset id, or the offset id it had in its original topic.
func (d DeadLetter) HasID(id string) bool {
	return id != "" && (id == d.UniqueKey || id == d.OffsetID || id == d.Properties[message.OriginMessageID])
}

// DeadLetterQueues lists the dead-letter queues of a consumer group ("" is every group). It fails with ErrNotFound for a
// group that does not exist.
func (c *Client) DeadLetterQueues(ctx context.Context, group string) ([]DeadLetterQueue, error) {
	if group != "" {
		queues, err := c.deadLetterQueues(ctx, group)
		if Is(err, protocol.TopicNotExist) {
			return nil, c.requireGroup(ctx, group)
		}
		return queues, err
	}
	topics, err := c.Topics(ctx)
	if err != nil {
		return nil, err
	}
	var all []DeadLetterQueue
	for _, topic := range topics {
		if name, ok := strings.CutPrefix(topic, DeadLetterPrefix); ok {
			queues, err := c.deadLetterQueues(ctx, name)
			if err != nil {
				return nil, err
			}
			all = append(all, queues...)
		}
	}
	return all, nil
}

func (c *Client) requireGroup(ctx context.Context, group string) error {
	names, err := c.GroupNames(ctx)
	if err == nil && !slices.Contains(names, group) {
		return fmt.Errorf("consumer group %q %w", group, ErrNotFound)
	}
	return err
}

func (c *Client) deadLetterQueues(ctx context.Context, group string) ([]DeadLetterQueue, error) {
	addrs, err := c.brokersOf(ctx, DeadLetterPrefix+group)
	if err != nil {
		return nil, err
	}
	var all []DeadLetterQueue
	for _, addr := range addrs {
		queues, err := c.BrokerDeadLetterQueues(ctx, addr, group)
		if err != nil {
			return nil, err
		}
		all = append(all, queues...)
	}
	return all, nil
}

// BrokerDeadLetterQueues lists a consumer group's dead-letter queues at one broker.
func (c *Client) BrokerDeadLetterQueues(ctx context.Context, addr, group string) (all []DeadLetterQueue, _ error) {
	stats, err := c.BrokerTopicStats(ctx, addr, DeadLetterPrefix+group)
	if err != nil {
		return nil, err
	}
	for _, id := range SortedQueues(stats.OffsetTable) {
		bounds := stats.OffsetTable[id]
		q := DeadLetterQueue{
			Group: group, Broker: id.BrokerName, Addr: addr, QueueID: id.QueueID,
			Begin: bounds.MinOffset, End: bounds.MaxOffset, LastStoredMillis: bounds.LastUpdateTimestamp,
		}
		if err := c.readResent(ctx, &q); err != nil {
			return nil, err
		}
		all = append(all, q)
	}
	return all, nil
}

// ReadDeadLetters calls fn for each message from q.Begin to q.End, and stops at the first error. It holds one batch in memory.
func (c *Client) ReadDeadLetters(ctx context.Context, q DeadLetterQueue, fn func(DeadLetter) error) error {
	for offset := q.Begin; offset < q.End; {
		records, next, err := c.pullDeadLetters(ctx, q, offset)
		if err != nil {
			return err
		}
		if next <= offset {
			return fmt.Errorf("dead letters %d to %d of group %s are not readable at %s; retry", offset, q.End-1, q.Group, q.Addr)
		}
		if err := eachDeadLetter(q, records, fn); err != nil {
			return err
		}
		offset = next
	}
	return nil
}

func eachDeadLetter(q DeadLetterQueue, records []byte, fn func(DeadLetter) error) error {
	for len(records) > 0 {
		r, err := message.DecodeRecord(records, true)
		if err != nil {
			return fmt.Errorf("damaged dead letter at %s: %w", q.Addr, err)
		}
		decoded, err := client.DecodeRecords(q.Broker, records[:r.Size])
		if err != nil || r.QueueOffset >= q.End {
			return err
		}
		if err := fn(DeadLetter{Received: decoded[0], Source: q, storedBody: r.Body}); err != nil {
			return err
		}
		records = records[r.Size:]
	}
	return nil
}

func (c *Client) pullDeadLetters(ctx context.Context, q DeadLetterQueue, offset int64) (records []byte, next int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req := &protocol.PullMessageRequest{
		ConsumerGroup: toolsConsumer, Topic: DeadLetterPrefix + q.Group, QueueID: q.QueueID, QueueOffset: offset,
		MaxMsgNums: pullBatch, SysFlag: pullWithSubscription, Subscription: "*", ExpressionType: "TAG",
	}
	response, err := c.remoting.Invoke(ctx, q.Addr, protocol.NewRequest(req, nil))
	if err != nil {
		return nil, 0, requestError(err, req, q.Addr)
	}
	status := &protocol.Error{Code: protocol.ResponseCode(response.Code), Remark: string(response.Remark)}
	if status.Code == protocol.NoPermission && response.Ext.Get(protocol.FieldDenied) == "" { // older RocketMQ versions create dead-letter topics write-only
		return nil, 0, fmt.Errorf("%w; allow reading with: quorate topic perm %s rw", requestError(status, req, q.Addr), req.Topic)
	}
	if !Is(status, protocol.Success, protocol.PullNotFound, protocol.PullRetryImmediately, protocol.PullOffsetMoved) {
		return nil, 0, requestError(status, req, q.Addr)
	}
	var header protocol.PullMessageResponse
	err = protocol.DecodeHeader(response.Ext, &header)
	return response.Body, header.NextBeginOffset, err
}

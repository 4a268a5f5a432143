package pop

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker/topic"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/names"
	"github.com/quorate/quorate/internal/protocol"
)

// ReviveGroup's offsets name the last record of each revive queue that is no longer needed.
const ReviveGroup = names.ReviveGroup

const (
	// batchMax is the most messages in one pop, and the width of a checkpoint's bitmap.
	batchMax = 32
	// journalQueue is the revive queue that Quorate writes. One queue gives all records one order.
	journalQueue = 0
	// orderlyQueue is the reviveQid in the handles of an orderly pop.
	orderlyQueue = 999
	// journalFlag is the message flag that distinguishes Quorate's records from RocketMQ's.
	journalFlag = 0x51504f50
	// numberMax bounds parsed times and offsets, so that their sums cannot overflow.
	numberMax = 1 << 60
)

// Tags of the records in the revive topic. RocketMQ knows the first three and ignores the others.
const (
	tagCheckpoint = "ck"
	tagAck        = "ack"
	tagBatchAck   = "bAck"
	tagCursor     = "cursor"
	tagDrop       = "drop"
	tagSnapshot   = "snapshot"
)

const (
	propertyDeliverAt   = "TIMER_DELIVER_MS"
	propertyFirstPop    = "1ST_POP_TIME"
	propertyOriginGroup = message.OriginGroup
	propertyRevived     = "POP_REVIVED"
)

// queueKey identifies a queue as one consumer group sees it.
type queueKey struct {
	Topic string `json:"t,omitempty"`
	Group string `json:"c,omitempty"`
	ID    int32  `json:"q"`
}

// batchID identifies a checkpoint within its queue.
type batchID struct {
	Start   int64 `json:"so"`
	PopTime int64 `json:"pt"`
}

// record is the body of a message in the revive topic. See docs/development/formats/pop.md.
type record struct {
	queueKey
	batchID

	tag    string
	Broker string `json:"bn,omitempty"`

	Invisible int64    `json:"it,omitempty"`
	Count     int      `json:"n,omitempty"`
	Deltas    []int32  `json:"d,omitempty"`
	AckedBits int32    `json:"bm,omitempty"`
	Suspend   bool     `json:"sp,omitempty"`
	Replaces  *batchID `json:"replaces,omitempty"`

	Offset  int64   `json:"ao,omitempty"`
	Offsets []int64 `json:"aol,omitempty"`

	Next    int64      `json:"next,omitempty"`
	High    int64      `json:"high,omitempty"`
	Ordered []delivery `json:"ordered,omitempty"`
	Attempt string     `json:"attempt,omitempty"`
	After   int64      `json:"after,omitempty"`

	From     int64           `json:"from,omitempty"`
	Previous int64           `json:"previous,omitempty"`
	Imported map[int32]int64 `json:"imported,omitempty"`
}

// delivery is an unacknowledged message of an orderly pop.
type delivery struct {
	Offset    int64 `json:"o"`
	PopTime   int64 `json:"p"`
	VisibleAt int64 `json:"v"`
	Repeats   int32 `json:"r,omitempty"`
	Changed   bool  `json:"changed,omitempty"` // the consumer has set VisibleAt, which ends renewal
	Suspend   bool  `json:"sp,omitempty"`      // the next delivery is not a repeat
}

var errRange = errors.New("a count, offset or time is out of range")

func inRange(numbers ...int64) bool {
	return !slices.ContainsFunc(numbers, func(n int64) bool { return n < 0 || n > numberMax })
}

// decodeRecord validates a record, and converts RocketMQ's variants to the forms that Quorate writes.
func decodeRecord(tag string, body []byte) (*record, error) {
	r := &record{tag: tag}
	if err := json.Unmarshal(body, r); err != nil {
		return nil, err
	}
	r.Invisible = max(r.Invisible, 0)
	if !inRange(int64(r.ID), r.Start, r.PopTime, r.Invisible, r.Next, r.From, int64(r.Count)) || max(r.Count, len(r.Deltas)) > batchMax {
		return nil, errRange
	}
	for len(r.Deltas) < r.Count {
		r.Deltas = append(r.Deltas, int32(len(r.Deltas)))
	}
	if tag == tagAck {
		r.tag, r.Offsets = tagBatchAck, []int64{r.Offset}
	}
	return r, nil
}

// handle is the part of a receipt handle (POP_CK, extraInfo) that the broker reads.
type handle struct {
	batchID

	invisible   int64
	reviveQueue int32
}

func parseHandle(text string) (handle, error) {
	var numbers [4]int64
	rest := text
	for i := range numbers {
		var field string
		field, rest, _ = strings.Cut(rest, " ")
		n, err := strconv.ParseInt(field, 10, 64)
		if err != nil || !inRange(n) || i == 3 && n >= topic.QueuesMax {
			return handle{}, protocol.Errorf(protocol.InvalidParameter, "extraInfo %.128q is not a receipt handle; use the message's POP_CK", text)
		}
		numbers[i] = n
	}
	return handle{batchID{numbers[0], numbers[1]}, numbers[2], int32(numbers[3])}, nil
}

func (h handle) format(key queueKey, broker string, offset int64) string {
	return fmt.Sprintf("%d %d %d %d %s %s %d %d", h.Start, h.PopTime, h.invisible, h.reviveQueue, retryMark(key.Topic), broker, key.ID, offset)
}

// RetryTopics returns the V1 and V2 names of a group's POP retry topic. A retry topic is its own retry topic.
func RetryTopics(group, name string) [2]string {
	if isRetry(name) {
		return [2]string{name, name}
	}
	return [2]string{topic.RetryPrefix + group + "_" + name, topic.RetryPrefix + group + "+" + name}
}

func isRetry(name string) bool { return strings.HasPrefix(name, topic.RetryPrefix) }

// retryMark is how handles and response headers name a topic.
func retryMark(name string) string {
	switch {
	case !isRetry(name):
		return "0"
	case strings.Contains(name, "+"):
		return "2"
	}
	return "1"
}

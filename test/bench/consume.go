package main

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/test/bench/load"
)

const (
	backlogTopic    = "Backlog"
	backlogMessages = 256 << 10 // more than a broker buffers, so that reads go to the page cache
	backlogBatch    = 32
)

var backlogShape = load.Shape{Connections: sendQueues, Window: 1}

// largePulls raises the limits of a pull in Quorate and RocketMQ to about those of a default Kafka fetch.
var largePulls = map[string]string{"maxTransferCountOnMessageInMemory": "1024", "maxTransferBytesOnMessageInMemory": "2097152"}

// consumable is a system whose consumption can be measured.
type consumable interface {
	// Fill sends batches of backlogBatch messages to backlogTopic.
	Fill(ctx context.Context, d time.Duration) (load.Result, error)
	// Consume reads backlogTopic repeatedly, with one connection per queue and count messages per request.
	Consume(ctx context.Context, count int, d time.Duration) (load.Result, error)
}

func fillBacklog(ctx context.Context, s consumable) error {
	for sent := int64(0); sent < backlogMessages; {
		r, err := s.Fill(ctx, time.Second/10)
		if err != nil {
			return err
		}
		if r.Refused > 0 {
			return fmt.Errorf("backlog refused: %s", r.Refusal)
		}
		sent += r.Acked * backlogBatch
	}
	return nil
}

// backlogAt is the consumable of the remoting broker at this address.
type backlogAt string

func (addr backlogAt) Fill(ctx context.Context, d time.Duration) (load.Result, error) {
	return load.Run(ctx, string(addr), backlogShape, d, func(i int) load.Codec {
		return load.NewSend(load.Send{Topic: backlogTopic, Queues: sendQueues, Body: bodyBytes, Batch: backlogBatch, Group: i})
	})
}

func (addr backlogAt) Consume(ctx context.Context, count int, d time.Duration) (load.Result, error) {
	cfg := load.PullConfig{Topic: backlogTopic, Queues: sendQueues, Connections: sendQueues, Max: count, Group: "bench", Wrap: true}
	return load.Pull(ctx, string(addr), cfg, d)
}

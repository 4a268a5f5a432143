package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/quorate/quorate/internal/message/hiding"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/test/bench/load"
)

const (
	manyTopics, queuesOfMany = 20_000, 4
	limitedTopic             = "shop-orders"
	purgedMessages           = 10_000_000
)

// withClient runs f against a new broker, with a client for administrative requests.
func (c *comparison) withClient(ctx context.Context, f func(*remotingSystem, *remoting.Client) error) error {
	client := remoting.NewClient(remoting.ClientConfig{}, nil)
	return errors.Join(c.with(ctx, false, nil, func(s *remotingSystem) error { return f(s, client) }), client.Close())
}

func agedTopic(name string, queues int, aged bool) protocol.TopicConfig {
	t := plainTopic(name, queues)
	if t.Attributes = map[string]string{"-" + hiding.MaxAgeAttribute: ""}; aged {
		t.Attributes = map[string]string{hiding.MaxAgeAttribute: fmt.Sprint(time.Hour.Milliseconds())}
	}
	return t
}

// limitsCost switches the limits and the maximum age of one broker on and off, in short turns, because a machine's speed drifts.
func limitsCost(ctx context.Context, c *comparison) error {
	const turns = 8
	var sends, pulls []float64
	for range c.passes {
		var send, pull [2]time.Duration
		err := c.withClient(ctx, func(s *remotingSystem, client *remoting.Client) error {
			err := createAll(ctx, client, s.broker, []protocol.TopicConfig{agedTopic(limitedTopic, sendQueues, true)}, nil)
			for turn := 0; turn < 2*turns && err == nil; turn++ {
				on := (turn + 1) / 2 % 2 // 0, 1, 1, 0, …
				var sent, pulled time.Duration
				sent, pulled, err = limitedTurn(ctx, s, client, on == 1, c.length/turns)
				send[on], pull[on] = send[on]+sent, pull[on]+pulled
			}
			return err
		})
		if err != nil {
			return err
		}
		sends, pulls = append(sends, us(send[1])/us(send[0])), append(pulls, us(pull[1])/us(pull[0]))
	}
	c.say("CPU per message with limits and max-age ÷ without: send %v, pull %v", spreadOf(sends), spreadOf(pulls))
	return nil
}

func limitedTurn(ctx context.Context, s *remotingSystem, client *remoting.Client, limited bool, d time.Duration) (send, pull time.Duration, err error) {
	limit := int64(0)
	if limited {
		limit = 1 << 40
	}
	for _, resource := range []string{"Topic:shop-*", "Topic:*"} {
		if _, err := remoting.InvokeTyped(ctx, client, s.broker, &protocol.SetQuotaRequest{Resource: resource, StoredBytes: &limit, Queues: &limit}, nil, nil); err != nil {
			return 0, 0, err
		}
	}
	for _, aged := range []bool{true, limited} { // only an attribute that is set can be removed
		if err := createAll(ctx, client, s.broker, []protocol.TopicConfig{agedTopic(limitedTopic, sendQueues, aged)}, nil); err != nil {
			return 0, 0, err
		}
	}
	codec := func(i int) load.Codec {
		return load.NewSend(load.Send{Topic: limitedTopic, Queues: sendQueues, Body: bodyBytes, Batch: 1, Group: i})
	}
	if _, send, err = measured(s, func() (load.Result, error) { return load.Run(ctx, s.broker, wide, d, codec) }); err != nil {
		return 0, 0, err
	}
	cfg := load.PullConfig{Topic: limitedTopic, Queues: sendQueues, Connections: 4, Max: 32, Group: "bench", Wrap: true}
	_, pull, err = measured(s, func() (load.Result, error) { return load.Pull(ctx, s.broker, cfg, d) })
	return send, pull, err
}

// fillMany creates manyTopics topics with a message in each.
func fillMany(ctx context.Context, s *remotingSystem, client *remoting.Client, aged bool) error {
	topics := make([]protocol.TopicConfig, manyTopics)
	for i := range topics {
		if topics[i] = plainTopic(fmt.Sprint("topic-", i), queuesOfMany); aged {
			topics[i] = agedTopic(topics[i].TopicName, queuesOfMany, true)
		}
	}
	err := createAll(ctx, client, s.broker, topics, nil)
	for i := 0; i < manyTopics && err == nil; i++ {
		_, err = remoting.InvokeTyped(ctx, client, s.broker, &protocol.SendMessageRequest{ProducerGroup: "bench", Topic: topics[i].TopicName}, []byte("x"), nil)
	}
	return err
}

// cpuDuring returns the CPU time that each system uses while f runs.
func cpuDuring(f func() error, systems ...*remotingSystem) ([]time.Duration, error) {
	used := make([]time.Duration, len(systems))
	var errs []error
	add := func(sign int64) {
		for i, s := range systems {
			cpu, err := cpuOf(s.PIDs())
			used[i], errs = used[i]+time.Duration(sign*int64(cpu)), append(errs, err)
		}
	}
	add(-1)
	errs = append(errs, f())
	add(1)
	return used, errors.Join(errs...)
}

// manyAgedTopics watches two idle brokers at the same time, and then lists their topics.
func manyAgedTopics(ctx context.Context, c *comparison) error {
	const settle, watch = 100 * time.Second, 2 * time.Minute // the list of queue ends follows the sends after 80 s
	return c.withClient(ctx, func(aged *remotingSystem, client *remoting.Client) error {
		return c.with(ctx, false, nil, func(plain *remotingSystem) error {
			if err := errors.Join(fillMany(ctx, aged, client, true), fillMany(ctx, plain, client, false)); err != nil {
				return err
			}
			time.Sleep(settle)
			idle, err := cpuDuring(func() error { time.Sleep(watch); return nil }, aged, plain)
			if err != nil {
				return err
			}
			c.say("idle for %v: %v of CPU with max-age, %v without, ratio %.2f", watch, idle[0], idle[1], us(idle[0])/us(idle[1]))
			for _, s := range []*remotingSystem{plain, aged} {
				list, begun := exec.CommandContext(ctx, c.binary, "topic", "ls", "--wide", "-n", s.nameServer), time.Now()
				used, err := cpuDuring(list.Run, s)
				if err != nil {
					return err
				}
				c.say("topic ls --wide, max-age %t: %v, with %v of the broker's CPU", s == aged, time.Since(begun).Round(time.Millisecond), used[0])
			}
			return nil
		})
	})
}

// purgeCost times a purge and the first read of each queue after it. Each pass fills the topics again.
func purgeCost(ctx context.Context, c *comparison) error {
	const batch = 1000
	var many, few []float64
	err := c.withClient(ctx, func(s *remotingSystem, client *remoting.Client) error {
		invoke := func(req protocol.Request, body []byte) error {
			_, err := remoting.InvokeTyped(ctx, client, s.broker, req, body, nil)
			return err
		}
		err := createAll(ctx, client, s.broker, []protocol.TopicConfig{plainTopic("many", sendQueues), plainTopic("few", sendQueues)}, nil)
		purge := func(topic string, into *[]float64) {
			time.Sleep(3 * time.Second) // for dispatch and the checkpoint
			begun := time.Now()
			err = errors.Join(err, invoke(&protocol.PurgeTopicRequest{Topic: topic}, nil), invoke(&protocol.GetTopicStatsInfoRequest{Topic: topic}, nil))
			*into = append(*into, us(time.Since(begun)))
		}
		for pass := 0; pass < c.passes && err == nil; pass++ {
			err = errors.Join(sendAtLeast(ctx, s, purgedMessages/batch, load.NewSend(load.Send{Topic: "many", Queues: sendQueues, Body: 16, Batch: batch})), syncDisk(s.data))
			purge("many", &many)
			for i := range int32(10) {
				err = errors.Join(err, invoke(&protocol.SendMessageRequest{ProducerGroup: "bench", Topic: "few", QueueID: i % sendQueues}, []byte("x")))
			}
			purge("few", &few)
		}
		return err
	})
	if err == nil {
		c.say("ten million messages %v µs, ten %v µs, ratio %v", spreadOf(many), spreadOf(few), spreadOf(ratios(many, few)))
	}
	return err
}

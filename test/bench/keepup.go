package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// levelShare of the offered rate must be consumed, from the first send of a pass to its last delivery, for the consumer to keep up.
	levelShare = 0.95
	// keepUpPass is long enough that a constant latency of 300 ms costs only 3% of that rate.
	keepUpPass = 10 * time.Second
	// searchSteps halve the range in which the highest such rate lies.
	searchSteps = 4
	// openMessagingQueues is what OpenMessaging's RocketMQ driver makes of 16 partitions: it divides them by the three brokers.
	openMessagingQueues = "5"
)

// keepUp measures a producer that does not wait for its consumer. It leaves out RocketMQ, which fails sends under that load.
func keepUp(ctx context.Context, c *comparison) error {
	return c.withClusters(ctx, c.startForKeepUp, []string{"-DopenMessaging=true"}, func(all []*deployment) error {
		if err := c.compareAt(all, 5000, 20000); err != nil {
			return err
		}
		return c.compareKeepUp(all)
	})
}

// startForKeepUp starts clusters without ACL and client TLS, as OpenMessaging's driver files expect them.
func (c *comparison) startForKeepUp(ctx context.Context, dir string, options []string, undo *cleanup) (all []*deployment, _ error) {
	client, err := startRocketMQClient(ctx, dir, options...)
	if err != nil {
		return nil, err
	}
	undo.add(client.stop)
	for i, b := range c.builds() {
		h, err := generateHosts(ctx, dir, b, fmt.Sprintf("127.81.%d.", i))
		if err == nil {
			err = h.startAll(ctx, undo)
		}
		if err != nil {
			return nil, err
		}
		ways := []*deployment{h.proxied()}
		if c.peers && i == 0 {
			ways = append(ways, h.direct())
		}
		for n, d := range ways {
			d.client, d.topic = client, fmt.Sprint(officialTopic, "KeepUp", n)
			if err := createTopicWithQueues(ctx, b.binary, d.topic, openMessagingQueues, d.connection); err != nil {
				return nil, err
			}
		}
		all = append(all, ways...)
	}
	if !c.peers {
		return all, nil
	}
	kafka, err := startKafkaWithClient(ctx, &kafkaCluster{dir: dir}, 3, undo, options...)
	if err != nil {
		return nil, err
	}
	return append(all, withFsync(*kafka)), nil
}

func (c *comparison) compareKeepUp(all []*deployment) error {
	length := max(c.length, keepUpPass)
	samples, err := c.interleave(len(all), func(i int) (sample, error) { return all[i].pass(0, length) })
	if err != nil {
		return err
	}
	c.say("at full rate, and the highest rate at which the consumer keeps up:")
	for i, d := range all {
		var sent, consumed, cpu, whole []float64
		for _, s := range samples[i] {
			sent, consumed, cpu = append(sent, s.sent), append(consumed, s.consumed), append(cpu, s.cpu)
			whole = append(whole, s.rate)
		}
		level, err := c.highestLevelRate(d, int(middle(whole)/2), int(spreadOf(sent).High), length)
		if err != nil {
			return err
		}
		c.say("%-18s %6.0f sent, %6.0f consumed a second (%.2f)  %.1f µs CPU  keeps up at %d",
			d.name, middle(sent), middle(consumed), middle(consumed)/middle(sent), middle(cpu), level)
	}
	return nil
}

// highestLevelRate returns 0 if the consumer keeps up with none of the rates that it tries between low and high.
func (c *comparison) highestLevelRate(d *deployment, low, high int, length time.Duration) (level int, _ error) {
	for range searchSteps {
		rate := (low + high) / 2
		s, err := d.pass(rate, length)
		if err := errors.Join(err, syncDisk(c.dir)); err != nil {
			return 0, err
		}
		if s.rate >= levelShare*float64(rate) {
			low, level = rate, rate
		} else {
			high = rate
		}
	}
	return level, nil
}

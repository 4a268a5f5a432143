package main

import (
	"context"
	"errors"
	"time"
)

const (
	// levelShare of the offered rate must be consumed in the second half of a pass for the consumer to count as keeping up.
	levelShare = 0.97
	// searchSteps halve the range in which the highest such rate lies.
	searchSteps = 5
)

// keepUp measures a producer that does not wait for its consumer. It leaves out RocketMQ, which fails sends under that load.
func keepUp(ctx context.Context, c *comparison) error {
	options := append([]string{"-DopenMessaging=true"}, signIn...)
	return c.withClusters(ctx, c.startForKeepUp, options, func(all []*deployment) error {
		if err := c.compareAt(all, 5000, 20000); err != nil {
			return err
		}
		return c.compareKeepUp(all)
	})
}

func (c *comparison) startForKeepUp(ctx context.Context, dir string, options []string, undo *cleanup) ([]*deployment, error) {
	all, authorities, err := c.startBuilds(ctx, dir, undo)
	if err != nil {
		return nil, err
	}
	if err := shareTLSClient(ctx, dir, all, options, authorities, undo); err != nil || !c.peers {
		return all, err
	}
	id, err := c.peerCertificates(ctx, dir)
	if err != nil {
		return nil, err
	}
	kafka, err := startKafkaCluster(ctx, dir, id, options, undo)
	if err != nil {
		return nil, err
	}
	return append(all, withFsync(*kafka)), nil
}

func (c *comparison) compareKeepUp(all []*deployment) error {
	length := max(c.length, officialPassMin)
	samples, err := c.interleave(len(all), func(i int) (sample, error) { return all[i].pass(0, length) })
	if err != nil {
		return err
	}
	c.say("at full rate, and the highest rate at which the consumer keeps up:")
	for i, d := range all {
		var sent, consumed, cpu []float64
		for _, s := range samples[i] {
			sent, consumed, cpu = append(sent, s.sent), append(consumed, s.consumed), append(cpu, s.cpu)
		}
		level, err := c.highestLevelRate(d, int(spreadOf(sent).High), length)
		if err != nil {
			return err
		}
		c.say("%-18s %6.0f sent, %6.0f consumed a second (%.2f)  %.1f µs CPU  keeps up at %d",
			d.name, middle(sent), middle(consumed), middle(consumed)/middle(sent), middle(cpu), level)
	}
	return nil
}

func (c *comparison) highestLevelRate(d *deployment, high int, length time.Duration) (low int, err error) {
	for range searchSteps {
		rate := (low + high) / 2
		s, err := d.pass(rate, length)
		if err := errors.Join(err, syncDisk(c.dir)); err != nil {
			return 0, err
		}
		if s.consumed >= levelShare*float64(rate) {
			low = rate
		} else {
			high = rate
		}
	}
	return low, nil
}

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/test/bench/load"
	"github.com/quorate/quorate/test/bench/probe"
)

// withTwo runs f against two new brokers with async flush.
func (c *comparison) withTwo(ctx context.Context, f func(a, b *remotingSystem) error) error {
	return c.with(ctx, false, nil, func(a *remotingSystem) error {
		return c.with(ctx, false, nil, func(b *remotingSystem) error { return f(a, b) })
	})
}

// storeToConsumer also times plain sends to Quorate and the ceiling, which show the cost of waking an idle server.
func storeToConsumer(ctx context.Context, c *comparison) error {
	const rounds = 300
	ceiling, err := startCeiling(c.dir, cached)
	if err != nil {
		return err
	}
	return errors.Join(c.with(ctx, false, nil, func(p *remotingSystem) error {
		var trips, floors, acks, deliveries []float64
		for range c.passes {
			trip, errTrip := probe.Idle(time.Second/2, load.WakePause)
			took, errWake := load.Wake(ctx, p.broker, sendTopic, 1, rounds)
			floor, errFloor := load.AfterPause(ctx, ceiling.addr, &load.Ceiling{Body: 256}, rounds)
			ack, errAck := load.AfterPause(ctx, p.broker, load.NewSend(load.Send{Topic: sendTopic, Queues: 1, Body: 256}), rounds)
			if err := errors.Join(errTrip, errWake, errFloor, errAck); err != nil {
				return err
			}
			trips, floors = append(trips, us(trip)), append(floors, us(floor))
			acks, deliveries = append(acks, us(ack)), append(deliveries, us(took[rounds/2]))
		}
		report := func(what string, v []float64) {
			c.say("%-26s p50 %.0f µs = %v round trips of %.0f µs", what, middle(v), spreadOf(ratios(v, trips)), middle(trips))
		}
		report("ceiling's acknowledgement", floors)
		report("Quorate's acknowledgement", acks)
		report("delivery to the consumer", deliveries)
		return nil
	}), ceiling.Stop())
}

// coldReader has two controls. Reading cached data takes the disk out, and reading from a second broker leaves only the
// competition for the machine.
func coldReader(ctx context.Context, c *comparison) error {
	return c.withTwo(ctx, func(p, other *remotingSystem) error {
		if err := errors.Join(fillQueue(ctx, p), fillQueue(ctx, other)); err != nil {
			return err
		}
		cases := []struct {
			name           string
			from           *remotingSystem
			cold           bool
			rate, p50, p99 []float64
		}{{name: "alone"}, {name: "cold", from: p, cold: true}, {name: "cached", from: p}, {name: "cold, other broker", from: other, cold: true}}
		for i := range c.passes * len(cases) {
			k := &cases[i%len(cases)]
			err := syncDisk(c.dir)
			if err == nil && k.cold {
				err = dropLogCache(k.from.data)
			}
			if err != nil {
				return err
			}
			sent, read, err := sendWhileReading(ctx, p, k.from)
			if err != nil {
				return err
			}
			k.rate, k.p50, k.p99 = append(k.rate, read.Rate), append(k.p50, us(sent.Percentile(50))), append(k.p99, us(sent.Percentile(99)))
		}
		for _, k := range cases {
			c.say("%-18s reads %7.0f msg/s; send p50 %.0f µs = %v ×, p99 %.0f µs = %v ×", k.name, middle(k.rate),
				middle(k.p50), spreadOf(ratios(k.p50, cases[0].p50)), middle(k.p99), spreadOf(ratios(k.p99, cases[0].p99)))
		}
		return nil
	})
}

// fillQueue stores fillBytes in the only queue of backlogTopic.
func fillQueue(ctx context.Context, p *remotingSystem) error {
	return sendAtLeast(ctx, p, fillBytes/bodyBytes/backlogBatch,
		load.NewSend(load.Send{Topic: backlogTopic, Queues: 1, Body: bodyBytes, Batch: backlogBatch}))
}

func sendAtLeast(ctx context.Context, p *remotingSystem, requests int64, codec load.Codec) error {
	for requests > 0 {
		r, err := load.Run(ctx, p.broker, pipelined.shape, time.Second/4, func(int) load.Codec { return codec })
		if err != nil {
			return err
		}
		if r.Refused > 0 {
			return fmt.Errorf("%d sends refused: %s", r.Refused, r.Refusal)
		}
		requests -= r.Acked
	}
	return nil
}

// sendWhileReading sends to p for a second, while one consumer reads the backlog of from, unless that is nil.
func sendWhileReading(ctx context.Context, p, from *remotingSystem) (sent, read load.Result, err error) {
	done := make(chan error, 1)
	go func() {
		var err error
		if from != nil {
			read, err = load.Pull(ctx, from.broker, load.PullConfig{Topic: backlogTopic, Queues: 1, Connections: 1, Max: 32, Group: "cold"}, time.Second)
		}
		done <- err
	}()
	sent, _, err = measured(p, func() (load.Result, error) {
		return p.Send(ctx, load.Shape{Connections: 1, Window: 16}, bodyBytes, 1, time.Second)
	})
	err = errors.Join(err, <-done)
	return sent, read, err
}

// growTopics sends round-robin to 4 and to 10,000 queues. Each size gets one uninterrupted run, of -passes times -d, so that
// periodic checkpoints have their true weight.
func growTopics(ctx context.Context, c *comparison) error {
	var base time.Duration
	for _, topics := range []int{1, 2500} {
		err := c.with(ctx, false, nil, func(p *remotingSystem) error {
			codec := load.NewSpread("Grow-", topics, sendQueues, bodyBytes)
			if err := sendAtLeast(ctx, p, int64(2*topics*sendQueues), codec); err != nil {
				return err
			}
			if err := p.Stop(); err != nil { // creates the queues' files
				return err
			}
			if _, err := p.restart(ctx); err != nil {
				return err
			}
			r, cpu, err := measured(p, func() (load.Result, error) {
				return load.Run(ctx, p.broker, pipelined.shape, time.Duration(c.passes)*c.length, func(int) load.Codec { return codec })
			})
			if err != nil {
				return err
			}
			if base == 0 {
				base = cpu
			}
			c.say("%5d queues: %.0f msg/s, %.1f µs CPU (%.2f ×), p99 %.0f µs", topics*sendQueues, r.Rate, us(cpu), us(cpu)/us(base), us(r.Percentile(99)))
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

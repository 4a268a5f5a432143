package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/quorate/quorate/test/bench/load"
	"github.com/quorate/quorate/test/bench/probe"
)

// measured runs f and returns its rate and the product's CPU per message.
func measured(p *remotingSystem, f func() (load.Result, error)) (r load.Result, cpu time.Duration, err error) {
	before, err := cpuOf(p.PIDs())
	if err != nil {
		return r, 0, err
	}
	if r, err = f(); err != nil {
		return r, 0, err
	}
	if r.Refused > 0 {
		return r, 0, fmt.Errorf("%d refused: %s", r.Refused, r.Refusal)
	}
	after, err := cpuOf(p.PIDs())
	return r, (after - before) / time.Duration(max(r.Acked, 1)), err
}

func ratios(a, b []float64) []float64 {
	var out []float64
	for i := range a {
		out = append(out, a[i]/b[i])
	}
	return out
}

// openLoop sends at a fixed rate, however long answers take: latencies count from when a send was due.
func openLoop(ctx context.Context, c *comparison) error {
	ceiling, err := startCeiling(c.dir, flushed)
	if err != nil {
		return err
	}
	shape := load.Shape{Connections: 1, Window: 64}
	top, err := ceiling.Send(ctx, shape, bodyBytes, 1, c.length)
	if err := errors.Join(err, ceiling.Stop()); err != nil {
		return err
	}
	shape.PerSecond = int(0.3 * top.Rate)
	return c.with(ctx, true, nil, func(p *remotingSystem) error {
		look, err := probe.Take(c.dir, time.Second)
		if err != nil {
			return err
		}
		for _, length := range []time.Duration{c.length, 4 * c.length} { // who falls behind is further behind after more time
			r, delivered, err := p.sendAndTail(ctx, shape, length)
			if err != nil {
				return err
			}
			c.say("%v at %d msg/s: %.0f answered; p99 %.0f µs (aim %.0f); the group is %.3f s behind", length, shape.PerSecond, r.Rate, us(r.Percentile(99)),
				10*us(look.Flush)+100*us(look.RoundTrip), max(0, float64(r.Acked-delivered))/r.Rate)
		}
		return nil
	})
}

// sendAndTail sends beside one group that reads along, and says how much that group had when the last send was answered.
func (s *remotingSystem) sendAndTail(ctx context.Context, shape load.Shape, d time.Duration) (r load.Result, delivered int64, err error) {
	tail, cancel := context.WithCancel(ctx)
	defer cancel()
	var reader sync.WaitGroup
	reader.Go(func() { delivered = load.Tail(tail, s.broker, sendTopic, sendQueues, "tail") })
	r, err = s.Send(ctx, shape, bodyBytes, 1, d)
	cancel()
	reader.Wait()
	return r, delivered, err
}

func growLog(ctx context.Context, c *comparison) error {
	sizes, filled := []int64{1e9, 10e9}, int64(0)
	return c.with(ctx, false, nil, func(p *remotingSystem) error {
		fill := func(i int) error {
			more := sizes[i] - filled
			filled = sizes[i]
			return fillLog(ctx, p, more)
		}
		return c.series(p, []string{"1 GB", "10 GB"}, fill, func(int) (load.Result, error) {
			r, delivered, err := p.sendAndTail(ctx, load.Shape{Connections: 1, Window: 64}, c.length)
			if err == nil {
				c.say("%-12s %.2f of what was sent was read along", "", float64(delivered)/float64(r.Acked))
			}
			return r, err
		})
	})
}

// growHolds has many pulls held on queues that get nothing while one queue's consumer is woken again and again.
func growHolds(ctx context.Context, c *comparison) error {
	return c.with(ctx, false, nil, func(p *remotingSystem) error {
		var base time.Duration
		for _, holds := range []int{1, 1000, 10000} {
			took, err := load.Wake(ctx, p.broker, sendTopic, holds, 300)
			if err != nil {
				return err
			}
			p50 := took[len(took)/2]
			if base == 0 {
				base = p50
			}
			c.say("%5d held: p50 %.0f µs (%.2f ×)", holds, us(p50), float64(p50)/float64(base))
		}
		return nil
	})
}

// series prints a figure along one axis, relative to its first point.
func (c *comparison) series(p *remotingSystem, names []string, prepare func(i int) error, at func(i int) (load.Result, error)) error {
	var rate, cpu float64
	for i, name := range names {
		if prepare != nil {
			if err := prepare(i); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		r, spent, err := measured(p, func() (load.Result, error) { return at(i) })
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if i == 0 {
			rate, cpu = r.Rate, us(spent)
		}
		c.say("%-12s %9.0f msg/s (%.2f ×), %.1f µs CPU (%.2f ×), p99 %.1f ms", name, r.Rate, r.Rate/rate, us(spent), us(spent)/cpu, us(r.Percentile(99))/1e3)
	}
	return nil
}

func growConnections(ctx context.Context, c *comparison) error {
	counts := []int{64, 1, 256, 1000}
	return c.with(ctx, false, nil, func(p *remotingSystem) error {
		return c.series(p, []string{"64", "1", "256", "1000"}, nil, func(i int) (load.Result, error) {
			return p.Send(ctx, load.Shape{Connections: counts[i], Window: 1}, bodyBytes, 1, c.length)
		})
	})
}

func growGroups(ctx context.Context, c *comparison) error {
	counts := []int{0, 1, 4, 16}
	return c.with(ctx, false, nil, func(p *remotingSystem) error {
		return c.series(p, []string{"0 groups", "1", "4", "16"}, nil, func(i int) (load.Result, error) {
			tail, cancel := context.WithCancel(ctx)
			defer cancel()
			var readers sync.WaitGroup
			var delivered int64
			var mu sync.Mutex
			for g := range counts[i] {
				readers.Go(func() {
					n := load.Tail(tail, p.broker, sendTopic, sendQueues, fmt.Sprint("tail-", g))
					mu.Lock()
					defer mu.Unlock()
					delivered += n
				})
			}
			r, err := p.Send(ctx, load.Shape{Connections: 1, Window: 64}, bodyBytes, 1, c.length)
			cancel()
			readers.Wait()
			if err == nil && counts[i] > 0 {
				c.say("%-12s %.2f of what was sent reached each group within the time", "", float64(delivered)/float64(counts[i])/float64(r.Acked))
			}
			return r, err
		})
	})
}

func growBodies(ctx context.Context, c *comparison) error {
	bodies := []int{128, 1 << 10, 64 << 10, 1 << 20}
	return c.with(ctx, false, map[string]string{"maxMessageSize": "4194304"}, func(p *remotingSystem) error {
		return c.series(p, []string{"128 B", "1 KiB", "64 KiB", "1 MiB"}, nil, func(i int) (load.Result, error) {
			shape := wide
			if bodies[i] > 1<<10 {
				shape.Window = 4
			}
			return p.Send(ctx, shape, bodies[i], 1, c.length)
		})
	})
}

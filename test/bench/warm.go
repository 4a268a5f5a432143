package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/quorate/quorate/test/bench/probe"
	"github.com/quorate/quorate/test/bench/results"
)

// warm runs rounds of all workloads: one for a native server, and for a JVM until it has settled or the limit is reached.
func (c *comparison) warm(ctx context.Context, s system, wanted []workload) (results.WarmUp, error) {
	if reader, ok := s.(consumable); ok && slices.ContainsFunc(wanted, func(w workload) bool { return w.consume }) {
		if err := fillBacklog(ctx, reader); err != nil {
			return results.WarmUp{}, err
		}
	}
	if s.Name() != results.Kafka && s.Name() != results.RocketMQ {
		_, err := warmRound(ctx, s, wanted, time.Second/4)
		return results.WarmUp{}, errors.Join(err, syncDisk(c.dir))
	}
	var rates, compiling []float64
	for began := time.Now(); ; {
		totalBefore, errFirst := cpuOf(s.PIDs())
		before, errBefore := probe.CompilerCPU(s.PIDs())
		rate, err := warmRound(ctx, s, wanted, time.Second)
		after, errAfter := probe.CompilerCPU(s.PIDs())
		totalAfter, errLast := cpuOf(s.PIDs())
		if err := errors.Join(err, errFirst, errBefore, errAfter, errLast); err != nil {
			return results.WarmUp{}, err
		}
		share := float64(after-before) / float64(totalAfter-totalBefore)
		rates, compiling = append(rates, rate), append(compiling, share)
		if done := settled(rates, compiling); done || time.Since(began) >= c.warmLimit {
			w := results.WarmUp{Seconds: math.Round(time.Since(began).Seconds()), Unsettled: !done}
			fmt.Fprintf(c.out, "%s warmed up for %.0f s, settled: %v\n", s.Name(), w.Seconds, done)
			c.say("by round: msg/s %.0f, JIT's share of the CPU %.2f", rates, compiling)
			if kafka, ok := s.(*kafkaSystem); ok {
				err = kafka.tune(ctx)
				c.say("pipelined sends gather full batches: %v", kafka.gather)
			}
			return w, errors.Join(err, syncDisk(c.dir))
		}
	}
}

// settled reports whether the last two rounds beat the earlier ones by at most 5%, with the JIT below a tenth of the CPU. The
// rate alone is not enough: it has plateaus while the compiler works through its queue.
func settled(rates, compiling []float64) bool {
	split := len(rates) - 2
	return split > 0 && slices.Max(compiling[split:]) < 0.1 && slices.Max(rates[split:]) <= 1.05*slices.Max(rates[:split])
}

// warmRound returns the geometric mean of the workloads' rates.
func warmRound(ctx context.Context, s system, wanted []workload, d time.Duration) (float64, error) {
	var logs, count float64
	for _, w := range wanted {
		if !supports(s, w) {
			continue
		}
		length := d
		if w.batch > 1 {
			length /= 4 // limits disk use
		}
		got, err := measure(ctx, s, w, length)
		if err != nil && !errors.Is(err, errNoProgress) {
			return 0, fmt.Errorf("%s: %w", w.name, err)
		}
		logs, count = logs+math.Log1p(got.rate), count+1
	}
	return math.Exp(logs / count), nil
}

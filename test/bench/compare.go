package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"time"

	"github.com/quorate/quorate/test/bench/load"
	"github.com/quorate/quorate/test/bench/probe"
	"github.com/quorate/quorate/test/bench/results"
	"github.com/quorate/quorate/test/javapeer"
	"github.com/quorate/quorate/test/process"
)

// comparison runs workloads against several systems in interleaved passes.
type comparison struct {
	out       io.Writer
	dir       string
	binary    string
	baseline  string // another build of the binary
	results   string // file to update
	passes    int
	length    time.Duration
	warmLimit time.Duration
	peers     bool
	wide      wideSize

	busy  bool          // the machine had other work at the start
	kafka *kafkaCluster // outlives a mode, because flushing is a topic setting
}

// contender is a running system and the outcome of its warm-up.
type contender struct {
	system
	warmUp results.WarmUp
}

// sample is one pass of one system. Times are in microseconds.
type sample struct {
	rate, cpu, p50, p99 float64

	// Measured only under official clients.
	messages       int64
	switches       float64 // context switches per message
	sent, consumed float64 // a second, in the second half of the sends
}

func (c *comparison) run(ctx context.Context, wanted []workload) (err error) {
	defer func() { err = errors.Join(err, c.stopKafka()) }()
	if c.busy, err = machineBusy(); err != nil {
		return err
	}
	for _, m := range modes {
		mine := slices.DeleteFunc(slices.Clone(wanted), func(w workload) bool { return w.mode != m })
		if len(mine) == 0 || ctx.Err() != nil {
			continue
		}
		if failure := c.runMode(ctx, m, mine); failure != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", m, failure), c.stopKafka())
			fmt.Fprintf(c.out, "%s FAILED: %v\n", m, failure)
		}
	}
	return errors.Join(err, ctx.Err())
}

// runMode starts each system once for all workloads of a mode, and deletes the stores afterwards.
func (c *comparison) runMode(ctx context.Context, m mode, wanted []workload) (err error) {
	if c.kafka != nil && len(c.kafka.nodes) != m.copies {
		if err := c.stopKafka(); err != nil {
			return err
		}
	}
	dir, err := os.MkdirTemp(c.dir, m.String())
	if err != nil {
		return err
	}
	var systems []contender
	defer func() {
		for _, s := range systems {
			err = errors.Join(err, s.Stop())
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}()
	for _, start := range c.starters(ctx, dir, m) {
		s, err := start()
		if err != nil {
			return err
		}
		warmUp, err := c.warm(ctx, s, wanted)
		systems = append(systems, contender{s, warmUp})
		if err != nil {
			return fmt.Errorf("warm up %s: %w", s.Name(), err)
		}
	}
	for _, w := range wanted {
		able := slices.DeleteFunc(slices.Clone(systems), func(s contender) bool { return !supports(s, w) })
		if err := c.compare(ctx, w, able); err != nil {
			return fmt.Errorf("%s: %w", w.name, err)
		}
	}
	return nil
}

// starters returns a constructor for each system of a mode, Quorate first.
func (c *comparison) starters(ctx context.Context, dir string, m mode) (list []func() (system, error)) {
	add := func(wanted bool, start func() (system, error)) {
		if wanted {
			list = append(list, start)
		}
	}
	jvm := c.peers && javapeer.Missing() == ""
	add(true, func() (system, error) { return startGroup(ctx, results.Quorate, c.binary, dir, m, largePulls) })
	add(c.baseline != "", func() (system, error) { return startGroup(ctx, results.Baseline, c.baseline, dir, m, largePulls) })
	add(!c.peers && m.copies <= 2, func() (system, error) { return startCeiling(dir, m) })
	add(jvm && m.copies != 2, func() (system, error) { return c.startKafka(ctx, m) })
	add(jvm, func() (system, error) { return startJava(ctx, dir, m) })
	add(c.peers && m.copies != 2, func() (system, error) { return startNATS(dir, m) })
	return list
}

// supports is false for batches and consumption on the systems whose load generators only send single messages.
func supports(s system, w workload) bool {
	return w.batch == 1 || s.Name() != results.Ceiling && s.Name() != results.NATS
}

// interleave runs the passes of n systems in rotating order, and returns the samples by system.
func (c *comparison) interleave(n int, run func(system int) (sample, error)) ([][]sample, error) {
	samples := make([][]sample, n)
	for pass := range c.passes {
		for turn := range n {
			i := (pass + turn) % n
			got, err := run(i)
			if err = errors.Join(err, syncDisk(c.dir)); err != nil {
				return nil, err
			}
			samples[i] = append(samples[i], got)
		}
	}
	return samples, nil
}

func (c *comparison) compare(ctx context.Context, w workload, systems []contender) error {
	samples, err := c.interleave(len(systems), func(i int) (sample, error) {
		got, err := measure(ctx, systems[i].system, w, c.length)
		if err != nil {
			return got, fmt.Errorf("%s: %w", systems[i].Name(), err)
		}
		return got, nil
	})
	if err != nil {
		return err
	}
	machine, err := probe.Take(c.dir, 200*time.Millisecond)
	if err != nil {
		return err
	}
	r := results.Workload{
		Name: w.String(), Heading: w.heading(), Load: w.title, Order: slices.Index(workloads(), w), Passes: c.passes,
		Busy: c.busy, RoundTrip: us(machine.RoundTrip), Fsync: us(machine.Flush), Systems: map[string]results.System{},
	}
	fmt.Fprintf(c.out, "%s  round trip %.0f µs, fdatasync %.0f µs\n", w, r.RoundTrip, r.Fsync)
	for i, s := range systems {
		sum := summarize(samples[i], samples[0])
		sum.WarmUp = s.warmUp
		r.Systems[s.Name()] = sum
		c.say("%-8s %8.0f msg/s [%.0f..%.0f]  %.1f µs CPU  p50 %.0f µs  p99 %.0f µs  Quorate ÷ this: rate %v, CPU %v",
			s.Name(), sum.Rate.Median, sum.Rate.Low, sum.Rate.High, sum.CPU.Median, sum.P50, sum.P99, sum.RateRatio, sum.CPURatio)
	}
	if c.results == "" {
		return nil
	}
	return results.Update(c.results, c.peers, r)
}

func summarize(own, quorate []sample) results.System {
	var rate, cpu, p50, p99, rateRatio, cpuRatio []float64
	for i, s := range own {
		rate, cpu, p50, p99 = append(rate, s.rate), append(cpu, s.cpu), append(p50, s.p50), append(p99, s.p99)
		rateRatio, cpuRatio = append(rateRatio, quorate[i].rate/s.rate), append(cpuRatio, quorate[i].cpu/s.cpu)
	}
	return results.System{
		Rate: spreadOf(rate), CPU: spreadOf(cpu), P50: middle(p50), P99: middle(p99),
		RateRatio: spreadOf(rateRatio), CPURatio: spreadOf(cpuRatio),
	}
}

var errNoProgress = errors.New("no request completed during the pass")

// measure runs one pass. Its CPU time includes work that the servers finish after the load has stopped, such as indexing.
func measure(ctx context.Context, s system, w workload, d time.Duration) (sample, error) {
	before, err := cpuOf(s.PIDs())
	if err != nil {
		return sample{}, err
	}
	var r load.Result
	perAck := 1.0
	if reader, ok := s.(consumable); ok && w.consume {
		r, err = reader.Consume(ctx, w.batch, d)
	} else {
		r, err = s.Send(ctx, w.shape, bodyBytes, w.batch, d)
		perAck = float64(w.batch)
	}
	switch {
	case err != nil:
		return sample{}, err
	case r.Refused > 0:
		return sample{}, fmt.Errorf("%d requests refused: %s", r.Refused, r.Refusal)
	case r.Acked == 0:
		return sample{}, errNoProgress
	}
	after, err := cpuWhenIdle(s.PIDs())
	return sample{rate: r.Rate * perAck, cpu: us(after-before) / float64(r.Acked) / perAck, p50: us(r.Percentile(50)), p99: us(r.Percentile(99))}, err
}

func cpuOf(pids []int) (sum time.Duration, err error) {
	for _, pid := range pids {
		u, err := process.ReadUsage(pid)
		if err != nil {
			return 0, err
		}
		sum += u.CPU
	}
	return sum, nil
}

func middle(v []float64) float64 {
	if len(v) == 0 {
		return math.NaN()
	}
	s := slices.Sorted(slices.Values(v))
	return (s[(len(s)-1)/2] + s[len(s)/2]) / 2
}

func spreadOf(v []float64) results.Range {
	return results.Range{Median: middle(v), Low: slices.Min(v), High: slices.Max(v)}
}

func us(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

func workDir(dir string) (string, func(), error) {
	if dir != "" {
		return dir, func() {}, os.MkdirAll(dir, 0o700)
	}
	made, err := os.MkdirTemp("", "quorate-bench-")
	return made, func() { _ = os.RemoveAll(made) }, err // what stays behind is in the temporary folder
}

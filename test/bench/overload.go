package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/test/bench/load"
	"github.com/quorate/quorate/test/bench/results"
	"github.com/quorate/quorate/test/process"
)

const (
	// quietRate is the sends a second of the application that shares the servers with the flood.
	quietRate = 20
	// usualCores is the quota for which a bottleneck states its sends in flight.
	usualCores = 0.2
	// drainLimit ends the wait for the responses to a flood.
	drainLimit = 20 * time.Second
)

// overloadRun offers servers more sends than they can carry.
type overloadRun struct {
	binary, dir, results  string
	cores                 float64
	factors               []float64
	connections, attempts int
	length                time.Duration
	java                  int
	verbose, disturb      bool
}

func overloadPart(ctx context.Context, args []string) error {
	r := &overloadRun{}
	f := flag.NewFlagSet("overload", flag.ContinueOnError)
	names := f.String("bottlenecks", "standalone,brokers,proxy,grpc", "servers to limit and flood; also rocketmq")
	factors := f.String("offered", "0.8,2,5", "offered rates, as multiples of the capacity")
	f.Float64Var(&r.cores, "cores", usualCores, "CPU quota of the limited servers; 0 for none")
	f.IntVar(&r.connections, "connections", 20, "connections of the flood")
	f.IntVar(&r.attempts, "attempts", 3, "attempts of a simulated client's send")
	f.DurationVar(&r.length, "d", 20*time.Second, "length of each flood")
	f.IntVar(&r.java, "java", 0, "connections of the flood that are official Java clients")
	f.BoolVar(&r.disturb, "disturb", false, "send in bursts, and kill the master of a cluster; takes one offered rate")
	f.BoolVar(&r.verbose, "v", false, "print the outcomes of each second")
	f.StringVar(&r.results, "results", "", "JSON file that gets the curves of standalone and rocketmq")
	f.StringVar(&r.dir, "dir", "", "directory that keeps the servers' logs; default a temporary one")
	if err := f.Parse(args); err != nil {
		return err
	}
	for text := range strings.SplitSeq(*factors, ",") {
		factor, err := strconv.ParseFloat(text, 64)
		if err != nil || factor <= 0 {
			return fmt.Errorf("-offered needs positive numbers, not %q", text)
		}
		r.factors = append(r.factors, factor)
	}
	if min(r.connections, r.attempts) < 1 || r.length < time.Second {
		return errors.New("-connections and -attempts must be at least 1, and -d at least 1s")
	}
	if r.java < 0 || r.java > r.connections {
		return errors.New("-java must be from 0 to -connections")
	}
	if r.disturb && len(r.factors) > 1 {
		return errors.New("-disturb needs a single rate in -offered, because the master stays down")
	}
	work, clean, err := workDir(r.dir)
	if err != nil {
		return err
	}
	defer clean()
	if r.dir, err = filepath.Abs(work); err != nil {
		return err
	}
	if r.binary, err = process.Build(ctx, r.dir, "-trimpath"); err != nil {
		return err
	}
	fmt.Println("| Bottleneck | Capacity | Offered | In time | Refused | Failed | Stored, but failed | Quiet application | Normal after |\n|---|---|---|---|---|---|---|---|---|")
	for name := range strings.SplitSeq(*names, ",") {
		if err := r.measure(ctx, name); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func (r *overloadRun) measure(ctx context.Context, name string) (err error) {
	var undo cleanup
	defer func() { err = errors.Join(err, undo.run()) }()
	dir, err := os.MkdirTemp(r.dir, name+"-")
	if err != nil {
		return err
	}
	b, err := startBottleneck(ctx, name, r.binary, dir, &undo)
	if err == nil && r.java > 0 {
		if err = b.startJavaClient(ctx, dir, &undo); err == nil {
			_, err = r.capacity(ctx, b, r.java, 0, javaWarmUp)
		}
	}
	if err != nil {
		return err
	}
	if _, err := r.capacity(ctx, b, 0, r.connections, b.warmUp); err != nil {
		return err
	}
	if r.cores > 0 {
		b.inFlight = int(float64(b.inFlight) * min(r.cores/usualCores, 1))
		if err := throttle(&undo, r.cores, b.limited...); err != nil {
			return err
		}
	}
	// A quota pauses the server for most of each period, so a small window can limit the rate. A large one costs memory.
	small, errSmall := r.capacity(ctx, b, r.java, r.connections-r.java, r.length/2)
	b.inFlight *= 3
	large, errLarge := r.capacity(ctx, b, r.java, r.connections-r.java, r.length/2)
	if err := errors.Join(errSmall, errLarge); err != nil {
		return err
	}
	capacity := max(small, large)
	if r.verbose {
		fmt.Printf("%.0f/s with %d in flight, and %.0f/s with %d\n", small, b.inFlight/3, large, b.inFlight)
	}
	curve := results.Curve{Capacity: math.Round(capacity), Offered: r.factors}
	for _, factor := range r.factors {
		inTime, row, err := r.flood(ctx, b, capacity, factor)
		if err != nil {
			return err
		}
		fmt.Printf("| %s | %.0f/s | %g× | %.2f%s |\n", name, capacity, factor, inTime, row)
		curve.Acknowledged = append(curve.Acknowledged, math.Round(100*inTime)/100)
	}
	if system := map[string]string{"standalone": results.Quorate, "rocketmq": results.RocketMQ}[name]; system != "" && r.results != "" {
		return results.UpdateCurve(r.results, system, curve)
	}
	return nil
}

// capacity is the rate of Java and simulated producers that wait for their acknowledgements, in the second half of d.
func (r *overloadRun) capacity(ctx context.Context, b *bottleneck, java, simulated int, d time.Duration) (_ float64, err error) {
	var undo cleanup
	defer func() { err = errors.Join(err, undo.run()) }()
	official, errOfficial := r.connect(ctx, b, officialTopic, java, true, &undo)
	rest, errRest := r.connect(ctx, b, officialTopic, simulated, false, &undo)
	if err := errors.Join(errOfficial, errRest); err != nil {
		return 0, err
	}
	running, stop := context.WithCancel(ctx)
	official.Saturate(running, max(b.inFlight/r.connections, 1))
	rest.Saturate(running, max(b.inFlight/r.connections, 1))
	rates, err := secondHalf(ctx, d, official, rest)
	stop()
	official.Wait()
	rest.Wait()
	if err == nil && rates[0]+rates[1] == 0 {
		err = fmt.Errorf("no send succeeds: %d were refused, and %d failed",
			official.Refusals.Load()+rest.Refusals.Load(), official.Failures.Load()+rest.Failures.Load())
	}
	return rates[0] + rates[1], err
}

// secondHalf waits for d, and returns each flood's sends a second that were acknowledged in time in its second half.
func secondHalf(ctx context.Context, d time.Duration, floods ...*load.Flood) ([]float64, error) {
	err := pause(ctx, d/2)
	rates, began := make([]float64, len(floods)), time.Now()
	for i, f := range floods {
		rates[i] = float64(f.InTime.Load())
	}
	err = errors.Join(err, pause(ctx, d/2))
	for i, f := range floods {
		rates[i] = (float64(f.InTime.Load()) - rates[i]) / time.Since(began).Seconds()
	}
	return rates, err
}

// flood returns the part of the capacity that was acknowledged in time, and the rest of its row.
func (r *overloadRun) flood(ctx context.Context, b *bottleneck, capacity, factor float64) (inTime float64, _ string, err error) {
	var undo cleanup
	defer func() { err = errors.Join(err, undo.run()) }()
	measured := cmp.Or(r.java, r.connections)
	share := capacity * float64(measured) / float64(r.connections)
	heavy, errHeavy := r.connect(ctx, b, officialTopic, measured, r.java > 0, &undo)
	rest, errRest := r.connect(ctx, b, secondTopic, r.connections-measured, false, &undo)
	quiet, errQuiet := r.connect(ctx, b, secondTopic, 1, r.java > 0, &undo)
	before, errBefore := storedIn(ctx, b.admin)
	if err := errors.Join(errHeavy, errRest, errQuiet, errBefore); err != nil {
		return 0, "", err
	}
	running, stop := context.WithTimeout(ctx, r.length)
	defer stop()
	if heavy.Bursts, rest.Bursts = r.disturb, r.disturb; r.disturb && b.master != nil {
		defer time.AfterFunc(r.length/4, func() { b.master.Kill() }).Stop()
	}
	rates := map[*load.Flood]float64{heavy: factor * share, rest: factor * (capacity - share), quiet: quietRate}
	var offers sync.WaitGroup
	for f, rate := range rates {
		offers.Go(func() { f.Offer(running, rate) })
	}
	if r.verbose {
		go printSeconds(running, heavy, quiet)
	}
	acknowledged, err := secondHalf(ctx, r.length, heavy, rest)
	if err != nil {
		return 0, "", err
	}
	offers.Wait()
	normal := heavy.AwaitNormal(drainLimit)
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		for f := range rates {
			f.Wait()
		}
	}()
	select {
	case <-drained:
	case <-time.After(drainLimit): // closing the connections ends the rest
	}
	after, err := storedIn(ctx, b.admin)
	java, seen := "", heavy.InTime.Load()
	if r.java > 0 {
		java = fmt.Sprintf(" (Java: %.2f)", acknowledged[0]/share)
	}
	return (acknowledged[0] + acknowledged[1]) / capacity, fmt.Sprintf("%s | %.2f%% | %.2f%% | %.2f%% | %.1f%% | %.1f s", java, percentOfAll(heavy, heavy.Refusals.Load()), percentOfAll(heavy, heavy.Failures.Load()),
		100*float64(after-before-seen)/float64(max(seen, 1)), percentOfAll(quiet, quiet.InTime.Load()), normal.Seconds()), err
}

func printSeconds(ctx context.Context, heavy, quiet *load.Flood) {
	var before [6]int64
	for pause(ctx, time.Second) == nil {
		now := [6]int64{heavy.InTime.Load(), heavy.Refusals.Load(), heavy.Failures.Load(), quiet.InTime.Load(), quiet.Refusals.Load(), quiet.Failures.Load()}
		fmt.Printf("in time %6d, refused %6d, failed %6d; quiet application %3d, %3d, %3d\n",
			now[0]-before[0], now[1]-before[1], now[2]-before[2], now[3]-before[3], now[4]-before[4], now[5]-before[5])
		before = now
	}
}

func percentOfAll(f *load.Flood, n int64) float64 {
	return 100 * float64(n) / float64(f.InTime.Load()+f.Refusals.Load()+f.Failures.Load())
}

func (r *overloadRun) connect(ctx context.Context, b *bottleneck, topic string, connections int, java bool, undo *cleanup) (*load.Flood, error) {
	f, dial := &load.Flood{Attempts: r.attempts, Renew: b.grpc}, b.dial
	if java {
		f, dial = &load.Flood{Attempts: 1, OwnTimeouts: true}, b.dialJava
	}
	for i := range connections {
		s, err := dial(ctx, topic, i)
		if err != nil {
			return nil, err
		}
		f.Senders = append(f.Senders, s)
		undo.add(s.Close)
	}
	return f, nil
}

// storedIn returns the number of messages in the flood's topic, once it has stopped growing.
func storedIn(ctx context.Context, client *admin.Client) (int64, error) {
	stored := int64(-1)
	err := eventually(ctx, time.Second/2, func() error {
		stats, err := client.TopicStats(ctx, officialTopic)
		if err != nil {
			return err
		}
		before := stored
		stored = 0
		for _, offsets := range stats.OffsetTable {
			stored += offsets.MaxOffset
		}
		if stored != before {
			return errors.New("the topic still grows")
		}
		return nil
	})
	return stored, err
}

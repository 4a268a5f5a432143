// Command bench measures Quorate beside its ceiling or its peers, in interleaved passes on one machine. See README.md.
//
//	bench [-peers] [-passes 5] [-d 3s] [NAME…]  run workloads; by default the published ones
//	bench large [-topics N,…] [-steps NAME,…]   measure a cluster with many topics and consumer groups
//	bench clients [-steps NAME,…]               measure thousands of clients on one proxy
//	bench overload [-bottlenecks NAME,…]        offer servers more sends than they can carry
//	bench storm [-grpc] [-quota CORES]          measure the return of clients to a restarted proxy
//	bench matrix [-features NAME,…]             time each feature through each interface, beside RocketMQ
//	bench list                                  list the workloads
//	bench probe|send|pull|ceiling|nats          run one component
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/quorate/quorate/test/bench/ceiling"
	"github.com/quorate/quorate/test/bench/load"
	"github.com/quorate/quorate/test/bench/probe"
	"github.com/quorate/quorate/test/javapeer"
	"github.com/quorate/quorate/test/process"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	parts := map[string]func(context.Context, []string) error{
		"ceiling": ceilingPart, "nats": natsPart, "send": sendPart, "pull": pullPart, "probe": probePart, "large": largePart,
		"clients": clientsPart, "storm": stormPart, "overload": overloadPart, "matrix": matrixPart,
		"list": func(context.Context, []string) error {
			for _, w := range workloads() {
				fmt.Printf("%-21s %s: %s\n", w, w.heading(), w.title)
			}
			for _, f := range figures {
				fmt.Printf("%-21s %s\n", f.id, f.what)
			}
			return nil
		},
	}
	if len(args) > 0 && parts[args[0]] != nil {
		return parts[args[0]](ctx, args[1:])
	}
	return comparePart(ctx, args)
}

func comparePart(ctx context.Context, args []string) error {
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	c := &comparison{out: os.Stdout}
	f.BoolVar(&c.peers, "peers", false, "compare with Kafka, RocketMQ and NATS JetStream instead of the ceiling")
	f.IntVar(&c.passes, "passes", 5, "passes per workload")
	f.DurationVar(&c.length, "d", 3*time.Second, "length of one pass of one system")
	f.StringVar(&c.baseline, "baseline", "", "another quorate binary to compare with")
	f.StringVar(&c.results, "results", "", "JSON file in which to replace the results of the throughput workloads that run")
	f.DurationVar(&c.warmLimit, "warm", 2*time.Minute, "longest warm-up of a JVM")
	c.wide.addFlags(f)
	dir := f.String("dir", "", "folder on the disk to measure; default a temporary one")
	if err := f.Parse(args); err != nil {
		return err
	}
	wanted, wantedFigures, err := choose(f.Args(), c.peers)
	if err != nil {
		return err
	}
	if c.passes < 1 {
		return errors.New("-passes must be at least 1")
	}
	if err := c.wide.validate(); err != nil {
		return err
	}
	if why := javapeer.Missing(); c.peers && why != "" {
		if c.results != "" {
			return fmt.Errorf("the results would lack Kafka and RocketMQ: %s", why)
		}
		fmt.Fprintln(c.out, "SKIPPED: Kafka and RocketMQ:", why)
	}
	work, clean, err := workDir(*dir)
	if err != nil {
		return err
	}
	defer clean()
	c.dir = work
	if c.binary, err = process.Build(ctx, work, "-trimpath"); err != nil {
		return err
	}
	if err := c.run(ctx, wanted); err != nil {
		return err
	}
	for _, g := range wantedFigures {
		fmt.Fprintf(c.out, "%s  %s\n", g.id, g.what)
		if err := g.measure(ctx, c); err != nil {
			return fmt.Errorf("%s: %w", g.id, err)
		}
	}
	return nil
}

func ceilingPart(ctx context.Context, args []string) error {
	f := flag.NewFlagSet("ceiling", flag.ContinueOnError)
	addr := f.String("addr", "127.0.0.1:0", "address to listen at")
	file := f.String("file", "ceiling.log", "file to append to")
	flush := f.Bool("flush", false, "fdatasync before answers")
	follower := f.String("follower", "", "address of a follower")
	follow := f.Bool("follow", false, "be a follower")
	if err := f.Parse(args); err != nil {
		return err
	}
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", *addr)
	if err != nil {
		return err
	}
	fmt.Println(l.Addr())
	cfg := ceiling.Config{File: *file, Flush: *flush, Follower: *follower}
	if *follow {
		return ceiling.Follow(ctx, l, cfg)
	}
	return ceiling.Serve(ctx, l, cfg)
}

func natsPart(ctx context.Context, args []string) error {
	f := flag.NewFlagSet("nats", flag.ContinueOnError)
	dir := f.String("dir", "nats-data", "store; it is emptied")
	always := f.Bool("always", false, "sync_interval: always")
	copies := f.Int("copies", 1, "servers of the cluster, each with a copy")
	if err := f.Parse(args); err != nil {
		return err
	}
	return serveNATS(ctx, *dir, *copies, *always)
}

func sendPart(ctx context.Context, args []string) error {
	f := flag.NewFlagSet("send", flag.ContinueOnError)
	addr := f.String("addr", "127.0.0.1:10911", "broker")
	topic := f.String("topic", sendTopic, "topic")
	queues := f.Int("queues", sendQueues, "queues of the topic")
	conns := f.Int("connections", 1, "connections")
	window := f.Int("window", 64, "requests in flight on each")
	body := f.Int("body", bodyBytes, "bytes of a body")
	batch := f.Int("batch", 1, "messages per request")
	d := f.Duration("d", 3*time.Second, "duration")
	if err := f.Parse(args); err != nil {
		return err
	}
	r, err := load.Run(ctx, *addr, load.Shape{Connections: *conns, Window: *window}, *d, func(i int) load.Codec {
		return load.NewSend(load.Send{Topic: *topic, Queues: *queues, Body: *body, Batch: *batch, Group: i})
	})
	printResult(r, *batch)
	return err
}

func pullPart(ctx context.Context, args []string) error {
	f := flag.NewFlagSet("pull", flag.ContinueOnError)
	addr := f.String("addr", "127.0.0.1:10911", "broker")
	d := f.Duration("d", 3*time.Second, "duration")
	var cfg load.PullConfig
	f.StringVar(&cfg.Topic, "topic", sendTopic, "topic")
	f.StringVar(&cfg.Group, "group", "bench", "consumer group")
	f.IntVar(&cfg.Queues, "queues", sendQueues, "queues of the topic")
	f.IntVar(&cfg.Connections, "connections", 1, "connections")
	f.IntVar(&cfg.Max, "max", 32, "messages per pull")
	f.BoolVar(&cfg.Wrap, "wrap", true, "start again at the end of a queue")
	if err := f.Parse(args); err != nil {
		return err
	}
	r, err := load.Pull(ctx, *addr, cfg, *d)
	printResult(r, 1)
	return err
}

func printResult(r load.Result, batch int) {
	fmt.Printf("%.0f msg/s, p50 %.0f µs, p99 %.0f µs, p99.9 %.0f µs", r.Rate*float64(batch), us(r.Percentile(50)), us(r.Percentile(99)), us(r.Percentile(99.9)))
	if r.Refused > 0 {
		fmt.Printf(", %d refused: %s", r.Refused, r.Refusal)
	}
	fmt.Println()
}

func probePart(_ context.Context, args []string) error {
	f := flag.NewFlagSet("probe", flag.ContinueOnError)
	dir := f.String("dir", os.TempDir(), "folder on the disk to measure")
	n := f.Int("n", 3, "how often")
	if err := f.Parse(args); err != nil {
		return err
	}
	var trips, flushes []float64
	for range max(*n, 1) {
		p, err := probe.Take(*dir, 2*time.Second)
		if err != nil {
			return err
		}
		trips, flushes = append(trips, us(p.RoundTrip)), append(flushes, us(p.Flush))
	}
	slices.Sort(trips)
	slices.Sort(flushes)
	fmt.Printf("round trip %v µs, fdatasync %v µs\n", spreadOf(trips), spreadOf(flushes))
	return nil
}

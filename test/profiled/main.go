// Command profiled runs a NameServer and a broker with async flush until SIGTERM, and writes their CPU profile.
// The benchmark harness uses it, because the released binary has no profiler.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime/pprof"
	"syscall"

	"github.com/quorate/quorate/embed"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "profiled:", err)
		os.Exit(1)
	}
}

func run() error {
	data := flag.String("data", "", "directory of the store")
	path := flag.String("profile", "cpu.prof", "file that gets the profile")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	node, err := embed.Start(ctx, embed.Config{
		Host:        "127.0.0.1",
		NameServers: []embed.NameServer{{}},
		Brokers:     []embed.Broker{{Name: "broker-a", Dir: *data, Settings: map[string]string{"flushDiskType": "ASYNC_FLUSH"}}},
	})
	if err != nil {
		return err
	}
	return errors.Join(profile(ctx, node, *path), node.Stop())
}

// profile prints the node's addresses once the profiler runs.
func profile(ctx context.Context, node *embed.Node, path string) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	if err = pprof.StartCPUProfile(file); err == nil {
		fmt.Println(node.NameServers()[0], node.Brokers()[0], "ready")
		<-ctx.Done()
		pprof.StopCPUProfile()
	}
	return errors.Join(err, file.Close())
}

package scale_test

import (
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed"
)

// usage is the CPU time of this process and the bytes it wrote to files and sockets. The kernel does not count sendto, so the
// bytes read are added; both ends of every socket are in this process.
func usage(b *testing.B) (cpu time.Duration, written int64) {
	b.Helper()
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	text, err := os.ReadFile("/proc/self/io")
	require.NoError(b, err)
	var read int64
	_, err = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", &read, &written)
	require.NoError(b, err)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()), read + written
}

// BenchmarkCreation creates topics or groups one by one over TCP on a real disk. The figures cover all nodes and the client.
// Run it with -benchtime 1x.
func BenchmarkCreation(b *testing.B) {
	for _, brokers := range []int{1, 2} {
		for _, way := range creations {
			for _, n := range []int{300, 3000} {
				b.Run(fmt.Sprintf("brokers=%d/%s/%d", brokers, way.name, n), func(b *testing.B) {
					c := start(b, onDisk(b.TempDir(), brokers))
					cpu, written := usage(b)
					for i := range n * b.N {
						way.create(c, fmt.Sprintf("name%05d", i))
					}
					require.NoError(b, c.node.Stop()) // includes deferred writes, which a short run would otherwise miss
					cpuAfter, writtenAfter := usage(b)
					b.ReportMetric((cpuAfter-cpu).Seconds()/float64(b.N), "cpu-s/op")
					b.ReportMetric(float64(writtenAfter-written)/1e6/float64(b.N), "MB-written/op")
				})
			}
		}
	}
}

// onDisk is a single broker, or a replica group under Controllers, on free ports.
func onDisk(dir string, brokers int) embed.Config {
	if brokers == 1 {
		return embed.Config{NameServers: []embed.NameServer{{}}, Brokers: []embed.Broker{{Name: "b", Dir: dir}}}
	}
	cfg := embed.Cluster(dir, brokers)
	cfg.NameServers = []embed.NameServer{{}}
	for i := range cfg.Controllers {
		cfg.Controllers[i].Port, cfg.Controllers[i].MetricsPort = 0, 0
	}
	for i := range cfg.Brokers {
		cfg.Brokers[i].Port, cfg.Brokers[i].MetricsPort = 0, 0
		cfg.Brokers[i].Settings["passOnMillis"] = "0"
	}
	return cfg
}

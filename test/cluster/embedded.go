package cluster

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/internal/base/sandbox"
	"github.com/quorate/quorate/internal/base/vfs"
	"github.com/quorate/quorate/internal/node"
	"github.com/quorate/quorate/internal/testkit/membucket"
)

// uptime is what the lease clock shows when a test on FakeTime begins. No real machine shows zero.
const uptime = time.Hour

// embedded is a run in the test's process.
type embedded struct {
	node    *Node
	servers *embed.Node
	fence   *fence        // nil on real sockets
	hasDisk bool          // whether the fence guards the store
	killed  chan struct{} // closed by kill

	mu     sync.Mutex
	logged strings.Builder
}

func launchEmbedded(n *Node) (run, error) {
	c, r := n.cluster, &embedded{node: n, killed: make(chan struct{})}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	disk, objects := n.Disk, n.Bucket
	if c.mode == FakeTime {
		r.fence = &fence{network: c.Net, host: n.Host()}
		ctx = sandbox.With(ctx, sandbox.Host{
			Network: r.fence, Boot: 1 + n.powerCuts, ControllerDisk: n.Disk,
			LeaseClock: func() time.Duration { return uptime + time.Since(c.began) },
			StoreClock: func() time.Time { return time.Now().Add(time.Duration(n.skew.Load())) },
		})
		if r.hasDisk = disk != nil; r.hasDisk {
			disk = fencedDisk{disk, r.fence}
		}
		if objects != nil {
			objects = membucket.Faulty{Bucket: objects, Fault: func(_ context.Context, c membucket.Call) error { return r.fence.unlessClosed(c.Do) }}
		}
	}
	if disk == nil {
		disk = vfs.Roomy()
	}
	cfg, settings := embed.Config{Host: n.Host(), Logger: slog.New(slog.NewTextHandler(r, nil))}, n.Settings()
	switch n.role {
	case nameServer:
		cfg.NameServers = []embed.NameServer{{Settings: settings}}
	case controller:
		cfg.Controllers = []embed.Controller{{Settings: settings}}
	case broker:
		cfg.Brokers = []embed.Broker{node.OnBucket(node.OnDisk(embed.Broker{Settings: settings}, disk), objects)}
	case proxy:
		cfg.Proxies = []embed.Proxy{{Settings: settings}}
	}
	var err error
	r.servers, err = embed.Start(ctx, cfg)
	return r, err
}

func (r *embedded) ready(ctx context.Context) error { return r.servers.Registered(ctx) }

func (r *embedded) done() <-chan struct{} {
	select {
	case <-r.killed:
		return r.killed
	default:
		return r.servers.Done()
	}
}

func (r *embedded) stop() error {
	err := r.servers.Stop()
	if r.fence != nil && r.fence.closed.Load() {
		return nil // it could not flush or unregister, which is the point of a kill
	}
	return err
}

// kill cuts the node off from network and disk. Goroutines cannot be killed, so they shut down behind the fence, while the test
// goes on at the same instant.
func (r *embedded) kill() {
	c := r.node.cluster
	require.True(c, r.hasDisk || r.node.role != broker, "a broker on FakeTime can be killed only if it has a Disk")
	synctest.Wait() // no goroutine is between its check of the fence and its operation
	require.NoError(c, r.fence.close())
	close(r.killed)
	stopped := make(chan error, 1)
	go func() { stopped <- r.stop() }()
	if r.node.role == controller { // Raft flushes every write, so closing its files changes nothing, and a restart needs their lock
		require.NoError(c, <-stopped)
	}
}

// Write receives the node's log.
func (r *embedded) Write(p []byte) (int, error) {
	if r.fence != nil && r.fence.closed.Load() {
		return len(p), nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.logged.Write(p)
}

func (r *embedded) log() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.logged.String()
}

package compat

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/rlog"
	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/testkit/lacking"
	"github.com/quorate/quorate/internal/testkit/wait"
	"github.com/quorate/quorate/test/javapeer"
	"github.com/quorate/quorate/test/process"
)

// peerFlag chooses what the tests of the Go client run against: the product, or the Java servers. The latter is how a
// test itself is proved: what it asserts must be what the original does.
var peerFlag = flag.String("peer", "quorate", "quorate or java: the servers under test")

var quorateBinary string

// bootTimeout bounds the start of any server; a Java broker on a busy machine of two cores takes most of it.
const bootTimeout = 3 * time.Minute

// stopTimeout bounds the orderly end of a server.
const stopTimeout = time.Minute

// patience bounds what is sure to come: only what hangs uses it up.
const patience = 3 * time.Minute

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(run(m))
}

func run(m *testing.M) int {
	rlog.SetLogLevel("error")
	dir, err := os.MkdirTemp("", "quorate-compat-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	classesRoot = dir
	if *peerFlag == "quorate" {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
		defer cancel()
		if quorateBinary, err = process.Build(ctx, dir); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
	}
	return m.Run()
}

// cluster is one NameServer and one broker of either product.
type cluster struct {
	nameServer string
	broker     string
	brokerName string
	store      string
	stop       func()                // SIGTERM and wait
	kill       func()                // SIGKILL
	start      func(context.Context) // again, after stop or kill, on the same ports and files
	output     func() string         // of all starts; only startOurBroker sets it
}

// startCluster starts the servers under test; they end with the test.
func startCluster(t *testing.T, set map[string]string) *cluster {
	t.Helper()
	if *peerFlag == "java" {
		return startJava(t, openJava(t, javapeer.V5), set)
	}
	return startQuorate(t, set)
}

func startQuorate(t *testing.T, set map[string]string) *cluster {
	t.Helper()
	return startQuorateOn(t, filepath.Join(t.TempDir(), "data"), set)
}

// startQuorateOn starts the product on a data folder, which may hold a store already.
func startQuorateOn(t *testing.T, data string, set map[string]string) *cluster {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), bootTimeout)
	defer cancel()
	keys := map[string]string{"brokerName": "broker-fixture"}
	for k, v := range set {
		keys[k] = v
	}
	s, err := process.StartStandalone(ctx, process.StandaloneConfig{Binary: quorateBinary, Data: data, Set: keys})
	require.NoError(t, err)
	c := &cluster{nameServer: s.NameServer, broker: s.Broker, brokerName: keys["brokerName"], store: data}
	c.stop = func() { require.NoError(t, s.Stop(stopTimeout), s.Tail()) }
	c.kill = func() { s.Kill() }
	c.start = func(ctx context.Context) { require.NoError(t, s.Restart(ctx)) }
	t.Cleanup(func() {
		logOnFailure(t, s.Process)
		if err := s.Stop(stopTimeout); err != nil {
			t.Error(err)
		}
	})
	return c
}

// longRun is set by `make long`.
var longRun = os.Getenv("QUORATE_COMPAT") == "full"

func openJava(t *testing.T, version string) *javapeer.Peer {
	t.Helper()
	if why := javapeer.Missing(); why != "" {
		lacking.Skip(t, "no Java peer: "+why)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute) // Maven may have to fetch it all
	defer cancel()
	p, err := javapeer.Open(ctx, version)
	require.NoError(t, err)
	return p
}

var (
	classesRoot string
	programs    sync.Map // by version and name: func() (*javapeer.Peer, error)
)

// javaProgram returns a peer that can also run java/NAME.java, which is compiled once for all tests.
func javaProgram(t *testing.T, version, name string) *javapeer.Peer {
	t.Helper()
	peer, dir := openJava(t, version), filepath.Join(classesRoot, name+version)
	compile, _ := programs.LoadOrStore(dir, sync.OnceValues(func() (*javapeer.Peer, error) {
		return peer, peer.Compile(t.Context(), dir, "java/"+name+".java")
	}))
	compiled, err := compile.(func() (*javapeer.Peer, error))()
	require.NoError(t, err)
	return compiled
}

func startJava(t *testing.T, peer *javapeer.Peer, set map[string]string) *cluster {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), bootTimeout)
	defer cancel()
	ns, err := peer.StartNameServer(ctx, filepath.Join(t.TempDir(), "ns"))
	require.NoError(t, err)
	t.Cleanup(func() { endServer(t, ns) })
	return startJavaBroker(t, peer, ns.Addr, filepath.Join(t.TempDir(), "broker"), set)
}

// startJavaBroker starts a Java broker with its files under dir and waits until the NameServer knows it.
func startJavaBroker(t *testing.T, peer *javapeer.Peer, nameServer, dir string, set map[string]string) *cluster {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), bootTimeout)
	defer cancel()
	// Each flush compares the whole timer wheel, which takes a third of a core at the default interval.
	keys := map[string]string{"timerFlushIntervalMs": "4000", "reviveInterval": "200"}
	maps.Copy(keys, set)
	b, err := peer.StartBroker(ctx, javapeer.BrokerConfig{Dir: dir, NameServer: nameServer, Set: keys})
	require.NoError(t, err)
	c := &cluster{nameServer: nameServer, broker: b.Addr, brokerName: "broker-fixture", store: filepath.Join(dir, "store")}
	c.stop = func() {
		if err := b.Stop(stopTimeout); err != nil {
			t.Log(err) // RocketMQ may wait longer for its own threads
		}
	}
	c.kill = func() { b.Kill() }
	c.start = func(ctx context.Context) {
		require.NoError(t, b.Restart(ctx))
		waitRegistered(t, nameServer, c.brokerName)
	}
	t.Cleanup(func() { endServer(t, b) })
	waitRegistered(t, nameServer, c.brokerName)
	return c
}

// endServer kills a server at the end of its test. A clean stop of a RocketMQ broker takes 8 s or more.
func endServer(t *testing.T, s *javapeer.Server) {
	t.Helper()
	logOnFailure(t, s.Process)
	s.Kill()
}

func logOnFailure(t *testing.T, p *process.Process) {
	t.Helper()
	if t.Failed() {
		t.Logf("%s printed:\n%s", p.Name(), p.Tail())
	}
}

// waitRegistered waits until the NameServer names the broker for the topic from which others are created.
func waitRegistered(t *testing.T, nameServer, brokerName string) {
	t.Helper()
	eventually(t, "broker "+brokerName+" is in the NameServer", func() bool {
		_, body, err := exchange(t.Context(), nameServer, 105, map[string]string{"topic": "TBW102"}, nil)
		return err == nil && strings.Contains(string(body), brokerName)
	})
}

// eventually polls until ok, for the sentence what.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	wait.For(t, wait.Condition(ok, what), wait.Within(patience), wait.Every(50*time.Millisecond))
}

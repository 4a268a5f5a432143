package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/base/ports"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/test/bench/load"
	"github.com/quorate/quorate/test/javapeer"
	"github.com/quorate/quorate/test/process"
)

// mode is what an acknowledgement of a row promises.
type mode struct {
	copies int  // brokers of the group
	needed int  // of them that must have a message
	flush  bool // before the answer, on every disk that counts
	acl    bool // RocketMQ enforces ACL 2.0
	timers bool // RocketMQ runs its timer wheel
	sheds  bool // RocketMQ keeps its default busy timeouts
}

var (
	cached   = mode{copies: 1, needed: 1}
	flushed  = mode{copies: 1, needed: 1, flush: true}
	pair     = mode{copies: 2, needed: 2}
	pairSafe = mode{copies: 2, needed: 2, flush: true}
	trio     = mode{copies: 3, needed: 3}
	trioSafe = mode{copies: 3, needed: 3, flush: true}
)

func (m mode) String() string {
	if m.flush {
		return fmt.Sprint("sync-", m.copies)
	}
	return fmt.Sprint("async-", m.copies)
}

// keys are those of every broker of a group, of either product.
func (m mode) keys(id int) map[string]string {
	set := map[string]string{
		"brokerName": "bench", "brokerId": strconv.Itoa(id), "brokerRole": "SLAVE", "flushDiskType": flushType(m.flush),
		"totalReplicas": strconv.Itoa(m.copies), "inSyncReplicas": strconv.Itoa(m.needed), "defaultTopicQueueNums": strconv.Itoa(sendQueues),
	}
	if id == 0 {
		set["brokerRole"] = "SYNC_MASTER"
	}
	if m.copies == 1 {
		set["brokerRole"] = "ASYNC_MASTER"
	}
	return set
}

// group is a master and its replicas, with a NameServer, as processes of their own.
type group struct {
	backlogAt
	name       string
	binary     string
	dir        string
	nameServer string
	namesrv    *process.Process
	members    []*member // by broker id
	remoting   *remoting.Client
	admin      *admin.Client
}

type member struct {
	*process.Process
	addr string
	data string
	conf string
}

const groupTimeout = 30 * time.Second

// newGroup starts a NameServer and no broker.
func newGroup(ctx context.Context, name, binary, parent string) (*group, error) {
	dir, err := os.MkdirTemp(parent, "group-")
	if err != nil {
		return nil, err
	}
	g := &group{name: name, binary: binary, dir: dir}
	if g.namesrv, g.nameServer, err = process.StartNameServer(ctx, binary, dir); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	g.remoting = remoting.NewClient(remoting.ClientConfig{}, slog.New(slog.DiscardHandler))
	g.admin = admin.New(g.remoting, []string{g.nameServer})
	return g, nil
}

// startGroup starts all brokers of a mode and waits until each replica has what the master has.
func startGroup(ctx context.Context, name, binary, parent string, m mode, set map[string]string) (*group, error) {
	ctx, cancel := context.WithTimeout(ctx, bootTimeout)
	defer cancel()
	g, err := newGroup(ctx, name, binary, parent)
	if err != nil {
		return nil, err
	}
	for id := range m.copies {
		keys := m.keys(id)
		if m.flush && m.copies > 1 {
			keys["replicaAck"] = "durable"
		}
		maps.Copy(keys, set)
		if err := g.add(ctx, keys); err != nil {
			return nil, errors.Join(err, g.Stop())
		}
	}
	g.backlogAt = backlogAt(g.members[0].addr)
	if err := g.caughtUp(ctx, m.copies-1); err != nil {
		return nil, errors.Join(err, g.Stop())
	}
	return g, nil
}

// add starts one more broker, on an empty folder.
func (g *group) add(ctx context.Context, keys map[string]string) error {
	port, err := ports.ForBroker()
	if err != nil {
		return err
	}
	id := len(g.members)
	data := filepath.Join(g.dir, strconv.Itoa(id))
	own := map[string]string{
		"brokerClusterName": "bench", "brokerIP1": "127.0.0.1", "brokerIP2": "127.0.0.1", "listenPort": strconv.Itoa(port),
		"storePathRootDir": data, "storePathCommitLog": filepath.Join(data, "commitlog"), "namesrvAddr": g.nameServer,
		"bindAddress": "127.0.0.1",
	}
	maps.Copy(own, keys)
	m := &member{addr: process.Loopback(port), data: data, conf: data + ".conf"}
	if err := os.WriteFile(m.conf, []byte(javapeer.Properties(own)), 0o600); err != nil {
		return err
	}
	g.members = append(g.members, m)
	return g.start(ctx, id)
}

func (g *group) start(ctx context.Context, id int) (err error) {
	m := g.members[id]
	m.Process, err = process.StartBroker(ctx, g.binary, m.conf, g.nameServer, m.addr)
	return err
}

// state is what the master says of its group.
func (g *group) state(ctx context.Context) (protocol.HAState, error) {
	return g.admin.HAState(ctx, g.members[0].addr)
}

// caughtUp waits until n replicas are connected, and have all of the master's log.
func (g *group) caughtUp(ctx context.Context, n int) error {
	for {
		s, err := g.state(ctx)
		there := 0
		for _, r := range s.Replicas {
			if r.Connected && r.Received == s.Appended {
				there++
			}
		}
		if err == nil && there >= n && s.Refused == "" {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("replicas have not caught up: %+v: %w", s, errors.Join(err, ctx.Err()))
		case <-time.After(2 * time.Millisecond):
		}
	}
}

func (g *group) Name() string { return g.name }

func (g *group) PIDs() []int {
	var pids []int
	for _, m := range g.members {
		pids = append(pids, m.PID())
	}
	return pids
}

func (g *group) Send(ctx context.Context, shape load.Shape, body, batch int, d time.Duration) (load.Result, error) {
	return sendTo(ctx, g.members[0].addr, shape, body, batch, d)
}

// Stop ends all processes, replicas last, and removes what they wrote.
func (g *group) Stop() error {
	var errs []error
	for _, m := range g.members {
		if m.Process != nil {
			errs = append(errs, m.Process.Stop(stopGrace))
		}
	}
	errs = append(errs, g.namesrv.Stop(stopGrace), g.remoting.Close(), os.RemoveAll(g.dir))
	return errors.Join(errs...)
}

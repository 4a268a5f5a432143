package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/quorate/quorate/test/bench/load"
	"github.com/quorate/quorate/test/bench/results"
	"github.com/quorate/quorate/test/process"
)

// Figures of a group: catching up, growth by replicas, idling, degradation.

// withGroup runs f against a fresh group.
func (c *comparison) withGroup(ctx context.Context, m mode, set map[string]string, f func(*group) error) error {
	g, err := startGroup(ctx, results.Quorate, c.binary, c.dir, m, set)
	if err != nil {
		return err
	}
	return errors.Join(f(g), g.Stop())
}

// alone is a group of which only the master is started, which waits for nobody, with about so many bytes in its log.
func (c *comparison) alone(ctx context.Context, bytes int64) (*group, error) {
	g, err := newGroup(ctx, results.Quorate, c.binary, c.dir)
	if err != nil {
		return nil, err
	}
	keys := pair.keys(0)
	keys["brokerRole"] = "ASYNC_MASTER"
	keys["inSyncReplicas"] = "1"
	if err := g.add(ctx, keys); err != nil {
		return nil, errors.Join(err, g.Stop())
	}
	return g, g.fill(ctx, bytes)
}

func (g *group) fill(ctx context.Context, bytes int64) error {
	for {
		s, err := g.state(ctx)
		if err != nil || s.Appended >= bytes {
			return err
		}
		if _, err := g.Send(ctx, load.Shape{Connections: 2, Window: 8}, 4096, 32, time.Second/4); err != nil {
			return err
		}
	}
}

// catchUp starts an empty replica and returns how long it took to have everything, from its first connection on.
func (g *group) catchUp(ctx context.Context, set map[string]string) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, bootTimeout)
	defer cancel()
	keys := pair.keys(len(g.members))
	keys["inSyncReplicas"] = "1"
	maps.Copy(keys, set)
	if err := g.add(ctx, keys); err != nil {
		return 0, err
	}
	var began time.Time
	for {
		s, err := g.state(ctx)
		for _, r := range s.Replicas {
			switch {
			case r.ID != int64(len(g.members)-1) || !r.Connected:
			case began.IsZero():
				began = time.Now()
			case s.Appended-r.Received < caughtUpBytes:
				return time.Since(began), nil
			}
		}
		select {
		case <-ctx.Done():
			return 0, fmt.Errorf("the replica has not caught up: %w", errors.Join(err, ctx.Err()))
		case <-time.After(2 * time.Millisecond):
		}
	}
}

// caughtUpBytes behind a master that goes on is caught up.
const caughtUpBytes = 1 << 20

func catchUpFar(ctx context.Context, c *comparison) error {
	var near, far []float64
	for range c.passes {
		for _, delay := range []time.Duration{0, time.Millisecond} {
			g, err := c.alone(ctx, fillBytes)
			if err != nil {
				return err
			}
			r, err := newRelay(ctx, haAddr(g.members[0].addr), delay)
			if err != nil {
				return errors.Join(err, g.Stop())
			}
			took, err := g.catchUp(ctx, map[string]string{"haMasterAddress": r.addr()})
			if err := errors.Join(err, g.Stop(), r.close()); err != nil {
				return err
			}
			rate := fillBytes / 1e6 / took.Seconds()
			if delay == 0 {
				near = append(near, rate)
			} else {
				far = append(far, rate)
			}
		}
	}
	c.say("relay at 0 ms %v MB/s, at 1 ms each way %v MB/s, ratio %v", spreadOf(near), spreadOf(far), spreadOf(ratios(far, near)))
	return nil
}

func haAddr(broker string) string {
	host, port, _ := net.SplitHostPort(broker) // of Loopback
	n, _ := strconv.Atoi(port)
	return net.JoinHostPort(host, strconv.Itoa(n+1))
}

func catchUpBusy(ctx context.Context, c *comparison) error {
	var took, kept []float64
	for range c.passes {
		g, err := c.alone(ctx, fillBytes)
		if err != nil {
			return err
		}
		shape := load.Shape{Connections: 1, Window: 64}
		free, err := g.Send(ctx, shape, bodyBytes, 1, c.length)
		if err != nil {
			return errors.Join(err, g.Stop())
		}
		shape.PerSecond = int(0.3 * free.Rate)
		ctx, cancel := context.WithCancel(ctx)
		var producers sync.WaitGroup
		sent, took1 := 0.0, time.Duration(0)
		var sendErr error
		producers.Go(func() {
			for n := 0.0; ctx.Err() == nil; n++ {
				r, err := g.Send(ctx, shape, bodyBytes, 1, c.length/4)
				sendErr = errors.Join(sendErr, err)
				sent = (sent*n + r.Rate) / (n + 1)
			}
		})
		took1, err = g.catchUp(ctx, nil)
		cancel()
		producers.Wait()
		if err := errors.Join(err, sendErr, g.Stop()); err != nil {
			return err
		}
		took, kept = append(took, took1.Seconds()), append(kept, sent/float64(shape.PerSecond))
	}
	c.say("%v s, producers kept %v of their rate", spreadOf(took), spreadOf(kept))
	return nil
}

// growReplicas waits for one replica of several: what more of them cost the master.
func growReplicas(ctx context.Context, c *comparison) error {
	var cpu, p50 float64
	for _, n := range []int{1, 2, 4} {
		err := c.withGroup(ctx, mode{copies: n + 1, needed: 2}, nil, func(g *group) error {
			var cpus, p50s []float64
			for range c.passes {
				before, err := process.ReadUsage(g.members[0].PID())
				if err != nil {
					return err
				}
				r, err := g.Send(ctx, load.Shape{Connections: 64, Window: 1}, bodyBytes, 1, c.length)
				if err != nil {
					return err
				}
				after, err := process.ReadUsage(g.members[0].PID())
				if err != nil {
					return err
				}
				cpus, p50s = append(cpus, us(after.CPU-before.CPU)/float64(max(r.Acked, 1))), append(p50s, us(r.Percentile(50)))
			}
			if cpu == 0 {
				cpu, p50 = middle(cpus), middle(p50s)
			}
			c.say("%d replicas: %v µs CPU of the master per message (%+.1f per further replica), p50 %.0f µs (%.2f ×)", n, spreadOf(cpus),
				(middle(cpus)-cpu)/max(float64(n-1), 1), middle(p50s), middle(p50s)/p50)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// idleGroup looks at a pair that nobody uses.
func idleGroup(ctx context.Context, c *comparison) error {
	return c.withGroup(ctx, pair, nil, func(g *group) error {
		conns, err := connect(g.members[0].addr, 100)
		if err != nil {
			return err
		}
		defer closeAll(conns)
		const watch = 20 * time.Second
		time.Sleep(2 * time.Second)
		for i, m := range g.members {
			before, err := idlingOf(m.PID())
			if err != nil {
				return err
			}
			time.Sleep(watch)
			after, err := idlingOf(m.PID())
			if err != nil {
				return err
			}
			c.say("%s: %.2f %% of a core, %.1f thread switches a second over %v", []string{"master with 100 connections", "replica"}[i],
				100*float64(after.cpu-before.cpu)/float64(watch), float64(after.switches-before.switches)/watch.Seconds(), watch)
		}
		return nil
	})
}

// idling is what a process that has nothing to do has done all the same.
type idling struct {
	cpu      time.Duration
	switches int64
}

func idlingOf(pid int) (i idling, err error) {
	if i.cpu, err = cpuOf([]int{pid}); err == nil {
		i.switches, err = switches(pid)
	}
	return i, err
}

// switches counts how often a thread of a process gave up the processor to wait.
func switches(pid int) (n int64, err error) {
	tasks, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
	if err != nil {
		return 0, err
	}
	for _, t := range tasks {
		b, err := os.ReadFile(t)
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
			continue
		}
		if err != nil {
			return 0, err
		}
		for line := range strings.Lines(string(b)) {
			if value, ok := strings.CutPrefix(line, "voluntary_ctxt_switches:"); ok {
				v, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
				if err != nil {
					return 0, err
				}
				n += v
			}
		}
	}
	return n, nil
}

// memoryGroup is the most that master and replica take under load, with and without a flush.
func memoryGroup(ctx context.Context, c *comparison) error {
	for _, m := range []mode{pair, pairSafe} {
		err := c.withGroup(ctx, m, nil, func(g *group) error {
			most := make([]int64, len(g.members))
			watch, cancel := context.WithCancel(ctx)
			var watcher sync.WaitGroup
			watcher.Go(func() {
				for watch.Err() == nil {
					for i, m := range g.members {
						if u, err := process.ReadUsage(m.PID()); err == nil {
							most[i] = max(most[i], u.AnonymousRSS)
						}
					}
					time.Sleep(50 * time.Millisecond)
				}
			})
			var err error
			for _, shape := range []load.Shape{{Connections: 1, Window: 64}, {Connections: 64, Window: 1}, wide} {
				if err == nil {
					_, err = g.Send(ctx, shape, bodyBytes, 1, c.length)
				}
			}
			cancel()
			watcher.Wait()
			c.say("%s: master at most %.1f MB, replica %.1f MB", m, mb(most[0]), mb(most[1]))
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// sends are the outcomes of requests sent one after the other on a few connections.
type sends struct {
	mu  sync.Mutex
	all []outcome
}

type outcome struct {
	called, answered time.Time
	refusal          string
	alone            bool // acknowledged, and no replica has it
}

const (
	watchers     = 8
	betweenSends = 2 * time.Millisecond
	degradeMax   = time.Minute
)

// watch sends until ctx ends; group must be done before what was found is read.
func (s *sends) watch(ctx context.Context, addr string, group *sync.WaitGroup) error {
	for i := range watchers {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		stop := context.AfterFunc(ctx, func() { conn.Close() })
		send, r := load.NewSend(load.Send{Topic: sendTopic, Queues: sendQueues, Body: bodyBytes, Batch: 1, Group: i}), bufio.NewReader(conn)
		group.Go(func() {
			defer stop()
			var frame []byte
			for turn := 0; ctx.Err() == nil; turn++ {
				o := outcome{called: time.Now()}
				frame = send.Append(frame[:0], 0, turn)
				if _, err := conn.Write(frame); err != nil {
					return
				}
				head, err := send.Answer(r)
				if err != nil {
					return
				}
				_, o.refusal, _ = load.AnswerOf(head) // one in flight: its slot is known
				o.answered, o.alone = time.Now(), strings.Contains(string(head), `"receivedReplicas":"1"`)
				s.mu.Lock()
				s.all = append(s.all, o)
				s.mu.Unlock()
				time.Sleep(betweenSends)
			}
		})
	}
	return nil
}

// degraded is how long after at the first success without a replica was answered, and how many sends failed until then.
func (s *sends) degraded(at time.Time) (after time.Duration, failed int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var first time.Time
	for _, o := range s.all {
		if o.answered.After(at) && o.refusal == "" && o.alone && (first.IsZero() || o.answered.Before(first)) {
			first = o.answered
		}
	}
	for _, o := range s.all {
		if o.refusal != "" && o.answered.After(at) && (first.IsZero() || o.answered.Before(first)) {
			failed++
		}
	}
	return first.Sub(at), failed, !first.IsZero()
}

// hurt is something that happens to a replica; a group does not survive it.
type hurt struct {
	name string
	set  map[string]string
	do   func(ctx context.Context, m *member) (undo func() error, err error)
}

func signalled(s syscall.Signal) func(context.Context, *member) (func() error, error) {
	return func(_ context.Context, m *member) (func() error, error) {
		return func() error { return m.Signal(syscall.SIGCONT) }, m.Signal(s)
	}
}

// stallFsync makes each fsync of a replica last longer than anybody waits.
func stallFsync(ctx context.Context, m *member) (func() error, error) {
	cmd := exec.CommandContext(ctx, "strace", "-f", "-qq", "-o", os.DevNull, "-e", "trace=fdatasync,fsync",
		"-e", "inject=fdatasync,fsync:delay_enter=90s", "-p", strconv.Itoa(m.PID()))
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return func() error { // what is delayed lets go with its tracer
		if err := cmd.Process.Kill(); err != nil {
			return err
		}
		_ = cmd.Wait() // it says that it was killed
		return nil
	}, nil
}

var auto = map[string]string{"enableSlaveActingMaster": "true", "enableAutoInSyncReplicas": "true", "minInSyncReplicas": "1"}

var hurts = []hurt{
	{"killed", nil, func(_ context.Context, m *member) (func() error, error) {
		m.Kill()
		return nil, nil
	}},
	{"frozen", nil, signalled(syscall.SIGSTOP)},
	{"fsync stalls", nil, stallFsync},
	{"frozen, haReplicaStallTimeoutMillis=0 (RocketMQ's rule)", map[string]string{"haReplicaStallTimeoutMillis": "0"}, signalled(syscall.SIGSTOP)},
}

// degradation hurts the replica of a pair whose master may degrade.
func degradation(ctx context.Context, c *comparison) error {
	for _, h := range hurts {
		var after, failed []float64
		for range c.passes {
			set := maps.Clone(auto)
			maps.Copy(set, h.set)
			err := c.withGroup(ctx, pairSafe, set, func(g *group) error {
				took, failures, err := g.degrade(ctx, h)
				after, failed = append(after, took.Seconds()), append(failed, float64(failures))
				return err
			})
			if err != nil {
				return fmt.Errorf("%s: %w", h.name, err)
			}
		}
		c.say("%s: first degraded OK after %v s; %v sends failed before", h.name, spreadOf(after), spreadOf(failed))
	}
	return nil
}

func (g *group) degrade(ctx context.Context, h hurt) (time.Duration, int, error) {
	ctx, cancel := context.WithTimeout(ctx, degradeMax)
	defer cancel()
	var s sends
	var senders sync.WaitGroup
	defer senders.Wait()
	defer cancel()
	if err := s.watch(ctx, g.members[0].addr, &senders); err != nil {
		return 0, 0, err
	}
	time.Sleep(time.Second)
	at := time.Now()
	undo, err := h.do(ctx, g.members[1])
	if err != nil {
		return 0, 0, err
	}
	if undo == nil {
		undo = func() error { return nil }
	}
	for ctx.Err() == nil {
		if after, failed, ok := s.degraded(at); ok {
			return after, failed, undo()
		}
		time.Sleep(time.Millisecond)
	}
	return 0, 0, errors.Join(errors.New("no send was acknowledged without the replica"), undo())
}

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/quorate/quorate/test/bench/load"
	"github.com/quorate/quorate/test/bench/results"
	"github.com/quorate/quorate/test/process"
)

// system is something that can be loaded: the product, the ceiling, or a peer.
type system interface {
	Name() string
	PIDs() []int
	// Send loads it with requests of body bytes each, batch messages per request.
	Send(ctx context.Context, shape load.Shape, body, batch int, d time.Duration) (load.Result, error)
	Stop() error
}

const (
	stopGrace   = 20 * time.Second
	sendTopic   = "BenchmarkTest"
	sendQueues  = 4
	bootTimeout = 2 * time.Minute
)

// remotingSystem is the product or the Java broker: the same bytes drive both.
type remotingSystem struct {
	name       string
	broker     string
	nameServer string
	main       *process.Process
	standalone *process.Standalone // the product alone
	data       string
	signed     bool
}

func (s *remotingSystem) Name() string { return s.name }

func (s *remotingSystem) PIDs() []int {
	return []int{s.main.PID()}
}

func (s *remotingSystem) Send(ctx context.Context, shape load.Shape, body, batch int, d time.Duration) (load.Result, error) {
	if s.signed {
		return sendSigned(ctx, s.broker, shape, body, batch, d)
	}
	return sendTo(ctx, s.broker, shape, body, batch, d)
}

func sendTo(ctx context.Context, addr string, shape load.Shape, body, batch int, d time.Duration) (load.Result, error) {
	return load.Run(ctx, addr, shape, d, func(i int) load.Codec {
		return load.NewSend(load.Send{Topic: sendTopic, Queues: sendQueues, Body: body, Batch: batch, Group: i})
	})
}

func (s *remotingSystem) Stop() error {
	return s.main.Stop(stopGrace)
}

func flushType(sync bool) string {
	if sync {
		return "SYNC_FLUSH"
	}
	return "ASYNC_FLUSH"
}

// startProduct starts `quorate standalone` on an empty folder under dir.
func startProduct(ctx context.Context, binary, dir string, sync bool, set map[string]string) (*remotingSystem, error) {
	keys := map[string]string{"flushDiskType": flushType(sync)}
	for k, v := range set {
		keys[k] = v
	}
	data := filepath.Join(dir, "quorate-"+flushType(sync))
	s, err := process.StartStandalone(ctx, process.StandaloneConfig{
		Binary: binary, Data: data, Set: keys, Args: []string{"--log-level", "info"}, Log: filepath.Join(dir, "quorate.log"),
	})
	if err != nil {
		return nil, err
	}
	return &remotingSystem{name: results.Quorate, broker: s.Broker, nameServer: s.NameServer, main: s.Process, standalone: s, data: data}, nil
}

// childSystem is a server of this program's own, started as another process so that its CPU is counted apart.
type childSystem struct {
	name   string
	cmd    *exec.Cmd
	addr   string
	behind *childSystem // a ceiling's follower
	send   func(ctx context.Context, addr string, shape load.Shape, body int, d time.Duration) (load.Result, error)
}

func (s *childSystem) Name() string { return s.name }

func (s *childSystem) PIDs() []int {
	pids := []int{s.cmd.Process.Pid}
	if s.behind != nil {
		pids = append(pids, s.behind.cmd.Process.Pid)
	}
	return pids
}

func (s *childSystem) Send(ctx context.Context, shape load.Shape, body, _ int, d time.Duration) (load.Result, error) {
	return s.send(ctx, s.addr, shape, body, d)
}

func (s *childSystem) Stop() error {
	err := errors.Join(s.cmd.Process.Signal(os.Interrupt), s.cmd.Wait())
	if s.behind != nil {
		err = errors.Join(err, s.behind.Stop())
	}
	return err
}

// startChild runs this program again with args; the child prints its address in its first line.
func startChild(name string, args []string) (*childSystem, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(self, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		return nil, fmt.Errorf("%s printed no address: %w", strings.Join(args, " "), err)
	}
	return &childSystem{name: name, cmd: cmd, addr: strings.TrimSpace(line)}, nil
}

// startCeiling has a follower where the mode has copies: one, for more it has no counterpart.
func startCeiling(dir string, m mode) (*childSystem, error) {
	args := []string{"ceiling", "-file", filepath.Join(dir, "ceiling-"+m.String()), fmt.Sprintf("-flush=%v", m.flush)}
	var follower *childSystem
	if m.copies > 1 {
		var err error
		follow := []string{"ceiling", "-follow", "-file", filepath.Join(dir, "ceiling-follower-"+m.String()), fmt.Sprintf("-flush=%v", m.flush)}
		if follower, err = startChild(results.Ceiling, follow); err != nil {
			return nil, err
		}
		args = append(args, "-follower", follower.addr)
	}
	s, err := startChild(results.Ceiling, args)
	if err != nil {
		if follower != nil {
			err = errors.Join(err, follower.Stop())
		}
		return nil, err
	}
	s.behind = follower
	s.send = func(ctx context.Context, addr string, shape load.Shape, body int, d time.Duration) (load.Result, error) {
		return load.Run(ctx, addr, shape, d, func(int) load.Codec { return &load.Ceiling{Body: body} })
	}
	return s, nil
}

func startNATS(dir string, m mode) (*childSystem, error) {
	args := []string{"nats", "-dir", filepath.Join(dir, "nats-"+m.String()), fmt.Sprintf("-always=%v", m.flush), fmt.Sprintf("-copies=%d", m.copies)}
	s, err := startChild(results.NATS, args)
	if err != nil {
		return nil, err
	}
	s.send = func(ctx context.Context, addr string, shape load.Shape, body int, d time.Duration) (load.Result, error) {
		return publishNATS(ctx, addr, m.copies, shape, body, d)
	}
	return s, nil
}

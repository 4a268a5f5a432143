package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/test/bench/load"
	"github.com/quorate/quorate/test/javapeer"
)

// javaWarmUp lets the JIT compiler finish most of the path of a send.
const javaWarmUp = 25 * time.Second

// javaSenders drives the official producers of one JVM; see java/Senders.java.
type javaSenders struct {
	client *javaClient
	addr   string

	mu      sync.Mutex
	queued  sync.Cond
	lines   []byte
	last    int
	pending map[int]func(load.Outcome) // nil once the JVM has ended
}

// startJavaClient sets dialJava.
func (b *bottleneck) startJavaClient(ctx context.Context, dir string, undo *cleanup) error {
	class, classPath, err := b.javaClass(ctx)
	if err != nil {
		return err
	}
	// A heap that grows during the flood stops the JVM for seconds, while the kernel maps its pages.
	options := append([]string{"-Xms6g", "-Xmx6g", "--sun-misc-unsafe-memory-access=allow", "--enable-native-access=ALL-UNNAMED"}, b.javaOptions...)
	client, err := startClient(ctx, dir, classPath, class, options...)
	if err != nil {
		return err
	}
	undo.add(client.stop)
	j := &javaSenders{client: client, addr: b.entry, pending: map[int]func(load.Outcome){}}
	j.queued.L = &j.mu
	go j.write()
	go j.read()
	b.dialJava = j.open
	return nil
}

func (b *bottleneck) javaClass(ctx context.Context) (class, classPath string, err error) {
	if b.grpc {
		classPath, err = javapeer.GRPCClassPath(ctx)
		return "GrpcSender", classPath, err
	}
	peer, err := javapeer.Open(ctx, javapeer.V5)
	if err != nil {
		return "", "", err
	}
	return "RemotingSender", peer.ClassPath(), nil
}

// request does not block. It returns the request's id.
func (j *javaSenders) request(verb, arguments string, done func(load.Outcome)) int {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.last++; j.pending == nil {
		go done(load.Failed)
		return j.last
	}
	j.pending[j.last], j.lines = done, fmt.Appendln(j.lines, verb, j.last, arguments)
	j.queued.Signal()
	return j.last
}

func (j *javaSenders) call(verb, arguments string) (int, error) {
	outcome := make(chan load.Outcome, 1)
	id := j.request(verb, arguments, func(o load.Outcome) { outcome <- o })
	select {
	case o := <-outcome:
		if o == load.Acknowledged {
			return id, nil
		}
		return 0, errors.New("the Java client ended")
	case <-time.After(drainLimit):
		return 0, errors.Join(fmt.Errorf("the Java client does not %s a producer", verb), j.client.cmd.Process.Kill())
	}
}

func (j *javaSenders) write() {
	for {
		j.mu.Lock()
		for len(j.lines) == 0 && j.pending != nil {
			j.queued.Wait()
		}
		lines := j.lines
		j.lines = nil
		j.mu.Unlock()
		if _, err := j.client.in.Write(lines); err != nil || len(lines) == 0 {
			return // read fails the requests
		}
	}
}

func (j *javaSenders) read() {
	for j.client.out.Scan() {
		rest, isResult := strings.CutPrefix(j.client.out.Text(), "ended ")
		idText, outcomeText, _ := strings.Cut(rest, " ")
		id, errID := strconv.Atoi(idText)
		outcome, errOutcome := strconv.Atoi(outcomeText)
		if !isResult || errID != nil || errOutcome != nil {
			continue // a log line
		}
		j.mu.Lock()
		done := j.pending[id]
		delete(j.pending, id)
		j.mu.Unlock()
		if done != nil { // the remoting client can call back twice
			done(load.Outcome(outcome))
		}
	}
	j.mu.Lock()
	pending := j.pending
	j.pending, j.lines = nil, nil
	j.queued.Signal()
	j.mu.Unlock()
	for _, done := range pending {
		done(load.Failed)
	}
}

func (j *javaSenders) open(_ context.Context, topic string, _ int) (load.Sender, error) {
	id, err := j.call("open", j.addr+" "+topic)
	return &javaSender{j, strconv.Itoa(id)}, err
}

// javaSender is one producer.
type javaSender struct {
	jvm *javaSenders
	id  string
}

func (s *javaSender) Send(_ time.Time, done func(load.Outcome)) { s.jvm.request("send", s.id, done) }

func (s *javaSender) Close() error {
	_, err := s.jvm.call("close", s.id)
	return err
}

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"time"

	"github.com/quorate/quorate/test/bench/results"
	"github.com/quorate/quorate/test/javapeer"
	"github.com/quorate/quorate/test/process"
)

// steadyJVM keeps heap page faults out of the passes, and compiler threads alive for probe.CompilerCPU.
var steadyJVM = []string{"-XX:+AlwaysPreTouch", "-XX:-UseDynamicNumberOfCompilerThreads"}

// rocketMQ is a NameServer and one replica group.
type rocketMQ struct {
	remotingSystem
	backlogAt
	namesrv *process.Process
	brokers []*process.Process
}

func (s *rocketMQ) PIDs() (pids []int) {
	for _, b := range s.brokers {
		pids = append(pids, b.PID())
	}
	return pids
}

// Stop kills the servers: a clean stop takes up to 20 s, and the stores are not used again.
func (s *rocketMQ) Stop() error {
	for _, b := range s.brokers {
		b.Kill()
	}
	s.namesrv.Kill()
	return nil
}

// startJava returns once RocketMQ accepts messages. It is not warm yet.
func startJava(ctx context.Context, dir string, m mode) (*rocketMQ, error) {
	peer, err := javapeer.Open(ctx, javapeer.V5)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*bootTimeout)
	defer cancel()
	ns, err := peer.StartNameServerWith(ctx, filepath.Join(dir, "rocketmq-namesrv"), map[string]string{"bindAddress": "127.0.0.1"})
	if err != nil {
		return nil, err
	}
	s := &rocketMQ{namesrv: ns.Process}
	for id := range m.copies {
		b, err := peer.StartBroker(ctx, javapeer.BrokerConfig{
			Dir: filepath.Join(dir, fmt.Sprint("rocketmq-", id)), NameServer: ns.Addr, Set: rocketMQKeys(m, id), Measure: true, Options: steadyJVM,
		})
		if err != nil {
			return nil, errors.Join(err, s.Stop())
		}
		if s.brokers = append(s.brokers, b.Process); id == 0 {
			s.remotingSystem = remotingSystem{name: results.RocketMQ, broker: b.Addr, nameServer: ns.Addr, main: b.Process}
			s.backlogAt = backlogAt(b.Addr)
		}
	}
	if m.acl {
		if err := s.createUsers(ctx); err != nil {
			return nil, errors.Join(err, s.Stop())
		}
	}
	for { // a master refuses sends until its replicas have connected
		r, err := s.Send(ctx, sequential.shape, bodyBytes, 1, time.Second/2)
		if err == nil && r.Acked > 0 && r.Refused == 0 {
			return s, nil
		}
		if ctx.Err() != nil {
			return nil, errors.Join(fmt.Errorf("no send accepted by RocketMQ: %s", r.Refusal), err, s.Stop())
		}
	}
}

func rocketMQKeys(m mode, id int) map[string]string {
	keys := map[string]string{
		"bindAddress": "127.0.0.1", "timerWheelEnable": fmt.Sprint(m.timers),
		// RocketMQ's defaults, which javapeer shrinks for tests.
		"mappedFileSizeCommitLog": "1073741824", "mappedFileSizeConsumeQueue": "6000000",
		"maxMessageSize": "4194304", "maxHashSlotNum": "5000000", "maxIndexNum": "20000000",
		// A cold JVM exceeds the default timeouts.
		"slaveTimeout": "10000", "syncFlushTimeout": "10000",
	}
	maps.Copy(keys, m.keys(id))
	maps.Copy(keys, largePulls)
	keys["defaultTopicQueueNums"] = "8"
	if m.sheds {
		keys["waitTimeMillsInSendQueue"], keys["osPageCacheBusyTimeOutMills"] = "200", "1000"
	}
	if m.acl {
		maps.Copy(keys, aclKeys)
	}
	return keys
}

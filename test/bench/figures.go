package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/test/bench/load"
	"github.com/quorate/quorate/test/process"
)

// figure is a row that is no comparison of rates: memory, starts, recovery, growth. It starts what it needs and prints
// what it finds; goals are in the text.
type figure struct {
	id      string
	what    string
	measure func(context.Context, *comparison) error
}

var figures = []figure{
	{"idle", "idle CPU with 100 connections (aim 0.2 % of a core)", idleCPU},
	{"idle-pair", "idle broker and replica, 100 connections (least 1 % of a core, aim 0.2 %, no wake-up faster than 100 ms)", idleGroup},
	{"idle-hosts", "idle generated cluster of three hosts with 100 topics", idleHosts},
	{"idle-groups", "idle generated clusters with three replica groups and with one (limit 2 ×)", idleGroups},
	{"mixed", "official Java clients, 2,000 messages a second and two consumer groups; one broker, async flush", mixedLoad},
	{"cluster", "official Java clients and two consumer groups; three copies, sync flush, proxy, TLS and ACL", recommendedCluster},
	{"cluster-default", "the same with clients that do not batch, at 200 and 1,000 messages a second", defaultClients},
	{"cluster-keepup", "the same with the OpenMessaging Benchmark's client settings: how fast one consumer keeps up, beside Kafka with fsync", keepUp},
	{"cluster-groups", "the same cluster with three replica groups and with one: CPU per message of each host", spreadGroups},
	{"cluster-wide", "100 topics, 1,000 producers and 1,000 consumers at 10,000 messages a second; three copies, TLS and ACL", wideCluster},
	{"serial", "CPU per message in each serial stage of a broker, and the rate that this allows on 16 cores", serialStages},
	{"memory", "anonymous memory, standalone, idle and under load (least 60 / 250 MB, aim 30 / 120)", memory},
	{"memory-pair", "anonymous memory of a pair under load (least 250 MB, aim 120)", memoryGroup},
	{"memory-per-object", "memory per idle connection, queue and consumer group (least 64 / 8 / 8 KB, aim 24 / 3 / 4)", memoryPer},
	{"start", "start to ready, empty store (least 1 s, aim 0.25 s)", startTime},
	{"size", "size of the binary and of an empty store (aim 25 MB)", sizes},
	{"restart", "restart after a clean stop, any size of log (aim 0.5 s)", restartClean},
	{"restart-killed", "restart after kill -9 (least 3 s per GB scanned, aim 1)", restartKilled},
	{"rebuild", "queues rebuilt from the log (aim 300 MB/s)", rebuild},
	{"catch-up", "replica 1 GB behind under 30 % load (least 30 s, aim 10 s and producers keep 0.7)", catchUpBusy},
	{"restart-torn", "restart after kill -9 with half a record at the end of the log (aim 0.2 s more than without)", restartTorn},
	{"catch-up-remote", "replica catching up 1 GiB through a relay that adds 1 ms each way (least 100 MB/s, aim 0.8 of the same relay at 0 ms)", catchUpFar},
	{"fixed-rate", "open loop at 0.3 of the ceiling's rate, sync flush, beside a group that reads along (aim p99 10 fdatasyncs + 100 round trips, 1 s behind)", openLoop},
	{"wake", "store to consumer, long poll, idle broker (target 6 round trips)", storeToConsumer},
	{"cold-read", "producer while a cold consumer reads 1 GB (target p99 1.5 ×)", coldReader},
	{"queues", "CPU per message with 10,000 queues against 4 (target 1.3 ×)", growTopics},
	{"connections", "connections: 1, 64, 256, 1000 (aim 0.85 of the rate at 64)", growConnections},
	{"groups", "consumer groups that tail one topic: 0, 1, 4, 16 (aim rate 0.8, 0.6, 0.3)", growGroups},
	{"long-polls", "held pulls: 1, 1000, 10000 (aim p50 1.5 ×)", growHolds},
	{"replicas", "replicas: 1, 2, 4 at 64 × 1 (aim 6 µs CPU of the master and replica, p50 1.2 ×)", growReplicas},
	{"degrade", "from a replica's end to the first degraded OK, auto on (least 3 s killed, stall timeout + 1 s frozen; aim 0.5 s, + 0.2 s)", degradation},
	{"bodies", "bodies: 128 B, 1 KiB, 64 KiB, 1 MiB", growBodies},
	{"log-size", "log of 1 and 10 GB, written to and read at its end (aim rate 0.9)", growLog},
	{"timers", "CPU per timer (limit 0.5 × RocketMQ, target 0.2) and lateness at 1,000/s (target p99 50 ms)", featurePass(timerPass).measure},
	{"acl", "CPU per send with 1,000 users and 10,000 rules (limit 0.5 × RocketMQ, target 1.3 × ACL off)", aclCost},
	{"limits", "CPU per send and pull with limits of storage and a maximum age (limit 1.03 × without)", limitsCost},
	{"aged-topics", "idle broker with 20,000 topics that have a maximum age (limit 1.2 × without), and topic ls (limit 1 s of its CPU)", manyAgedTopics},
	{"purge", "purge of ten million messages (limit 2 × ten)", purgeCost},
	{"pop", "CPU per pop and ack (limit 0.5 × RocketMQ, target 0.2) and redelivery lateness (target p99 200 ms)", featurePass(popPass).measure},
	{"large", "generated cluster with 20,000 topics and 5,000 consumer groups, beside a tenth of that", largeFigure},
	{"large-rocketmq", "idle RocketMQ in Controller mode with 2,000 topics and 500 consumer groups", idleRocketMQ},
	{"baseline", "CPU of plain sends and pulls relative to -baseline (limit 1.05)", againstBaseline},
}

// product starts the product on a fresh folder for one figure; stop ends it and removes the folder.
func (c *comparison) product(ctx context.Context, sync bool, set map[string]string) (p *remotingSystem, stop func() error, err error) {
	dir, err := os.MkdirTemp(c.dir, "figure-")
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, bootTimeout)
	defer cancel()
	if p, err = startProduct(ctx, c.binary, dir, sync, set); err != nil {
		return nil, nil, err
	}
	return p, func() error { return errors.Join(p.Stop(), os.RemoveAll(dir)) }, nil
}

// with runs f against a fresh product.
func (c *comparison) with(ctx context.Context, sync bool, set map[string]string, f func(*remotingSystem) error) error {
	p, stop, err := c.product(ctx, sync, set)
	if err != nil {
		return err
	}
	return errors.Join(f(p), stop())
}

func (c *comparison) say(format string, args ...any) { fmt.Fprintf(c.out, "    "+format+"\n", args...) }

var wide = load.Shape{Connections: 4, Window: 64}

func connect(addr string, n int) ([]net.Conn, error) {
	conns := make([]net.Conn, 0, n)
	for range n {
		conn, err := net.DialTimeout("tcp", addr, 5*time.Second)
		if err != nil {
			closeAll(conns)
			return nil, err
		}
		conns = append(conns, conn)
	}
	return conns, nil
}

func closeAll(conns []net.Conn) {
	for _, conn := range conns {
		conn.Close()
	}
}

func idleCPU(ctx context.Context, c *comparison) error {
	return c.with(ctx, false, nil, func(p *remotingSystem) error {
		conns, err := connect(p.broker, 100)
		if err != nil {
			return err
		}
		defer closeAll(conns)
		const watch = 10 * time.Second
		time.Sleep(time.Second)
		before, err := process.ReadUsage(p.main.PID())
		if err != nil {
			return err
		}
		time.Sleep(watch)
		after, err := process.ReadUsage(p.main.PID())
		if err != nil {
			return err
		}
		c.say("%.2f %% of a core over %v", 100*float64(after.CPU-before.CPU)/float64(watch), watch)
		return nil
	})
}

func memory(ctx context.Context, c *comparison) error {
	return c.with(ctx, false, nil, func(p *remotingSystem) error {
		time.Sleep(time.Second)
		idle, err := process.ReadUsage(p.main.PID())
		if err != nil {
			return err
		}
		var most int64
		done := make(chan struct{})
		go func() {
			defer close(done)
			for ctx.Err() == nil {
				u, err := process.ReadUsage(p.main.PID())
				if err != nil {
					return
				}
				most = max(most, u.AnonymousRSS)
				select {
				case done <- struct{}{}:
					return
				case <-time.After(100 * time.Millisecond):
				}
			}
		}()
		_, err = p.Send(ctx, wide, bodyBytes, 1, 3*c.length)
		if err == nil {
			_, err = load.Pull(ctx, p.broker, load.PullConfig{Topic: sendTopic, Queues: sendQueues, Connections: 4, Max: 32, Group: "bench", Wrap: true}, c.length)
		}
		<-done
		<-done
		if err != nil {
			return err
		}
		c.say("idle %.1f MB, under load at most %.1f MB", mb(idle.AnonymousRSS), mb(most))
		return nil
	})
}

func mb(n int64) float64 { return float64(n) / 1e6 }

// settling is how long a server needs to give back what it does not keep.
const settling = 5 * time.Second

// memoryPer starts a broker for each kind of object: one that is still giving back the memory of the kind before hides the growth.
func memoryPer(ctx context.Context, c *comparison) error {
	const conns, topics, queues, groups = 1000, 2000, 8, 20000
	var held []net.Conn
	defer func() { closeAll(held) }()
	for _, kind := range []struct {
		name   string
		count  int
		create func(broker string) error
	}{
		{"idle connection", conns, func(broker string) (err error) {
			held, err = connect(broker, conns)
			return err
		}},
		{"queue with one message", topics * queues, func(broker string) error { return fillTopics(ctx, broker, topics, queues) }},
		{fmt.Sprintf("consumer group with progress in %d queues", queues), groups, func(broker string) error {
			if err := fillTopics(ctx, broker, 1, queues); err != nil {
				return err
			}
			return fillGroups(ctx, broker, groups, queues)
		}},
	} {
		err := c.with(ctx, false, nil, func(p *remotingSystem) error {
			before, err := process.ReadUsage(p.main.PID())
			if err != nil {
				return err
			}
			if err := kind.create(p.broker); err != nil {
				return err
			}
			time.Sleep(settling)
			after, err := process.ReadUsage(p.main.PID())
			if err != nil {
				return err
			}
			c.say("%.1f KB per %s (%d of them)", float64(after.AnonymousRSS-before.AnonymousRSS)/float64(kind.count)/1e3, kind.name, kind.count)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// fillTopics sends one message to each queue of topics Grow-0, Grow-1, …, which creates them.
func fillTopics(ctx context.Context, broker string, topics, queues int) error {
	for i := range topics {
		r, err := load.Run(ctx, broker, load.Shape{Connections: 1, Window: queues}, 20*time.Millisecond, func(int) load.Codec {
			return load.NewSend(load.Send{Topic: fmt.Sprintf("Grow-%d", i), Queues: queues, Body: 100, Batch: 1})
		})
		if err != nil {
			return err
		}
		if r.Refused > 0 {
			return fmt.Errorf("topic %d refused: %s", i, r.Refusal)
		}
	}
	return nil
}

// fillGroups creates consumer groups grow-0, grow-1, … with progress in each queue of topic Grow-0.
func fillGroups(ctx context.Context, broker string, groups, queues int) error {
	c := remoting.NewClient(remoting.ClientConfig{}, slog.New(slog.DiscardHandler))
	defer c.Close()
	var list protocol.SubscriptionGroupList
	for i := range groups {
		list.GroupConfigList = append(list.GroupConfigList, protocol.SubscriptionGroupConfig{GroupName: fmt.Sprintf("grow-%d", i), ConsumeEnable: true, RetryQueueNums: 1})
	}
	body, err := json.Marshal(list)
	if err != nil {
		return fmt.Errorf("list of groups: %w", err)
	}
	if _, err := remoting.InvokeTyped(ctx, c, broker, &protocol.UpdateAndCreateSubscriptionGroupListRequest{}, body, nil); err != nil {
		return fmt.Errorf("create groups: %w", err)
	}
	for i := range groups * queues {
		group := list.GroupConfigList[i/queues].GroupName
		req := &protocol.UpdateConsumerOffsetRequest{ConsumerGroup: group, Topic: "Grow-0", QueueID: int32(i % queues), CommitOffset: 1}
		if _, err := remoting.InvokeTyped(ctx, c, broker, req, nil, nil); err != nil {
			return fmt.Errorf("commit progress of group %s: %w", group, err)
		}
	}
	return nil
}

func startTime(ctx context.Context, c *comparison) error {
	var took []float64
	for range c.passes {
		err := c.with(ctx, false, nil, func(p *remotingSystem) error {
			took = append(took, p.standalone.Ready.Seconds())
			return nil
		})
		if err != nil {
			return err
		}
	}
	c.say("%v s", spreadOf(took))
	return nil
}

func sizes(ctx context.Context, c *comparison) error {
	info, err := os.Stat(c.binary)
	if err != nil {
		return err
	}
	c.say("binary %.1f MB", mb(info.Size()))
	return c.with(ctx, false, nil, func(p *remotingSystem) error {
		time.Sleep(time.Second)
		var allocated int64
		err := filepath.WalkDir(p.data, func(_ string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			info, err := d.Info()
			if err == nil {
				allocated += blocks(info)
			}
			return err
		})
		c.say("empty store takes %.1f MB of disk", mb(allocated))
		return err
	})
}

package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/quorate/quorate/internal/base/ports"
	"github.com/quorate/quorate/test/bench/results"
	"github.com/quorate/quorate/test/javapeer"
	"github.com/quorate/quorate/test/process"
)

// mixedRate is low enough that each message wakes the servers, as in most installations.
const mixedRate = 2000

// mixedLoad compares single brokers with async flush under official clients that produce and consume at once.
func mixedLoad(ctx context.Context, c *comparison) error {
	if why := javapeer.Missing(); why != "" {
		c.say("skipped: %s", why)
		return nil
	}
	return c.withCleanup(func(dir string, undo *cleanup) error {
		client, err := startRocketMQClient(ctx, dir)
		if err != nil {
			return err
		}
		undo.add(client.stop)
		var all []*deployment
		for _, proxied := range []bool{false, true} {
			for _, b := range c.builds() {
				d, err := startSingle(ctx, dir, b, proxied, undo)
				if err != nil {
					return err
				}
				d.client, all = client, append(all, d)
			}
		}
		if c.peers {
			peers, err := c.startSinglePeers(ctx, dir, client, undo)
			if err != nil {
				return err
			}
			all = append(all, peers...)
		}
		if err := c.warmAll(all); err != nil {
			return err
		}
		_, err = c.compareOfficial(all, mixedRate)
		return err
	})
}

// build is a binary of Quorate.
type build struct{ name, binary string }

func (c *comparison) builds() []build {
	return slices.DeleteFunc([]build{{results.Quorate, c.binary}, {results.Baseline, c.baseline}}, func(b build) bool { return b.binary == "" })
}

func startRocketMQClient(ctx context.Context, dir string, options ...string) (*javaClient, error) {
	peer, err := javapeer.Open(ctx, javapeer.V5)
	if err != nil {
		return nil, err
	}
	return startClient(ctx, dir, peer.ClassPath(), "RocketMQLoad", options...)
}

// createTopic returns once the NameServer has the topic's route.
func createTopic(ctx context.Context, binary, topic string, connection ...string) error {
	return createTopicWithQueues(ctx, binary, topic, officialQueues, connection)
}

func createTopicWithQueues(ctx context.Context, binary, topic, queues string, connection []string) error {
	if err := command(ctx, binary, append([]string{"topic", "create", topic, "--queues", queues}, connection...)...); err != nil {
		return err
	}
	return command(ctx, binary, append([]string{"topic", "route", topic}, connection...)...)
}

// startSingle starts a broker and, if proxied, a proxy.
func startSingle(ctx context.Context, dir string, b build, proxied bool, undo *cleanup) (*deployment, error) {
	g, err := startGroup(ctx, b.name, b.binary, dir, cached, nil)
	if err != nil {
		return nil, err
	}
	undo.add(g.Stop)
	d := &deployment{name: b.name, addr: g.nameServer, pids: g.PIDs()}
	if err := createTopic(ctx, b.binary, officialTopic, "-n", g.nameServer); err != nil || !proxied {
		return d, err
	}
	port, err := ports.ForBroker()
	if err != nil {
		return nil, err
	}
	conf, keys := filepath.Join(g.dir, "proxy.conf"), map[string]string{
		"namesrvAddr": g.nameServer, "bindAddress": "127.0.0.1", "metricsPromExporterHost": "127.0.0.1",
		"remotingListenPort": strconv.Itoa(port), "grpcServerPort": strconv.Itoa(port + 1),
	}
	if err := os.WriteFile(conf, []byte(javapeer.Properties(keys)), 0o600); err != nil {
		return nil, err
	}
	proxy, err := process.Start(process.Spec{Name: "proxy", Path: b.binary, Args: []string{"proxy", "-c", conf}})
	if err != nil {
		return nil, err
	}
	undo.kill(proxy)
	d.name, d.addr, d.pids = b.name+", proxy", process.Loopback(port), append(d.pids, proxy.PID())
	return d, proxy.WaitFor(ctx, "listen on "+d.addr, func() bool { return process.Answers(d.addr) })
}

func (c *comparison) startSinglePeers(ctx context.Context, dir string, client *javaClient, undo *cleanup) ([]*deployment, error) {
	java, err := startJava(ctx, dir, cached)
	if err != nil {
		return nil, err
	}
	undo.add(java.Stop)
	if err := createTopic(ctx, c.binary, officialTopic, "-n", java.nameServer); err != nil {
		return nil, err
	}
	kafka, err := startKafkaWithClient(ctx, &kafkaCluster{dir: dir}, 1, undo)
	return []*deployment{kafka, {name: results.RocketMQ, addr: java.nameServer, pids: java.PIDs(), client: client}}, err
}

// startKafkaWithClient starts k with that many brokers, and its client with the JVM options.
func startKafkaWithClient(ctx context.Context, k *kafkaCluster, brokers int, undo *cleanup, options ...string) (*deployment, error) {
	classPath, err := kafkaClassPath(ctx)
	if err != nil {
		return nil, err
	}
	d, err := k.deploy(ctx, brokers, undo)
	if err != nil {
		return nil, err
	}
	if d.client, err = startClient(ctx, k.dir, classPath, "KafkaLoad", options...); err != nil {
		return nil, err
	}
	undo.add(d.client.stop)
	return d, nil
}

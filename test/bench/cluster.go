package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/test/bench/results"
	"github.com/quorate/quorate/test/javapeer"
)

const appUser = "app"

// The clients of all systems sign in, and can batch alike.
var (
	signIn   = []string{"-Duser=" + appUser, "-Dpassword=" + aclPassword}
	batching = append([]string{"-Dlinger=2"}, signIn...)
)

// recommendedCluster compares three secured copies under official clients that batch: unthrottled, and then all at one rate.
func recommendedCluster(ctx context.Context, c *comparison) error {
	return c.withClusters(ctx, batching, func(all []*deployment) error {
		c.say("as fast as the consumers keep up:")
		unthrottled, err := c.compareOfficial(all, 0)
		if err != nil {
			return err
		}
		rate, err := halfIdleRate(all, unthrottled)
		if err != nil {
			return err
		}
		return c.compareAt(all, rate)
	})
}

// defaultClients compares the same clusters under clients with default settings, at rates at which each message wakes the servers.
func defaultClients(ctx context.Context, c *comparison) error {
	return c.withClusters(ctx, signIn, func(all []*deployment) error { return c.compareAt(all, 200, 1000) })
}

func (c *comparison) compareAt(all []*deployment, rates ...int) error {
	for _, rate := range rates {
		c.say("at %d messages a second:", rate)
		if _, err := c.compareOfficial(all, rate); err != nil {
			return err
		}
	}
	return nil
}

// withClusters starts and warms each system's cluster, with those JVM options for its client.
func (c *comparison) withClusters(ctx context.Context, options []string, compare func([]*deployment) error) error {
	if why := javapeer.Missing(); why != "" {
		c.say("skipped: %s", why)
		return nil
	}
	return c.withCleanup(func(dir string, undo *cleanup) error {
		all, err := c.startClusters(ctx, dir, options, undo)
		if err != nil {
			return err
		}
		for _, d := range all {
			if err := c.warmOfficial(d, mixedRate); err != nil {
				return err
			}
		}
		return compare(all)
	})
}

// halfIdleRate halves the lowest of the unthrottled rates until every system, with its client, leaves the machine half idle.
func halfIdleRate(all []*deployment, unthrottled []results.System) (int, error) {
	const rateMin = 200
	rate := int(slices.MinFunc(unthrottled, func(a, b results.System) int { return int(a.Rate.Median - b.Rate.Median) }).Rate.Median) / 2
	for _, d := range all {
		for ; rate > rateMin; rate /= 2 {
			idle, err := idleShare(func() error {
				_, err := d.pass(rate, 2*time.Second)
				return err
			})
			if err != nil {
				return 0, err
			}
			if idle >= 0.5 {
				break
			}
		}
	}
	return max(rate, rateMin), nil
}

func (c *comparison) startClusters(ctx context.Context, dir string, options []string, undo *cleanup) (all []*deployment, err error) {
	var authorities []string
	for i, b := range c.builds() {
		h, err := startHosts(ctx, dir, b, i, undo)
		if err == nil {
			err = createAppUser(ctx, b.binary, h.connection())
		}
		if err != nil {
			return nil, err
		}
		authorities = append(authorities, h.adminFile("ca.crt"))
		all = append(all, &deployment{name: b.name, addr: h.addrs("8080"), pids: slices.Concat(slices.Collect(maps.Values(h.pids))...)})
	}
	var kafka []*deployment
	if c.peers {
		id, err := generateHosts(ctx, dir, build{"peers", c.binary}, "127.0.0.") // only for its certificates
		if err != nil {
			return nil, err
		}
		java, err := c.startRocketMQCluster(ctx, dir, id, undo)
		if err != nil {
			return nil, err
		}
		k, err := startKafkaCluster(ctx, dir, id, options, undo)
		if err != nil {
			return nil, err
		}
		authorities, all, kafka = append(authorities, id.adminFile("ca.crt")), append(all, java), append(kafka, k)
	}
	trusted := filepath.Join(dir, "trusted.crt")
	if err := concatenate(trusted, authorities...); err != nil {
		return nil, err
	}
	client, err := startRocketMQClient(ctx, dir, append(slices.Clone(options),
		"-Dtls.enable=true", "-Dtls.test.mode.enable=false", "-Dtls.client.authServer=true", "-Dtls.client.trustCertPath="+trusted)...)
	if err != nil {
		return nil, err
	}
	undo.add(client.stop)
	for _, d := range all {
		d.client = client
	}
	return append(all, kafka...), nil
}

func createAppUser(ctx context.Context, binary string, connection []string) error {
	for _, args := range [][]string{
		{"group", "create", "group0"},
		{"group", "create", "group1"},
		{"acl", "user", "create", appUser, "--password", aclPassword},
		{"acl", "rule", "set", appUser, "Pub,Sub", "Topic:" + officialTopic, "Group:group*"},
	} {
		if err := command(ctx, binary, append(args, connection...)...); err != nil {
			return err
		}
	}
	return nil
}

func concatenate(to string, files ...string) error {
	var all []byte
	for _, name := range files {
		content, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		all = append(all, content...)
	}
	return os.WriteFile(to, all, 0o600)
}

// startRocketMQCluster runs three brokers in Controller mode. Links between its servers are not encrypted: replication cannot be.
func (c *comparison) startRocketMQCluster(ctx context.Context, dir string, id *hosts, undo *cleanup) (*deployment, error) {
	peer, err := javapeer.Open(ctx, javapeer.V5)
	if err != nil {
		return nil, err
	}
	tls := []string{
		"-Dtls.server.mode=permissive", "-Dtls.test.mode.enable=false",
		"-Dtls.server.certPath=" + id.hostFile("server.crt"), "-Dtls.server.keyPath=" + id.hostFile("server.key"),
	}
	ns, err := peer.StartNameServer(ctx, filepath.Join(dir, "rocketmq-namesrv"), tls...)
	if err != nil {
		return nil, err
	}
	undo.kill(ns.Process)
	controller, err := peer.StartController(ctx, filepath.Join(dir, "rocketmq-controller"))
	if err != nil {
		return nil, err
	}
	undo.kill(controller.Process)
	d := &deployment{name: results.RocketMQ, addr: ns.Addr, pids: []int{ns.PID(), controller.PID()}}
	for i := range 3 {
		keys := rocketMQKeys(mode{copies: 3, needed: 2, flush: true, acl: true}, i)
		maps.Copy(keys, map[string]string{
			"enableControllerMode": "true", "controllerAddr": controller.Addr, "brokerId": "-1", "brokerRole": "SLAVE", "minInSyncReplicas": "2",
			"innerClientAuthenticationCredentials": `{"accessKey":"root","secretKey":"` + aclPassword + `"}`,
		})
		b, err := peer.StartBroker(ctx, javapeer.BrokerConfig{
			Dir: filepath.Join(dir, "rocketmq-"+strconv.Itoa(i)), NameServer: ns.Addr, Set: keys, Measure: true, Options: slices.Concat(steadyJVM, tls),
		})
		if err != nil {
			return nil, err
		}
		undo.kill(b.Process)
		d.pids = append(d.pids, b.PID())
	}
	credentials := filepath.Join(dir, "root.yml")
	if err := os.WriteFile(credentials, []byte("accessKey: root\nsecretKey: "+aclPassword+"\n"), 0o600); err != nil {
		return nil, err
	}
	connection := []string{"-n", ns.Addr, "--credentials", credentials}
	if err := errors.Join(createTopic(ctx, c.binary, connection...), createAppUser(ctx, c.binary, connection)); err != nil {
		return nil, err
	}
	// A master refuses sends until a replica is in its SyncStateSet.
	return d, command(ctx, c.binary, append([]string{"msg", "send", "Probe", "ready"}, connection...)...)
}

// startKafkaCluster runs three brokers with TLS, passwords and ACLs, also between them.
func startKafkaCluster(ctx context.Context, dir string, id *hosts, options []string, undo *cleanup) (*deployment, error) {
	keystore := filepath.Join(dir, "kafka.pem")
	if err := concatenate(keystore, id.hostFile("server.key"), id.hostFile("server.crt")); err != nil {
		return nil, err
	}
	k := &kafkaCluster{dir: dir, more: map[string]string{
		"listener.security.protocol.map": "BROKER:SASL_SSL,CONTROLLER:PLAINTEXT",
		"ssl.keystore.type":              "PEM", "ssl.keystore.location": keystore,
		"ssl.truststore.type": "PEM", "ssl.truststore.location": id.adminFile("ca.crt"),
		"sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"listener.name.broker.plain.sasl.jaas.config": fmt.Sprintf("org.apache.kafka.common.security.plain.PlainLoginModule required "+
			`username="admin" password=%[1]q user_admin=%[1]q user_%[2]s=%[1]q;`, aclPassword, appUser),
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin;User:ANONYMOUS",
	}}
	return startKafkaWithClient(ctx, k, 3, undo, append(slices.Clone(options), "-Dtrust="+id.adminFile("ca.crt"))...)
}

package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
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
	return c.withClusters(ctx, c.startClusters, batching, func(all []*deployment) error {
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
	return c.withClusters(ctx, c.startClusters, signIn, func(all []*deployment) error { return c.compareAt(all, 200, 1000) })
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

// clusterStarter starts the systems of a comparison, and their clients with those JVM options.
type clusterStarter func(ctx context.Context, dir string, options []string, undo *cleanup) ([]*deployment, error)

// withClusters starts and warms each system's cluster, with those JVM options for its client.
func (c *comparison) withClusters(ctx context.Context, start clusterStarter, options []string, compare func([]*deployment) error) error {
	if why := javapeer.Missing(); why != "" {
		c.say("skipped: %s", why)
		return nil
	}
	return c.withCleanup(func(dir string, undo *cleanup) error {
		all, err := start(ctx, dir, options, undo)
		if err != nil {
			return err
		}
		if err := c.warmAll(all); err != nil {
			return err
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

// startBuilds returns Quorate and the baseline through their proxies, and their certificate authorities. With the peers, it adds
// Quorate without proxies.
func (c *comparison) startBuilds(ctx context.Context, dir string, undo *cleanup) (all []*deployment, authorities []string, err error) {
	for i, b := range c.builds() {
		h, err := startHosts(ctx, dir, b, i, undo)
		if err == nil {
			err = prepareForLoad(ctx, b.binary, h.connection())
		}
		if err != nil {
			return nil, nil, err
		}
		authorities, all = append(authorities, h.adminFile("ca.crt")), append(all, h.proxied())
		if c.peers && i == 0 {
			all = append(all, h.direct())
		}
	}
	return all, authorities, nil
}

// startClusters adds the peers to the builds: RocketMQ without and with a proxy, and Kafka without and with fsync.
func (c *comparison) startClusters(ctx context.Context, dir string, options []string, undo *cleanup) ([]*deployment, error) {
	all, authorities, err := c.startBuilds(ctx, dir, undo)
	if err != nil {
		return nil, err
	}
	var kafka []*deployment
	if c.peers {
		id, err := c.peerCertificates(ctx, dir)
		if err != nil {
			return nil, err
		}
		java, err := c.startRocketMQCluster(ctx, dir, id, nil, undo)
		if err != nil {
			return nil, err
		}
		k, err := startKafkaCluster(ctx, dir, id, options, undo)
		if err != nil {
			return nil, err
		}
		authorities, all, kafka = append(authorities, id.adminFile("ca.crt")), append(all, java...), []*deployment{k, withFsync(*k)}
	}
	return append(all, kafka...), shareTLSClient(ctx, dir, all, options, authorities, undo)
}

func withFsync(kafka deployment) *deployment {
	kafka.name, kafka.topic = kafka.name+", fsync", fsyncTopic
	return &kafka
}

// shareTLSClient gives the deployments one RocketMQ client, which trusts those certificate authorities.
func shareTLSClient(ctx context.Context, dir string, all []*deployment, options, authorities []string, undo *cleanup) error {
	trusted := filepath.Join(dir, "trusted.crt")
	if err := concatenate(trusted, authorities...); err != nil {
		return err
	}
	client, err := startRocketMQClient(ctx, dir, slices.Concat(options, trusting(trusted))...)
	if err != nil {
		return err
	}
	undo.add(client.stop)
	for _, d := range all {
		d.client = client
	}
	return nil
}

// trusting returns the JVM options with which RocketMQ's remoting client uses TLS, and verifies servers against a file of certificates.
func trusting(file string) []string {
	return []string{"-Dtls.enable=true", "-Dtls.test.mode.enable=false", "-Dtls.client.authServer=true", "-Dtls.client.trustCertPath=" + file}
}

// prepareForLoad creates the second topic, the consumer groups and the clients' user.
func prepareForLoad(ctx context.Context, binary string, connection []string) error {
	if err := createTopic(ctx, binary, secondTopic, connection...); err != nil {
		return err
	}
	for _, group := range []string{officialTopic + "-0", officialTopic + "-1", secondTopic + "-0", secondTopic + "-1"} {
		if err := command(ctx, binary, append([]string{"group", "create", group}, connection...)...); err != nil {
			return err
		}
	}
	return createAppUser(ctx, binary, connection)
}

// createAppUser allows the clients' user all topics and consumer groups whose names begin with officialTopic.
func createAppUser(ctx context.Context, binary string, connection []string) error {
	for _, args := range [][]string{
		{"acl", "user", "create", appUser, "--password", aclPassword},
		{"acl", "rule", "set", appUser, "Pub,Sub", "Topic:" + officialTopic + "*", "Group:" + officialTopic + "*"},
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

package main

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/test/bench/load"
)

// fleetClients are the simulated clients of Quorate's proxies, or of RocketMQ's.
type fleetClients struct {
	fleet     *load.Fleet
	producers []*load.Producer
}

func (f fleetClients) send(producer int, due time.Time, done func(error)) {
	f.producers[producer].Send(due, done)
}

func (f fleetClients) takeIncidents() string { return f.fleet.TakeIncidents().String() }

func (c *comparison) measureFleet(ctx context.Context, name string, pids []int, fleet *load.Fleet) ([]wideResult, error) {
	deliveries := load.NewRecorder()
	producers, err := c.wide.crowd().join(ctx, fleet, wideArrival, deliveries)
	if err != nil {
		return nil, err
	}
	return c.measureWide(ctx, &wideSystem{name: name, pids: pids, clients: fleetClients{fleet, producers}, deliveries: deliveries})
}

// wideQuorate spreads the clients over all three proxies.
func (c *comparison) wideQuorate(ctx context.Context, dir string, b build, undo *cleanup) ([]wideResult, error) {
	const subnet = 200 // far from those of `clients`
	m, err := startSecured(ctx, dir, b, subnet, "", c.wide.crowd(), undo)
	if err != nil {
		return nil, err
	}
	fleet, err := m.newFleet(ctx, undo, replicaGroup, strings.Split(m.addrs("8080"), ";")...)
	if err != nil {
		return nil, err
	}
	var pids []int
	for _, p := range m.running() {
		pids = append(pids, p.PID())
	}
	return c.measureFleet(ctx, b.name, pids, fleet)
}

func (c *comparison) wideRocketMQ(ctx context.Context, dir string, undo *cleanup) ([]wideResult, error) {
	id, err := c.peerCertificates(ctx, dir)
	if err != nil {
		return nil, err
	}
	both, err := c.startRocketMQCluster(ctx, dir, id, nil, undo)
	if err != nil {
		return nil, err
	}
	direct, proxied := both[0], both[1]
	broker, err := c.wide.crowd().createInRocketMQ(ctx, direct.addr, undo)
	if err != nil {
		return nil, err
	}
	fleet, err := id.newFleet(ctx, undo, broker, proxied.addr)
	if err != nil {
		return nil, err
	}
	return c.measureFleet(ctx, proxied.name, proxied.pids, fleet)
}

// createInRocketMQ returns the name of the replica group, once the NameServer has the routes.
func (c crowd) createInRocketMQ(ctx context.Context, nameServer string, undo *cleanup) (string, error) {
	client := remoting.NewClient(remoting.ClientConfig{Credentials: remoting.NewCredentials("root", aclPassword)}, slog.New(slog.DiscardHandler))
	undo.add(client.Close)
	cluster := admin.New(client, []string{nameServer})
	route, err := cluster.Route(ctx, officialTopic)
	if err != nil {
		return "", err
	}
	if len(route.BrokerDatas) != 1 {
		return "", fmt.Errorf("%s is on %d replica groups instead of one", officialTopic, len(route.BrokerDatas))
	}
	if err := c.create(ctx, client, admin.Master(route.BrokerDatas[0])); err != nil {
		return "", err
	}
	return route.BrokerDatas[0].BrokerName, eventually(ctx, time.Second, func() error {
		_, err := cluster.Route(ctx, c.topic(c.topics-1))
		return err
	})
}
